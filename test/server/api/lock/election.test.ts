/**
 * Tests the Election service (F5, C56, C58, C71). `differential/lock.test.ts` compares its behavior with etcd.
 * @module-tag slow
 */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { FakeMember } from '../fake-member.ts';
import { type Fields, observe, plainCall } from '../plain-call.ts';
import { bytes, Fixture, until, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let member: FakeMember;
let client: WireClient;

const start = async (capacities = {}): Promise<void> => {
  member = new FakeMember({ electionTimeoutMs: 2 });
  fixture = await Fixture.start({ member, capacities, streamBufferBytes: 4_096 });
  client = fixture.client();
};
beforeEach(() => start());
afterEach(() => fixture.stop());

const grantLease = (id: number): number => {
  member.apply({ type: 'grant', id: BigInt(id), ttlMs: 60_000 });
  return id;
};
const revoke = (id: number): Outcome => member.apply({ type: 'revoke', id: BigInt(id) });
/** Writes a candidate's key, whose last part is its lease in hexadecimal. */
function put(key: string, value: string): number {
  const lease = BigInt(`0x${key.split('/')[1]}`);
  grantLease(Number(lease));
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return member.apply({ type: 'put', key: bytes(key), value: bytes(value), lease, ...flags }).revision;
}
const remove = (key: string): number =>
  member.apply({ type: 'deleteRange', key: bytes(key), rangeEnd: bytes(''), prevKv: false }).revision;
const campaign = (lease: number, value: string, timeoutMs?: number) =>
  plainCall(client, 'Election/Campaign', { name: 'e', lease, value }, timeoutMs);
const resign = (leader: Fields) => plainCall(client, 'Election/Resign', { leader });
const proclaim = (leader: Fields, value: string) => plainCall(client, 'Election/Proclaim', { leader, value });
const leaderKey = (lease: number, rev: number): Fields => ({ name: 'e', key: `e/${lease.toString(16)}`, rev, lease });
const leaderNow = async (): Promise<unknown> => {
  const response = await plainCall(client, 'Election/Leader', { name: 'e' });
  return 'kv' in response ? (response['kv'] as { value: string }).value : response;
};
const waitForWaiters = (count: number): Promise<void> =>
  until(() => member.hub.count === 2 * count, `${count} campaigns wait in the queue`);
const notLeader = { code: 2, text: 'election: not leader' };

describe('C71', () => {
  test('candidates become leader in order, each with its own value', async () => {
    for (const lease of [1, 2, 3]) grantLease(lease);
    expect(await campaign(1, 'one')).toEqual({ header: { revision: 2 }, leader: leaderKey(1, 2) });
    const second = campaign(2, 'two');
    await waitForWaiters(1);
    const third = campaign(3, 'three');
    await waitForWaiters(2);
    expect(await leaderNow()).toBe('one');
    await resign(leaderKey(1, 2));
    // As in etcd, the header has the revision at which the key joined the queue.
    expect(await second).toEqual({ header: { revision: 3 }, leader: leaderKey(2, 3) });
    expect(await leaderNow()).toBe('two');
    revoke(2);
    expect(await third).toEqual({ header: { revision: 4 }, leader: leaderKey(3, 4) });
    expect(await leaderNow()).toBe('three');
  });

  test('Leader fails if there is no leader', async () => {
    expect(await leaderNow()).toEqual({ code: 2, text: 'election: no leader' });
  });

  test('F5: Proclaim and Resign by a former leader have no effect', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await campaign(1, 'one');
    const old = leaderKey(1, 2);
    await resign(old);
    await campaign(1, 'again');
    expect(await proclaim(old, 'late')).toEqual(notLeader);
    expect(await resign(old)).toEqual({ header: { revision: 4 } });
    expect(await leaderNow()).toBe('again');
  });

  test('a campaign with the leader’s lease updates the value', async () => {
    grantLease(1);
    await campaign(1, 'one');
    expect(await campaign(1, 'two')).toEqual({ header: { revision: 2 }, leader: leaderKey(1, 2) });
    expect(await leaderNow()).toBe('two');
  });

  test('F5: a campaign that wins does not restore its value over a later one', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await campaign(1, 'one');
    const earlier = campaign(2, 'old');
    await waitForWaiters(1);
    await proclaim(leaderKey(2, 3), 'new');
    await resign(leaderKey(1, 2));
    expect(await earlier).toMatchObject({ leader: leaderKey(2, 3) });
    expect(await leaderNow()).toBe('new');
  });

  test('with lease 0, the server grants a 60-second lease', async () => {
    expect(await campaign(0, 'v')).toMatchObject({ leader: { key: 'e/3e8', lease: 1000 } });
    expect(await member.timeToLive(1000n)).toMatchObject({ grantedMs: 60_000 });
  });

  test('requests without a leader field or key are rejected', async () => {
    const missing = { code: 2, text: '"leader" field must be provided' };
    expect(await plainCall(client, 'Election/Proclaim', { value: 'v' })).toEqual(missing);
    expect(await plainCall(client, 'Election/Resign', {})).toEqual(missing);
    const noKey = { code: 2, text: 'etcdserver: key is not provided' };
    expect(await proclaim({}, 'v')).toEqual(noKey);
    expect(await resign({})).toEqual(noKey);
    expect(member.proposed).toEqual([]);
  });
});

describe('C56: the candidate’s session dies while it waits', () => {
  test('the campaign fails with lease not found', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await campaign(1, 'one');
    const second = campaign(2, 'two');
    await waitForWaiters(1);
    revoke(2);
    expect(await second).toEqual({ code: 2, text: 'etcdserver: requested lease not found' });
  });

  test('the campaign fails with not leader if only its key was deleted', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await campaign(1, 'one');
    const second = campaign(2, 'two');
    await waitForWaiters(1);
    remove('e/2');
    expect(await second).toEqual(notLeader);
  });
});

describe('C58: a failed campaign leaves no key', () => {
  test('when its deadline passes', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await campaign(1, 'one');
    expect(await campaign(2, 'two', 60)).toMatchObject({ code: 4 });
    await until(() => member.state.keyCount === 1, 'its key is gone');
  });

  test('F10: unless an earlier campaign with its lease has won', async () => {
    grantLease(1);
    await campaign(1, 'one');
    const big = 'v'.repeat(1_572_864 - 20);
    await fixture.stop();
    fixture = await Fixture.start({ member });
    client = fixture.client();
    const proposals = member.propose.bind(member);
    member.propose = async (command) => {
      if (command.type === 'txn' && command.compares[0]?.operand !== 0 && command.success[0]?.type === 'put') {
        member.failWith = 'timedOut';
      }
      try {
        return await proposals(command);
      } finally {
        member.failWith = undefined;
      }
    };
    expect(await campaign(1, big)).toEqual({ code: 2, text: 'etcdserver: request timed out' });
    expect(await leaderNow()).toBe('one');
  });
});

describe('C71: Observe', () => {
  test('reports the current leader, each change of its value, and then the next leader', async () => {
    put('e/a', 'a1');
    put('e/b', 'b1');
    const observer = observe(client, 'e');
    expect(await observer.next()).toBe('e/a=a1 c2 m2 at 3');
    put('e/a', 'a2');
    put('e/b', 'b2');
    put('e/a', 'a3');
    expect(await observer.next()).toBe('e/a=a2 c2 m4 at 4');
    expect(await observer.next()).toBe('e/a=a3 c2 m6 at 6');
    remove('e/a');
    expect(await observer.next()).toBe('e/b=b2 c3 m5 at 7');
    put('e/c', 'c1');
    remove('e/b');
    expect(await observer.next()).toBe('e/c=c1 c8 m8 at 9');
    observer.raw.cancel();
    await until(() => member.hub.count === 0, 'the stream leaves no watcher');
  });

  test('waits for the first leader, and after the last one for the next', async () => {
    const observer = observe(client, 'e');
    await until(() => member.hub.count === 1, 'the observer waits');
    put('f/a', 'another election');
    put('e/a', 'a1');
    expect(await observer.next()).toBe('e/a=a1 c3 m3 at 3');
    remove('e/a');
    put('e/b', 'b1');
    expect(await observer.next()).toBe('e/b=b1 c5 m5 at 5');
  });

  test('F5: reports every leader, however quickly they change', async () => {
    const observer = observe(client, 'e');
    await until(() => member.hub.count === 1, 'the observer waits');
    const expected: string[] = [];
    for (let round = 1; round <= 300; round++) {
      const at = put('e/a', `a${round}`);
      expected.push(`e/a=a${round} c${at} m${at} at ${at}`);
      remove('e/a');
    }
    const seen: string[] = [];
    while (seen.length < expected.length) seen.push(await observer.next());
    expect(seen).toEqual(expected);
  });

  test('W12: a reader that stops costs a bounded buffer, and loses nothing', async () => {
    const observer = observe(client, 'e');
    await until(() => member.hub.count === 1, 'the observer waits');
    observer.raw.stream.pause();
    const value = 'v'.repeat(10_000);
    for (let round = 0; round < 200; round++) put('e/a', `${round} ${value}`);
    observer.raw.stream.resume();
    for (let round = 0; round < 200; round++) expect(await observer.next()).toContain(`=${round} v`);
  });

  test('a long queue is read in steps, by Observe and by Leader', async () => {
    for (let n = 1; n <= 3_000; n++) put(`e/${n}`, `v${n}`);
    // Without time, each step is a task of its own.
    vi.spyOn(member.scheduler, 'isSpent').mockImplementation(() => member.scheduler.startBudget() > 0);
    const step = vi.spyOn(member.scheduler, 'run');
    // Use another prefix, because a queue that has been read is cached.
    expect(await observe(client, 'e').next()).toBe('e/1=v1 c2 m2 at 3001');
    expect(step.mock.calls.length).toBeGreaterThan(10);
    for (let n = 1; n <= 3_000; n++) put(`f/${n}`, `v${n}`);
    step.mockClear();
    expect(await plainCall(client, 'Election/Leader', { name: 'f' })).toMatchObject({ kv: { value: 'v1' } });
    expect(step.mock.calls.length).toBeGreaterThan(10);
    step.mockRestore();
  });

  test('reports errors with code Unknown', async () => {
    member.failWith = 'noLeader';
    const early = observe(client, 'e');
    expect(await early.raw.status).toEqual({ code: 2, text: 'etcdserver: no leader' });
    member.failWith = undefined;
    await fixture.stop();
    await start({ watchers: 0 });
    const crowded = observe(client, 'e');
    expect(await crowded.raw.status).toEqual({ code: 2, text: 'etcdserver: too many watchers' });
  });
});
