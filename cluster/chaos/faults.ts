/** The faults of a chaos run. Each affects one member or all of them, and is then undone. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Prng } from '../../src/base/prng.ts';
import { waitUntilAllReady } from '../launcher/cluster.ts';
import type { DynamicCluster } from '../launcher/dynamic-cluster.ts';
import type { MemberProcess } from '../launcher/member-process.ts';
import { type BlockedDirection, cutOff } from '../launcher/namespaces.ts';
import { renewDirectly } from './direct-renewals.ts';
import type { LeaderChanges } from './leader-changes.ts';
import { whileIsolated, whileKilled, whilePaused, whileSlow } from './member-faults.ts';
import { nowMs } from './now.ts';
import { waitForLeader } from './roles.ts';
import { fillDisk } from './small-disk.ts';
import type { ExpiringLeases, PutStream } from './workload.ts';

/** `npm run chaos -- --help` explains each. */
export const chaosFaults = [
  'kill',
  'stop',
  'cut',
  'drop',
  'machine',
  'power',
  'restart',
  'replace',
  'far',
  'slow-disk',
  'full-disk',
] as const;
export type ChaosFault = (typeof chaosFaults)[number];

/** Every member is started with this, so that its disk can be made slow. */
export const slowDiskEnv = { FAULT_WAL_DELAY: '1' };
/** The member whose disk is filled up. */
export const smallDiskMember = 'n3';

const stoppedMs = 5_000;
/** etcd3 may take more than twice this long to send again, and no lease may expire in that time. */
const cutOffMs = 5_000;
const cuts: readonly (readonly BlockedDirection[])[] = [['hear'], ['speak'], ['hear', 'speak']];
const slowMs = 5_000;
const readyTimeoutMs = 30_000;

/** The cluster and workloads that faults act on. */
export interface FaultContext {
  readonly cluster: DynamicCluster;
  readonly expiring: ExpiringLeases;
  readonly puts: PutStream;
  readonly prng: Prng;
  readonly electionMs: number;
  readonly changes: LeaderChanges;
}

/** Injects a fault and undoes it. Returns the affected member's name, or `all`, with any random parameters. */
export async function injectFault(fault: ChaosFault, context: FaultContext): Promise<string> {
  const { cluster, puts, changes, prng, electionMs } = context;
  const { members } = cluster;
  /** Runs a step that may cause a leader change. The time until a put succeeds extends the allowed expiry delay. */
  const disrupt = async (step: () => Promise<unknown>): Promise<void> => {
    const atMs = puts.mark();
    await step();
    const leaderlessMs = (await puts.afterMark()) - atMs;
    changes.addFault(atMs, leaderlessMs, nowMs());
  };
  const leader = await waitForLeader(members);
  switch (fault) {
    case 'kill':
      await disrupt(() => killAndRestart(leader, puts));
      return leader.name;
    case 'power':
      await disrupt(() => whileKilled(members, async () => {}, slowDiskEnv));
      return 'all';
    case 'stop':
      await disrupt(() => whilePaused(leader, () => pause(stoppedMs)));
      return leader.name;
    case 'cut':
    case 'drop':
      await disrupt(() =>
        whileIsolated(cluster.initial, leader, fault === 'drop', () => renewThrough(leader, context, 6 * electionMs)),
      );
      return leader.name;
    case 'machine': {
      const member = prng.pick(members);
      const cut = prng.pick(cuts);
      await disrupt(async () => {
        const heal = cutOff(member.name, cut);
        await pause(cutOffMs);
        heal();
      });
      return `${member.name}, which does not ${cut.join(' or ')}`;
    }
    case 'restart':
      for (const member of members) {
        await disrupt(async () => {
          await member.stop('SIGTERM');
          member.start(slowDiskEnv);
        });
        await waitUntilAllReady(members, readyTimeoutMs);
      }
      return 'all';
    case 'replace': {
      const dead = prng.pick(members);
      await disrupt(async () => {
        await dead.stop('SIGKILL');
        // Keep the directory itself, which may be a mount point.
        for (const name of readdirSync(dead.dataDir)) rmSync(join(dead.dataDir, name), { recursive: true });
        await cluster.replace(dead, slowDiskEnv);
      });
      return dead.name;
    }
    case 'far':
      await whileSlow(
        cluster.initial,
        () => prng.between(20, 100),
        async () => {
          await pause(2_000);
          await disrupt(async () => killAndRestart(await waitForLeader(members), puts));
          await waitUntilAllReady(members, readyTimeoutMs);
          await pause(2_000);
        },
      );
      return 'all';
    case 'slow-disk': {
      const member = prng.pick(members);
      const mode = prng.chance(0.3) ? 'fail' : String(prng.between(100, 1_000));
      await disrupt(() => slowDisk(member, mode));
      return `${member.name}, whose syncs ${mode === 'fail' ? mode : `take ${mode} ms longer`}`;
    }
    case 'full-disk': {
      const member = members.find(({ name }) => name === smallDiskMember);
      if (member === undefined) throw new Error('no member has a small disk');
      await disrupt(() => fillDisk(member));
      return member.name;
    }
  }
}

function killAndRestart(member: MemberProcess, puts: PutStream): Promise<void> {
  return whileKilled([member], () => puts.afterMark(), slowDiskEnv);
}

/** Delays the member's WAL writes, or fails them, which makes it exit. */
async function slowDisk(member: MemberProcess, mode: string): Promise<void> {
  const file = `${member.dataDir}.sync`;
  writeFileSync(file, mode);
  for (const endMs = nowMs() + slowMs; nowMs() < endMs && member.running;) await pause(20);
  rmSync(file);
  if (!member.running) member.start(slowDiskEnv);
}

/**
 * Renews leases through the partitioned member's client port. Each success raises `earliestExpiryMs`, which the
 * majority must honour.
 */
async function renewThrough(
  member: MemberProcess,
  { expiring, electionMs }: FaultContext,
  durationMs: number,
): Promise<void> {
  const leases = new Map(expiring.live.slice(0, 20).map((lease) => [lease.id, lease]));
  await renewDirectly(member.endpoint, [...leases.keys()], durationMs, (id, sentMs, ttlSeconds) => {
    const lease = leases.get(id);
    if (lease === undefined) return;
    expiring.renewals++;
    lease.earliestExpiryMs = Math.max(lease.earliestExpiryMs, sentMs + 1_000 * ttlSeconds);
  });
  // An unanswered renewal may still succeed until its request timeout, 5 s and two election timeouts, so the TTL may
  // count from then.
  for (const lease of leases.values()) lease.renewedMs = nowMs() + 5_000 + 2 * electionMs;
}
