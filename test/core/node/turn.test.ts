/** Tests the guarantees that depend on several components of the node, using one node with scripted peers. */
import { expect, test } from 'vitest';
import {
  leaderEntryBytesMax,
  leaseMovesPerTurnMax,
  snapshotStepsPerTurnMax,
  unverifiedSnapshotDelayMs,
  waitingBytesMax,
} from '../../../src/base/limits.ts';
import type { Ports } from '../../../src/core/node/ports.ts';
import { SnapshotInstaller } from '../../../src/core/node/snapshot-installer.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { Watcher } from '../../../src/core/state/watch/watcher.ts';
import type { BackendBatch } from '../../../src/core/store/backend.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import { initialState, voters } from '../raft/support/harness.ts';
import { FakeBackend } from '../state/support/fake-backend.ts';
import { commandEntry, NodeHarness } from './harness.ts';

const grant: Command = { type: 'grant', id: 7n, ttlMs: 60_000 };
const revoke: Command = { type: 'revoke', id: 7n };
const empty = (index: number, term: number): Entry => ({ index, term, kind: 'empty', payload: new Uint8Array(0) });

/** Returns the primary of term 2, with lease 7 granted. */
function promotedLeader(): NodeHarness {
  const harness = new NodeHarness().lead().ack();
  harness.propose(grant).ack();
  expect(harness.takeResponses()).toEqual(['outcome']);
  return harness;
}

test('L3, R12: a renewal that arrives before promotion waits for it and for a later round', () => {
  const harness = new NodeHarness().lead().query('keepAlive', 7n).ackRound();
  expect(harness.node.status().isPrimary).toBe(false);
  expect(harness.takeResponses()).toEqual([]);
  harness.ack();
  expect(harness.node.status().isPrimary).toBe(true);
  expect(harness.takeResponses()).toEqual([]);
  harness.ackRound();
  expect(harness.takeResponses()).toEqual(['gone']);
});

test('L4: a primary that is far behind in applying proposes no client command until it has nearly caught up', () => {
  const harness = promotedLeader();
  const { node } = harness;
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  // Each entry is large enough to take a turn of its own.
  const put: Command = { type: 'put', key: Buffer.from('k'), value: Buffer.alloc(20_000), ...flags };
  for (let entry = 0; entry < 30; entry++) harness.propose(put);
  const { lastIndex, term } = node.raft;
  const acknowledgement = {
    accepted: true,
    match: lastIndex,
    hintIndex: 0,
    hintTerm: 0,
    needsSnapshot: false,
    round: 0,
  };
  node.enqueue({ type: 'message', message: { type: 'appendReply', from: 2n, to: 1n, term, ...acknowledgement } });
  node.enqueue({ type: 'propose', command: put, timeoutMs: 5_000, reply: () => {} });
  for (let turn = 0; turn < 100 && node.raft.lastIndex === lastIndex; turn++) node.turn(++harness.nowMs);
  expect(node.raft.lastIndex).toBe(lastIndex + 1);
  expect(lastIndex - node.machine.appliedIndex).toBeLessThan(5);
});

test('L3: promotion follows the first entry of the own term and includes leases from older entries', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2), commandEntry(3, 2, grant, 3n, 1)], 2);
  harness.lead().ack(3);
  expect(harness.node.machine.lessor.count).toBe(0);
  harness.ack();
  expect(harness.node.machine.lessor.count).toBe(1);
  expect(harness.node.status().isPrimary).toBe(true);
  harness.query('timeToLive', 7n).ackRound();
  expect(harness.takeResponses()).toEqual(['alive']);
});

test('L12: the TTL of a renewal that waits for the promotion counts from the promotion', () => {
  const checkpoint: Command = { type: 'checkpoint', term: 2, leases: [{ id: 7n, stamp: 1, remainingMs: 1_000 }] };
  const commands: Command[] = [{ ...grant, ttlMs: 2_000 }, checkpoint];
  const entries = commands.map((command, at) => commandEntry(3 + at, 2, command, 2n, at));
  const harness = new NodeHarness()
    .follow(2, [empty(2, 2), ...entries], 4)
    .lead()
    .query('keepAlive', 7n);
  for (let ms = 0; ms < 3_000; ms += 20) harness.ack(4).tick();
  expect(harness.node.status().isPrimary).toBe(false);
  // The round takes longer than the grace period of a new leader.
  for (let ms = 0; ms < 500; ms += 20) harness.ack().tick();
  expect(harness.ackRound().tick().ack().takeResponses()).toEqual(['alive']);
});

test('L2: a renewal waits for a pending local or forwarded revoke', () => {
  for (const forwarded of [false, true]) {
    const harness = promotedLeader();
    if (forwarded) {
      const { payload } = commandEntry(1, 1, revoke, 3n, 1);
      const envelope = { from: 3n, to: 1n, term: 2, boot: 1, batch: 1 };
      harness.receive({ type: 'forwardCommands', ...envelope, commands: [payload.subarray(5)] });
    } else harness.propose(revoke);
    harness.query('keepAlive', 7n).ackRound();
    expect(harness.takeResponses()).toEqual([]);
    harness.ack();
    expect(harness.takeResponses()).toEqual(forwarded ? ['gone'] : ['outcome', 'gone']);
  }
});

test('forwarded queries are accepted only by the leader of their term', () => {
  const harness = promotedLeader();
  const queries = [{ seq: 4, kind: 'keepAlive', id: 7n }] as const;
  harness.receive({ type: 'forwardQueries', from: 3n, to: 1n, term: 1, boot: 9, queries });
  expect(harness.last('forwardReplies')).toMatchObject({
    to: 3n,
    boot: 9,
    responses: [{ seq: 4, type: 'unavailable' }],
  });
  harness.receive({ type: 'forwardQueries', from: 3n, to: 1n, term: 2, boot: 9, queries });
  expect(harness.last('forwardReplies')).toMatchObject({ to: 3n, boot: 9, responses: [{ seq: 4, type: 'alive' }] });
});

test('when leadership is lost, forwarded queries are rejected and local ones go to the new leader', () => {
  // The pending revoke makes the forwarded renewal wait.
  const harness = promotedLeader().query('keepAlive', 7n).propose({ type: 'revoke', id: 7n });
  harness.receive({
    type: 'forwardQueries',
    from: 3n,
    to: 1n,
    term: 2,
    boot: 9,
    queries: [{ seq: 4, kind: 'keepAlive', id: 7n }],
  });
  harness.follow(3, [empty(4, 3)], 3);
  expect(harness.last('forwardReplies')).toMatchObject({ to: 3n, responses: [{ seq: 4, type: 'unavailable' }] });
  expect(harness.takeResponses()).toEqual([]);
  expect(harness.last('forwardQueries')).toMatchObject({ to: 2n, term: 3, queries: [{ kind: 'keepAlive', id: 7n }] });
  expect(harness.node.status().isPrimary).toBe(false);
});

test('a forwarded query without a response is resent', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2).query('timeToLive', 7n);
  const forwardCount = (): number => harness.sent.filter((message) => message.type === 'forwardQueries').length;
  expect(forwardCount()).toBe(1);
  for (let i = 0; i < 3; i++) harness.tick().follow(2, [], 2);
  expect(forwardCount()).toBe(2);
  // It is resent immediately when the leader changes.
  harness.follow(3, [], 2, 3n);
  expect(forwardCount()).toBe(3);
  expect(harness.last('forwardQueries')).toMatchObject({ to: 3n, term: 3 });
});

test('K3: a forwarded command is resent only after an entry of a newer term is applied', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2).propose(grant);
  expect(harness.last('forwardCommands')).toMatchObject({ to: 2n, term: 2, batch: 1 });
  harness.follow(3, [], 2, 3n);
  // A leader change is not enough, because the new leader's log may contain the command.
  expect(harness.last('forwardCommands')).toMatchObject({ term: 2 });
  harness.follow(3, [empty(3, 3)], 3, 3n);
  expect(harness.last('forwardCommands')).toMatchObject({ to: 3n, term: 3, batch: 2 });
  harness.follow(3, [commandEntry(4, 3, grant, 1n, 1)], 4, 3n);
  expect(harness.takeResponses()).toEqual(['outcome']);
});

test('R12: a follower’s read waits until it has applied what was committed when the round began', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2).barrier();
  const context = harness.last('roundRequest')?.context ?? 0;
  harness.receive({ type: 'roundReply', from: 2n, to: 1n, term: 2, boot: 1, context, index: 3 });
  expect(harness.takeResponses()).toEqual([]);
  harness.follow(2, [commandEntry(3, 2, grant, 3n, 1)], 3);
  expect(harness.takeResponses()).toEqual(['reached']);
});

test('D1: an append with an invalid command is dropped', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  const bad: Entry = { index: 3, term: 2, kind: 'commands', payload: Uint8Array.of(1, 0, 0, 0, 1, 0xc1) };
  harness.follow(2, [bad], 3);
  expect(harness.node.raft.lastIndex).toBe(2);
  harness.follow(2, [commandEntry(3, 2, grant, 3n, 1)], 3);
  expect(harness.node.machine.lessor.count).toBe(1);
});

test('S1: a committed entry is not applied until it is durable locally', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  harness.autoSync = false;
  harness.follow(2, [commandEntry(3, 2, grant, 3n, 1)], 3);
  expect(harness.node.machine.appliedIndex).toBe(2);
  harness.sync().turn();
  expect(harness.node.machine.appliedIndex).toBe(3);
});

test('L4: a lease that falls due between two ticks wakes its primary at its deadline', () => {
  const harness = new NodeHarness().lead().ack();
  harness.nowMs += 7;
  harness.propose({ ...grant, ttlMs: 500 }).ack();
  const dueMs = harness.nowMs + 501;
  while (harness.nowMs + 20 < dueMs) harness.tick().ack();
  harness.wakeDelays.length = 0;
  harness.turn();
  expect(harness.wakeDelays).toEqual([dueMs - harness.nowMs]);
  expect(dueMs - harness.nowMs).toBeLessThan(20);
  harness.sent.length = 0;
  harness.nowMs = dueMs - 1;
  expect(harness.turn().last('append')).toBeUndefined();
  harness.nowMs = dueMs;
  expect(harness.turn().last('append')?.entries).toHaveLength(1);
  expect(harness.ack().node.machine.lessor.count).toBe(0);
});

test('L14: a mass expiry is split into entries of a thousand leases and applied over consecutive turns', () => {
  const harness = new NodeHarness().lead().ack();
  const count = 6_500;
  for (let id = 1n; id <= count; id++) {
    const command: Command = { type: 'grant', id, ttlMs: 500 };
    harness.node.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply: () => undefined });
  }
  harness.turn().ack();
  expect(harness.node.machine.lessor.count).toBe(count);
  // The leases are checkpointed at half their TTL, and cannot expire until that is applied.
  for (let i = 0; i < 30 && harness.tick().node.status().primary.expiresInFlight === 0; i++) harness.ack();
  const expires = harness.last('append')?.entries ?? [];
  expect(expires.map(({ payload }) => payload.length < 2 * leaderEntryBytesMax)).toEqual(Array(7).fill(true));
  const { term, lastIndex: match } = harness.node.raft;
  const reply = { type: 'appendReply', from: 2n, to: 1n, term, accepted: true, match, round: 0 } as const;
  harness.node.enqueue({ type: 'message', message: { ...reply, hintIndex: 0, hintTerm: 0, needsSnapshot: false } });
  const left = [count];
  while (left.at(-1) !== 0 && left.length < 20) {
    harness.node.turn(harness.nowMs);
    left.push(harness.node.machine.lessor.count);
  }
  const gone = left.slice(1).map((now, i) => (left[i] as number) - now);
  expect(Math.max(...gone)).toBeLessThanOrEqual(5_000);
  expect(gone.length).toBeGreaterThan(1);
  expect(left.at(-1)).toBe(0);
});

test('L4: if the timer wheel has more work than fits in one turn, the next turn follows without a tick', {
  tags: ['slow'],
}, () => {
  const harness = new NodeHarness().lead().ack();
  const count = 2 * leaseMovesPerTurnMax + 1;
  for (let id = 1n; id <= count; id++) {
    const command: Command = { type: 'grant', id, ttlMs: 500 };
    harness.node.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply: () => undefined });
  }
  harness.turn().ack();
  while (harness.node.machine.lessor.count < count) harness.turn().ack();
  // The leases are checkpointed at half their TTL, and cannot expire until that is applied.
  for (let i = 0; i < 30 && harness.tick().node.status().primary.expiresInFlight === 0; i++) harness.ack();
  expect(harness.node.status().primary.backlog).toBe(count);
});

test('R11: after a snapshot, sent commands are unknown, watchers continue and new commands succeed', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2).propose(grant);
  let wakes = 0;
  const key = Buffer.from('k');
  const spec = { key, rangeEnd: new Uint8Array(0), startRevision: 0, noPut: false, noDelete: false, prevKv: false };
  const watcher = harness.node.watchHub.watch(spec, () => wakes++);
  if (!(watcher instanceof Watcher)) throw new Error('the watch was rejected');

  const ahead = new StateMachine();
  for (const entry of initialState(3).entries) ahead.apply(entry);
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  const put: Command = { type: 'put', key, value: key, lease: 0n, ...flags };
  for (const entry of [empty(2, 2), commandEntry(3, 2, grant, 3n, 1), commandEntry(4, 2, put, 3n, 2)]) {
    ahead.apply(entry);
  }
  const backend = new FakeBackend();
  backend.write(ahead.takeBackendBatch() as BackendBatch);
  const meta = { index: 4, term: 2, configuration: voters(3) };
  harness.node.enqueue({
    type: 'snapshotStaged',
    header: { from: 2n, to: 1n, term: 2, meta },
    records: backend.records(),
  });
  harness.turn();

  expect(harness.node.machine.digest()).toBe(ahead.digest());
  expect(harness.takeResponses()).toEqual(['unknown']);
  expect(wakes).toBe(1);
  expect(harness.node.watchHub.pull(watcher, 1e6)).toMatchObject({ revision: 2, events: [{ type: 'put' }] });
  harness.propose(revoke).follow(2, [commandEntry(5, 2, revoke, 1n, 2)], 5);
  expect(harness.takeResponses()).toEqual(['outcome']);
  expect(harness.node.machine.lessor.count).toBe(0);
});

test('R11: a snapshot is loaded over several turns, in which heartbeats are still acknowledged', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  const { ahead, header, records } = snapshotAhead(4 * snapshotStepsPerTurnMax, 1);
  harness.node.enqueue({ type: 'snapshotStaged', header, records });
  let turns = 0;
  for (; harness.node.machine.keyCount === 0 && turns < 100; turns++) {
    harness.sent.length = 0;
    const message = { type: 'heartbeat', from: 2n, to: 1n, term: 2, commit: 2, round: turns + 1 } as const;
    harness.node.enqueue({ type: 'message', message });
    harness.node.turn(harness.nowMs);
    expect(harness.sent).toContainEqual(expect.objectContaining({ type: 'heartbeatReply', round: turns + 1 }));
  }
  expect(turns).toBeGreaterThan(4);
  expect(harness.node.machine.digest()).toBe(ahead.digest());
});

test('a long turn loads only the minimum number of snapshot records', () => {
  const recordsLoaded = (isLong: boolean): number => {
    const { header, records } = snapshotAhead(2 * snapshotStepsPerTurnMax, 1);
    const left = records.values();
    const installer = new SnapshotInstaller(new NodeHarness().node.raft, { turnIsLong: () => isLong } as Ports, 1);
    installer.beginLoad(header, left);
    installer.proceed(false);
    return records.length - [...left].length;
  };
  expect([recordsLoaded(false), recordsLoaded(true)]).toEqual([snapshotStepsPerTurnMax, 64]);
});

/** Builds the snapshot of a member that is ahead by `keys` puts. */
function snapshotAhead(keys: number, valueBytes: number) {
  const ahead = new StateMachine();
  for (const entry of [...initialState(3).entries, empty(2, 2)]) ahead.apply(entry);
  const put = { type: 'put', value: Buffer.alloc(valueBytes), lease: 0n, prevKv: false } as const;
  for (let i = 0; i < keys; i++) {
    const command: Command = { ...put, key: Buffer.from(`k${i}`), ignoreValue: false, ignoreLease: false };
    ahead.apply(commandEntry(3 + i, 2, command, 3n, i));
  }
  const backend = new FakeBackend();
  backend.write(ahead.takeBackendBatch() as BackendBatch);
  const header = { from: 2n, to: 1n, term: 2, meta: { index: 2 + keys, term: 2, configuration: voters(3) } };
  return { ahead, header, records: [...backend.records()] };
}

test('R11: large snapshot records count by their size towards the limit of a turn', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  const { header, records } = snapshotAhead(20, 100_000);
  let taken = 0;
  const counted = function* () {
    for (const record of records) {
      taken++;
      yield record;
    }
  };
  harness.node.enqueue({ type: 'snapshotStaged', header, records: counted() });
  harness.node.turn(harness.nowMs);
  expect(taken).toBeLessThan(6);
});

test('R11: the node is idle while it waits for snapshot records from disk', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  const { ahead, header, records } = snapshotAhead(10, 1);
  let isRead = false;
  let polls = 0;
  const slowRecords = function* () {
    yield* records.slice(0, 5);
    for (; !isRead && polls < 100; polls++) yield undefined;
    yield* records.slice(5);
  };
  harness.node.enqueue({ type: 'snapshotStaged', header, records: slowRecords() });
  harness.turn();
  expect([polls, harness.node.machine.keyCount]).toEqual([0, 0]);
  isRead = true;
  harness.node.enqueue({ type: 'snapshotRead' });
  harness.turn();
  expect(harness.node.machine.digest()).toBe(ahead.digest());
});

test('S2: an incomplete snapshot is discarded with a reason, and the state is kept', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  const { header, records } = snapshotAhead(10, 1);
  harness.node.enqueue({ type: 'snapshotStaged', header, records: records.slice(0, 5) });
  harness.turn();
  expect(harness.discarded).toEqual([expect.stringContaining('digest of the records')]);
  expect(harness.node.machine.appliedIndex).toBe(2);
});

test('R11: a later snapshot supersedes one that is not yet installed', () => {
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  const machine = new StateMachine();
  for (const entry of initialState(3).entries) machine.apply(entry);
  machine.apply(empty(2, 2));
  const backend = new FakeBackend();
  for (const index of [3, 4]) {
    machine.apply(commandEntry(index, 2, { ...grant, id: BigInt(index) }, 3n, index));
    backend.write(machine.takeBackendBatch() as BackendBatch);
    const header = { from: 2n, to: 1n, term: 2, meta: { index, term: 2, configuration: voters(3) } };
    harness.node.enqueue({ type: 'snapshotStaged', header, records: [...backend.records()] });
  }
  harness.turn();
  expect(harness.node.machine.appliedIndex).toBe(4);
  expect(harness.node.machine.digest()).toBe(machine.digest());
});

test('S5: the limit on waiting bytes counts the values that ignoreValue writes again', () => {
  const key = Buffer.from('k');
  const flags = { lease: 0n, prevKv: false, ignoreLease: false };
  const value = Buffer.alloc(1024 * 1024);
  const harness = promotedLeader()
    .propose({ type: 'put', key, value, ignoreValue: false, ...flags })
    .ack();
  expect(harness.takeResponses()).toEqual(['outcome']);
  const rewrite: Command = { type: 'put', key, value: Buffer.alloc(0), ignoreValue: true, ...flags };
  const capacity = waitingBytesMax / value.length;
  for (let i = 0; i < capacity; i++) harness.propose(rewrite);
  expect(harness.takeResponses()).toEqual([]);
  expect(harness.propose(rewrite).takeResponses()).toEqual(['overloaded']);
  expect(harness.ack().takeResponses()).toEqual(Array(capacity).fill('outcome'));
  expect(harness.propose(rewrite).takeResponses()).toEqual([]);
});

test('W9: a compaction in the same turn cancels only the watchers that would miss events', () => {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put = (text: string): Command => ({ type: 'put', key: Buffer.from(text), value: Buffer.alloc(0), ...flags });
  const harness = new NodeHarness().follow(2, [empty(2, 2)], 2);
  const woken: string[] = [];
  const watch = (text: string): Watcher => {
    const filters = { noPut: false, noDelete: false, prevKv: false };
    const spec = { key: Buffer.from(text), rangeEnd: new Uint8Array(0), startRevision: 0, ...filters };
    const watcher = harness.node.watchHub.watch(spec, () => woken.push(text));
    if (!(watcher instanceof Watcher)) throw new Error('the watch was rejected');
    return watcher;
  };
  const [unaffected, affected, late] = [watch('other'), watch('a'), watch('b')];
  const commands = [put('a'), put('c'), put('b'), { type: 'compact', revision: 4 } as const];
  harness.follow(
    2,
    commands.map((command, at) => commandEntry(3 + at, 2, command, 3n, at + 1)),
    6,
  );
  expect(harness.node.machine.compactRevision).toBe(4);
  expect(woken).toEqual(['a', 'b']);
  const { watchHub } = harness.node;
  expect(watchHub.isSynced(unaffected)).toBe(true);
  expect(watchHub.pull(affected, 1e6)).toEqual({ type: 'compacted', compacted: 4 });
  expect(watchHub.pull(late, 1e6)).toMatchObject({ revision: 4, events: [{ type: 'put' }] });
  harness.follow(2, [commandEntry(7, 2, put('other'), 3n, 9)], 7);
  expect(watchHub.pull(unaffected, 1e6)).toMatchObject({ revision: 5, events: [{ type: 'put' }] });
});

test.each([true, false])('V6: the log after a snapshot is released when sending ends (success: %s)', (ok) => {
  const harness = new NodeHarness({ logTrailingEntriesMax: 2 }).lead().ack();
  const acks = (): NodeHarness => harness.ack().ack(harness.node.raft.lastIndex, 3n);
  // Runs long enough for a backend write to be due.
  const flushBackend = (): number => {
    for (let i = 0; i < 60; i++) acks().propose(grant).tick();
    acks().finishBackendWrite();
    return harness.node.status().backendIndex;
  };
  const first = flushBackend();
  expect(harness.node.raft.base.index).toBe(first);
  // Without digest reports, snapshots are allowed after a timeout.
  for (let ms = 0; ms < unverifiedSnapshotDelayMs; ms += 20) acks().tick();
  harness.ack(harness.node.raft.lastIndex, 3n, true);
  expect(harness.snapshotTargets).toEqual([3n]);
  const second = flushBackend();
  expect(second).toBeGreaterThan(first);
  expect(harness.node.raft.base.index).toBe(first);
  harness.node.enqueue({ type: 'snapshotSent', to: 3n, index: first, ok });
  const third = flushBackend();
  expect(third).toBeGreaterThan(second);
  expect(harness.node.raft.base.index).toBe(third);
  expect(harness.snapshotTargets).toEqual([3n]);
});
