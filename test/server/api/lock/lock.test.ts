/** Tests the Lock service (F1–F4, C56–C58, C70). `differential/lock.test.ts` compares its behavior with etcd. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { queueLeaveAttemptsMax } from '../../../../src/base/limits.ts';
import { leaveCommand } from '../../../../src/core/state/lock/queue.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import type { KeyValue, Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { defaultRange } from '../../../../src/core/store/mvcc/range.ts';
import type { RequestContext } from '../../../../src/server/api/member.ts';
import { UnavailableError } from '../../../../src/server/api/wire/errors.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { FakeMember } from '../fake-member.ts';
import { plainCall } from '../plain-call.ts';
import { bytes, Fixture, type Status, text, until, type WireClient } from '../wire-client.ts';

/** A member whose barriers and proposals the test can delay or fail. */
class ControlledMember extends FakeMember {
  /** Barriers wait here while this is a list. */
  heldBarriers: (() => void)[] | undefined;
  /** Called before a command is applied; may throw. */
  before: ((command: Command) => void) | undefined;

  override async barrier(context?: RequestContext): Promise<void> {
    // Only the periodic barriers of `LagMonitor` have a timeout.
    if (context?.timeoutMs !== undefined) return;
    await super.barrier();
    if (this.heldBarriers !== undefined) await new Promise<void>((resolve) => this.heldBarriers?.push(resolve));
    if (this.failWith !== undefined) throw new UnavailableError(this.failWith);
  }

  readonly #holds = new Set<{ matches(command: Command): boolean; wait(): Promise<void> }>();

  /** The context of the latest write. */
  context: RequestContext | undefined;

  /** Delays the next command that matches until `release`. */
  hold(matches: (command: Command) => boolean) {
    let resume: (() => void) | undefined;
    this.#holds.add({ matches, wait: () => new Promise((resolve) => (resume = resolve)) });
    const arrived = () => until(() => resume !== undefined, 'the command is proposed');
    return {
      get hasArrived() {
        return resume !== undefined;
      },
      arrived,
      release: async () => {
        await arrived();
        resume?.();
        await new Promise((resolve) => setImmediate(resolve));
      },
    };
  }

  override async propose(command: Command, context: RequestContext): Promise<Outcome> {
    this.context = context;
    const hold = [...this.#holds].find(({ matches }) => matches(command));
    if (hold !== undefined) this.#holds.delete(hold);
    await hold?.wait();
    this.before?.(command);
    return super.propose(command);
  }
}

let fixture: Fixture;
let member: ControlledMember;
let client: WireClient;

const start = async (capacities = {}): Promise<void> => {
  member = new ControlledMember({ electionTimeoutMs: 2 });
  fixture = await Fixture.start({ member, capacities });
  client = fixture.client();
};

beforeEach(() => start());
afterEach(() => fixture.stop());

const expired: Status = { code: 2, text: 'mutex: session is expired' };
const grantLease = (id: number): number => {
  member.apply({ type: 'grant', id: BigInt(id), ttlMs: 60_000 });
  return id;
};
const revoke = (id: number): Outcome => member.apply({ type: 'revoke', id: BigInt(id) });
const lock = (lease: number, timeoutMs?: number, name = 'm') =>
  plainCall(client, 'Lock/Lock', { name, lease }, timeoutMs);
const unlock = (key: string) => plainCall(client, 'Lock/Unlock', { key });
const live = (): readonly KeyValue[] => {
  const found = member.state.range({ ...defaultRange(bytes('\0'), bytes('\0')), keysOnly: true });
  return found.type === 'range' ? found.kvs : [];
};
const keys = (): string[] => live().map(({ key }) => text(key));
const createRevisionOf = (key: string): number => {
  for (const kv of live()) if (text(kv.key) === key) return kv.createRevision;
  throw new Error(`no such key: ${key}`);
};
/** Each waiter has two watchers. */
const waitForWaiters = (count: number): Promise<void> =>
  until(() => member.hub.count === 2 * count, `${count} calls wait in the queue`);
const firstOperation = (command: Command) => (command.type === 'txn' ? command.success[0]?.type : undefined);
const isJoin = (command: Command): boolean => command.type === 'txn' && command.compares[0]?.operand === 0;
const isDelete = (command: Command): boolean => firstOperation(command) === 'deleteRange';
const startLock = (lease: number) =>
  client.serverStream('/v3lockpb.Lock/Lock', wire.LockRequest.encode({ name: bytes('m'), lease }));
const untilCallEnds = () => until(() => member.context?.signal.aborted, 'the member has ended the call');
async function cancelWhileWaiting(lease: number): Promise<void> {
  const others = member.hub.count / 2;
  const call = startLock(lease);
  await waitForWaiters(others + 1);
  call.cancel();
  await waitForWaiters(others);
}

describe('C70', () => {
  test('the key ends with the lease id in hexadecimal, and the holder’s lease reacquires the lock immediately', async () => {
    grantLease(0xabcdef);
    expect(await lock(0xabcdef)).toEqual({ header: { revision: 2 }, key: 'm/abcdef' });
    expect(await lock(0xabcdef)).toEqual({ header: { revision: 2 }, key: 'm/abcdef' });
    expect(member.hub.count).toBe(0);
  });

  test('F1: others wait in the order of their keys, and every owner has a greater token', async () => {
    const order: number[] = [];
    const tokens: number[] = [];
    const calls = [];
    grantLease(9);
    await lock(9);
    for (let lease = 1; lease <= 5; lease++) {
      grantLease(lease);
      calls.push(
        lock(lease).then((response) => {
          order.push(lease);
          tokens.push((response as { header: { revision: number } }).header.revision);
          return unlock(`m/${lease}`);
        }),
      );
      await waitForWaiters(lease);
    }
    await unlock('m/9');
    await Promise.all(calls);
    expect(order).toEqual([1, 2, 3, 4, 5]);
    expect(tokens).toEqual([...tokens].sort((a, b) => a - b));
    expect(keys()).toEqual([]);
    expect(member.hub.count).toBe(0);
  });

  test('a release wakes only the next waiter', async () => {
    for (const lease of [1, 2, 3, 4]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    const others = [lock(3), lock(4)];
    await waitForWaiters(3);
    const before = member.barriers;
    await unlock('m/1');
    expect(await second).toMatchObject({ key: 'm/2' });
    expect(member.barriers - before).toBe(1);
    await waitForWaiters(2);
    await unlock('m/2');
    await unlock('m/3');
    await unlock('m/4');
    await Promise.all(others);
  });

  test('the order is preserved when a waiter in the middle leaves', async () => {
    for (const lease of [1, 2, 3]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    const third = lock(3);
    await waitForWaiters(2);
    revoke(2);
    expect(await second).toEqual(expired);
    await waitForWaiters(1);
    await unlock('m/1');
    expect(await third).toMatchObject({ key: 'm/3' });
  });

  test('with lease 0, the server grants a 60-second lease and never renews it', async () => {
    expect(await lock(0)).toEqual({ header: { revision: 2 }, key: 'm/3e8' });
    expect(await member.timeToLive(1000n)).toEqual({ type: 'alive', grantedMs: 60_000, remainingMs: 60_000 });
    member.nowMs += 45_000;
    expect(await lock(1000)).toEqual({ header: { revision: 2 }, key: 'm/3e8' });
    expect(await member.timeToLive(1000n)).toMatchObject({ remainingMs: 15_000 });
  });

  test('every error has code Unknown', async () => {
    expect(await lock(7)).toEqual({ code: 2, text: 'etcdserver: requested lease not found' });
    expect(await unlock('')).toEqual({ code: 2, text: 'etcdserver: key is not provided' });
    member.failWith = 'noLeader';
    expect(await lock(7)).toEqual({ code: 2, text: 'etcdserver: no leader' });
    expect(await unlock('m/7')).toEqual({ code: 2, text: 'etcdserver: no leader' });
    member.failWith = 'noSpace';
    expect(await lock(7)).toEqual({ code: 2, text: 'etcdserver: mvcc: database space exceeded' });
  });

  test('a call waits for a lock although the limit on watchers is reached', async () => {
    await fixture.stop();
    await start({ watchers: 0 });
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    await unlock('m/1');
    expect(await second).toMatchObject({ key: 'm/2' });
  });

  test('waiters beyond the limit are rejected without effect', async () => {
    await fixture.stop();
    await start({ lock_waiters: 2 });
    for (const lease of [1, 2, 3, 4]) grantLease(lease);
    await lock(1);
    const two = [lock(2), lock(3)];
    await waitForWaiters(2);
    expect(await lock(4)).toEqual({ code: 2, text: 'etcdserver: too many requests' });
    expect(keys()).toEqual(['m/1', 'm/2', 'm/3']);
    for (const lease of [1, 2, 3]) await unlock(`m/${lease}`);
    await Promise.all(two);
    expect(await lock(4)).toMatchObject({ key: 'm/4' });
  });
});

describe('C56: a waiter whose session dies', () => {
  test('fails immediately, without affecting the holder', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    revoke(2);
    expect(await second).toEqual(expired);
    expect(keys()).toEqual(['m/1']);
  });

  test('F3: does not acquire a lock that is released at the same time', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    revoke(1);
    revoke(2);
    expect(await second).toEqual(expired);
  });

  test('F3: does not acquire the lock based on stale local state', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    member.heldBarriers = [];
    revoke(1);
    await until(() => member.heldBarriers?.length === 1, 'the first waiter requests a barrier');
    revoke(2);
    member.heldBarriers.pop()?.();
    expect(await second).toEqual(expired);
  });

  test('can queue again with a new key of the same name', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    await unlock('m/2');
    expect(await second).toEqual(expired);
    const again = lock(2);
    await waitForWaiters(1);
    await unlock('m/1');
    expect(await again).toMatchObject({ key: 'm/2' });
  });

  test('retries the barrier until there is a leader', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const second = lock(2);
    await waitForWaiters(1);
    member.heldBarriers = [];
    revoke(1);
    await until(() => member.heldBarriers?.length === 1, 'the first waiter requests a barrier');
    member.failWith = 'noLeader';
    member.heldBarriers.pop()?.();
    member.heldBarriers = undefined;
    const before = member.barriers;
    await until(() => member.barriers > before + 2, 'the barrier is retried');
    member.failWith = undefined;
    expect(await second).toMatchObject({ key: 'm/2' });
  });
});

describe('C58: a call that fails before acquiring the lock leaves no key', () => {
  const deadlineExceeded = { code: 4 };

  test('when its deadline passes', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    expect(await lock(2, 60)).toMatchObject(deadlineExceeded);
    await until(() => keys().length === 1, 'its key is gone');
    expect(keys()).toEqual(['m/1']);
    expect(member.hub.count).toBe(0);
  });

  test('when its client cancels, and the next waiter moves up', async () => {
    for (const lease of [1, 2, 3]) grantLease(lease);
    await lock(1);
    const second = client.serverStream('/v3lockpb.Lock/Lock', wire.LockRequest.encode({ name: bytes('m'), lease: 2 }));
    await waitForWaiters(1);
    const third = lock(3);
    await waitForWaiters(2);
    second.cancel();
    await until(() => keys().length === 2, 'its key is gone');
    expect(keys()).toEqual(['m/1', 'm/3']);
    await unlock('m/1');
    expect(await third).toMatchObject({ key: 'm/3' });
  });

  test('and its server-granted lease is revoked', async () => {
    grantLease(1);
    await lock(1);
    expect(await lock(0, 60)).toMatchObject(deadlineExceeded);
    await until(() => !member.state.leases().includes(1000n), 'the lease is gone');
    expect(keys()).toEqual(['m/1']);
  });

  test('when its deadline passes while it joins', async () => {
    grantLease(1);
    const join = member.hold(isJoin);
    expect(await lock(1, 500)).toMatchObject(deadlineExceeded);
    await untilCallEnds();
    expect(member.context?.timeoutMs, 'the member waits for the outcome').toBeUndefined();
    await join.release();
    await until(() => member.state.revision === 3, 'its key is created and deleted');
    expect(keys()).toEqual([]);
  });

  test('when its retry fails too, even if the first cleanup is late', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const cleanup = member.hold(isDelete);
    await cancelWhileWaiting(2);
    await cleanup.arrived();
    await cancelWhileWaiting(2);
    await until(() => keys().length === 1, 'its key is gone');
  });

  test('when it is the last of two calls with the same key', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const earlier = startLock(2);
    await waitForWaiters(1);
    await cancelWhileWaiting(2);
    earlier.cancel();
    await until(() => keys().length === 1, 'its key is gone');
  });

  test('unless all cleanup attempts fail, which leaves the key to its lease', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    let attempts = 0;
    member.before = (command) => {
      if (command.type !== 'txn' || command.success[0]?.type !== 'deleteRange') return;
      attempts++;
      throw new UnavailableError('noLeader');
    };
    expect(await lock(2, 60)).toMatchObject(deadlineExceeded);
    await until(() => attempts === queueLeaveAttemptsMax, 'all attempts are made');
    member.before = undefined;
    revoke(2);
    expect(keys()).toEqual(['m/1']);
    expect(attempts).toBe(queueLeaveAttemptsMax);
  });

  test('unless its cleanup throws an unexpected error, which is reported as a bug', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const bug = new TypeError('unexpected');
    member.before = (command) => {
      if (command.type === 'txn' && command.success[0]?.type === 'deleteRange') throw bug;
    };
    expect(await lock(2, 60)).toMatchObject(deadlineExceeded);
    await until(() => fixture.bugs.length > 0, 'the error is reported');
    expect(fixture.bugs.splice(0)).toEqual([bug]);
  });

  test('unless another call is waiting with the same key', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    await lock(1);
    const stays = lock(2);
    await waitForWaiters(1);
    expect(await lock(2, 60)).toMatchObject(deadlineExceeded);
    await waitForWaiters(1);
    expect(keys()).toEqual(['m/1', 'm/2']);
    await unlock('m/1');
    expect(await stays).toMatchObject({ key: 'm/2' });
  });
});

describe('F10: the cleanup of a call does not release the lock of another call with the same lease', () => {
  /** A second API layer on the same state, as on another member. */
  let other: Fixture;
  beforeEach(async () => {
    other = await Fixture.start({ member });
    for (const lease of [1, 2]) grantLease(lease);
  });
  afterEach(() => other.stop());
  const lockElsewhere = (lease: number) => plainCall(other.client(), 'Lock/Lock', { name: 'm', lease });

  test.each(['noLeader', 'timedOut'] as const)('a join that fails with %s deletes nothing', async (reason) => {
    member.before = () => {
      member.before = undefined;
      throw new UnavailableError(reason);
    };
    const cleanup = member.hold(isDelete);
    expect(await lock(2)).toMatchObject({ code: 2 });
    expect(await lockElsewhere(2)).toMatchObject({ key: 'm/2' });
    expect(cleanup.hasArrived).toBe(false);
  });

  test('a late cleanup spares a retry that finds the key first', async () => {
    await lock(1);
    const cleanup = member.hold(isDelete);
    await cancelWhileWaiting(2);
    await unlock('m/1');
    expect(await lockElsewhere(2)).toMatchObject({ key: 'm/2' });
    await cleanup.release();
    expect(keys()).toEqual(['m/2']);
  });

  test('a late cleanup spares a retry that still waits, which keeps its position', async () => {
    await lock(1);
    const cleanup = member.hold(isDelete);
    await cancelWhileWaiting(2);
    const retry = lockElsewhere(2);
    await waitForWaiters(1);
    await cleanup.release();
    await unlock('m/1');
    expect(await retry).toMatchObject({ key: 'm/2' });
    expect(createRevisionOf('m/2')).toBe(3);
  });

  test('a retry joins again if the cleanup arrives between its two writes', async () => {
    await lock(1);
    const cleanup = member.hold(isDelete);
    await cancelWhileWaiting(2);
    await unlock('m/1');
    const rewrite = member.hold((command) => firstOperation(command) === 'put' && !isJoin(command));
    const retry = lockElsewhere(2);
    await rewrite.arrived();
    await cleanup.release();
    await rewrite.release();
    expect(await retry).toMatchObject({ key: 'm/2' });
    expect(keys()).toEqual(['m/2']);
  });

  test('the late cleanup of a later call spares an earlier one that acquires', async () => {
    await lock(1);
    const earlier = lockElsewhere(2);
    await waitForWaiters(1);
    const cleanup = member.hold(isDelete);
    await cancelWhileWaiting(2);
    await unlock('m/1');
    expect(await earlier).toMatchObject({ key: 'm/2' });
    await cleanup.release();
    expect(keys()).toEqual(['m/2']);
  });

  test('the late join of a canceled call does not disturb a retry that waits', async () => {
    await lock(1);
    const join = member.hold(isJoin);
    const canceled = startLock(2);
    await join.arrived();
    canceled.cancel();
    await untilCallEnds();
    const retry = lockElsewhere(2);
    await waitForWaiters(1);
    await join.release();
    await unlock('m/1');
    expect(await retry).toMatchObject({ key: 'm/2' });
  });

  test('a call that is canceled while it rewrites the holder’s key deletes nothing', async () => {
    await lockElsewhere(2);
    const rewrite = member.hold((command) => firstOperation(command) === 'put' && !isJoin(command));
    const cleanup = member.hold(isDelete);
    const again = startLock(2);
    await rewrite.arrived();
    again.cancel();
    await untilCallEnds();
    await rewrite.release();
    expect(await plainCall(client, 'KV/Range', { key: 'm/2' })).toMatchObject({ kvs: [{ version: 2 }] });
    expect(cleanup.hasArrived).toBe(false);
  });
});

describe('fencing', () => {
  const guardedPut = (token: number, key: string, value: string) =>
    member.apply({
      type: 'txn',
      compares: [{ target: 'create', result: 'equal', key: bytes(key), rangeEnd: bytes(''), operand: token }],
      success: [
        {
          type: 'put',
          key: bytes('guarded'),
          value: bytes(value),
          lease: 0n,
          prevKv: false,
          ignoreValue: false,
          ignoreLease: false,
        },
      ],
      failure: [],
    });
  const succeeded = (outcome: Outcome): boolean =>
    outcome.ok && outcome.result.type === 'txn' && outcome.result.succeeded;
  const tokenOf = (response: unknown): number => (response as { header: { revision: number } }).header.revision;

  test('F2: a write guarded by the fencing token succeeds only while the lock key exists', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    const token = tokenOf(await lock(1));
    expect(succeeded(guardedPut(token, 'm/1', 'mine'))).toBe(true);
    revoke(1);
    expect(succeeded(guardedPut(token, 'm/1', 'late'))).toBe(false);
    grantLease(1);
    const next = tokenOf(await lock(1));
    expect(next).toBeGreaterThan(token);
    expect(succeeded(guardedPut(token, 'm/1', 'late'))).toBe(false);
    expect(succeeded(guardedPut(next, 'm/1', 'mine again'))).toBe(true);
  });

  test('C57: a release guarded by an old token keeps the newer lock, whereas Unlock checks only the key, as in etcd', async () => {
    grantLease(1);
    const token = tokenOf(await lock(1));
    await unlock('m/1');
    await lock(1);
    member.apply(leaveCommand(bytes('m/1'), token));
    expect(keys()).toEqual(['m/1']);
    await unlock('m/1');
    expect(keys()).toEqual([]);
  });

  test('F4: a resource that checks tokens rejects a former holder', async () => {
    for (const lease of [1, 2]) grantLease(lease);
    let highest = 0;
    const accepts = (token: number): boolean => {
      if (token < highest) return false;
      highest = token;
      return true;
    };
    const old = tokenOf(await lock(1));
    expect(accepts(old)).toBe(true);
    const second = lock(2);
    await waitForWaiters(1);
    revoke(1);
    await second;
    const now = createRevisionOf('m/2');
    expect(accepts(now)).toBe(true);
    expect(accepts(old)).toBe(false);
  });
});
