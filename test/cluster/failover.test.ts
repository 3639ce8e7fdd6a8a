/**
 * Leader failure in a real cluster: failover without an election timeout (V11), leadership transfer, and no needless election (R10).
 * @module-tag slow
 */
import { setTimeout as pause } from 'node:timers/promises';
import { status as codes } from '@grpc/grpc-js';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { type MemberProcess, metric } from '../../cluster/member-process.ts';
import { Caller, insist, type Line, lineTo } from './wire.ts';

/** Long enough to tell, even on a busy machine, whether the members waited for it. */
const electionTimeoutMs = 10_000;

const open: ProcessCluster[] = [];
const lines: Line[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function startCluster(proxied: boolean, timeoutMs = electionTimeoutMs): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ proxied, flags: [`--election-timeout=${timeoutMs}`] });
  open.push(cluster);
  await cluster.ready(60_000);
  return cluster;
}

function callerOf(member: MemberProcess): Caller {
  const line = lineTo(member.endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** The leader, and callers of the others that are connected. */
async function scene(cluster: ProcessCluster): Promise<{ leader: MemberProcess; others: readonly Caller[] }> {
  const leader = await cluster.leader();
  const others = cluster.members.filter((member) => member !== leader).map(callerOf);
  for (const other of others) await insist(() => other.grant(60));
  return { leader, others };
}

/** The first lease that one of the members grants; undefined if they wait for the election timeout. */
function firstGrant(callers: readonly Caller[]): Promise<bigint | undefined> {
  const granted = Promise.any(callers.map((caller) => insist(() => caller.grant(600), electionTimeoutMs)));
  return Promise.race([granted, pause(0.9 * electionTimeoutMs, undefined)]);
}

/** Waits until all say the same. */
async function termOf(cluster: ProcessCluster): Promise<number> {
  for (let tries = 0; tries < 100; tries++) {
    const terms = await Promise.all(cluster.members.map((member) => metric(member, 'raft_term')));
    const [term] = terms;
    if (term !== undefined && terms.every((each) => each === term)) return term;
    await pause(50);
  }
  throw new Error('members stay in different terms');
}

test('V11: leaders are killed one after the other, and the others do not wait for an election timeout', async () => {
  const cluster = await startCluster(false);
  for (let round = 0; round < 3; round++) {
    const { leader, others } = await scene(cluster);
    leader.signal('SIGKILL');
    expect(await firstGrant(others)).toBeDefined();
    await leader.stop('SIGKILL');
    leader.start();
    await cluster.ready(60_000);
  }
}, 120_000);

test('a leader that is told to stop hands over first: the others grant soon, and each of its calls ends', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster(false);
  for (let round = 0; round < 2; round++) {
    const { leader, others } = await scene(cluster);
    const own = callerOf(leader);
    await insist(() => own.grant(60));
    const ends = new Set<string>();
    let going = true;
    const calling = Promise.all(
      Array.from({ length: 8 }, async () => {
        while (going)
          await own.grant(60).then(
            () => ends.add('answered'),
            (error: { code?: number }) => {
              ends.add(codes[error.code ?? codes.UNKNOWN] as string);
              going = false;
            },
          );
      }),
    );
    const before = await termOf(cluster);
    const stopped = leader.stop('SIGTERM');
    expect(await firstGrant(others)).toBeDefined();
    await stopped;
    await calling;
    expect(leader.exits.at(-1)).toBe('0');
    expect([...ends].filter((end) => end !== 'answered' && end !== 'UNAVAILABLE')).toEqual([]);
    leader.start();
    await cluster.ready(60_000);
    // The hand-over was the only election.
    expect(await termOf(cluster)).toBe(before + 1);
  }
});

test('L7: a leadership transfer does not restart the TTL of a lease', { timeout: 120_000 }, async () => {
  const cluster = await startCluster(false);
  const lease = await firstGrant((await scene(cluster)).others);
  await pause(5_000);
  for (let round = 0; round < 2; round++) {
    const { leader, others } = await scene(cluster);
    await leader.stop('SIGTERM');
    const { ttl } = await insist(() => others[0].timeToLive(lease));
    expect(ttl).toBeGreaterThan(0);
    expect(ttl).toBeLessThan(598);
    leader.start();
    await cluster.ready(60_000);
  }
});

test('R10: neither connections that come and go nor members that stand still for a moment depose a leader', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster(true, 1_000);
  const { leader, others } = await scene(cluster);
  const follower = cluster.members.find((member) => member !== leader) as MemberProcess;
  const term = await termOf(cluster);
  for (let cut = 0; cut < 8; cut++) {
    cluster.cutPeers(follower.name, false);
    await pause(20);
    cluster.heal();
    await pause(cut % 2 === 0 ? 30 : 250);
  }
  for (const member of [follower, leader]) {
    member.signal('SIGSTOP');
    await pause(300);
    member.signal('SIGCONT');
    await Promise.all(others.map((other) => insist(() => other.grant(60))));
  }
  expect(await termOf(cluster)).toBe(term);
  expect((await cluster.leader()).name).toBe(leader.name);
});
