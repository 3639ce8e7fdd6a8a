import { expect, test, vi } from 'vitest';
import {
  backendFlushMsMax,
  logTrailingEntriesMax,
  logWaitingBytesMax,
  logWaitingEntriesMax,
} from '../../../src/base/limits.ts';
import { BackendWriter } from '../../../src/core/node/backend-writer.ts';
import type { Ports } from '../../../src/core/node/ports.ts';
import type { Index } from '../../../src/core/raft/entry.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';

/** The size that the fake log assumes for each entry. */
const entryBytes = 1024 * 1024;

/** Creates a writer over a fake log that retains `tail` entries. */
function setup(tail = 0) {
  const written: Index[] = [];
  const dropped: Index[] = [];
  const machine = new StateMachine();
  const tailLength = (entriesMax: number, bytesMax: number): number =>
    entriesMax === logTrailingEntriesMax && bytesMax > 0 ? tail : Math.floor(bytesMax / entryBytes);
  const raft = {
    persistedIndex: 0,
    base: { index: 0, term: 0 },
    indexBeforeTail: (entriesMax: number, bytesMax: number) =>
      entriesMax === logWaitingEntriesMax ? 0 : machine.appliedIndex - tailLength(entriesMax, bytesMax),
    compact: (index: Index) => (raft.base = { index, term: 1 }),
    reportSnapshot: () => undefined,
    followers: [] as { readonly member: bigint; match: Index; silentTicks: number }[],
    status: () => ({ followers: raft.followers }),
  };
  const ports = {
    snapshots: { send: () => {} },
    wal: { write: () => {}, dropUpTo: (index: Index) => dropped.push(index) },
    backend: { write: ({ appliedIndex }: { readonly appliedIndex: Index }) => written.push(appliedIndex) },
  };
  const backendWriter = new BackendWriter(raft as unknown as Raft, ports as unknown as Ports, 0);
  const apply = (count: number): void => {
    for (let i = 0; i < count; i++) {
      machine.apply({ index: machine.appliedIndex + 1, term: 1, kind: 'empty', payload: new Uint8Array(0) });
    }
  };
  return { backendWriter, machine, raft, written, dropped, apply };
}

test('S1: the backend is written behind the WAL, one write at a time, and the log is compacted only after a write completes', () => {
  const { backendWriter, machine, raft, written, dropped, apply } = setup(2);
  apply(5);
  raft.persistedIndex = 4;
  backendWriter.flush(machine, backendFlushMsMax, false);
  expect(written).toEqual([]);
  raft.persistedIndex = 5;
  backendWriter.flush(machine, backendFlushMsMax - 1, false);
  expect(written).toEqual([]);
  backendWriter.flush(machine, backendFlushMsMax, false);
  expect(written).toEqual([5]);
  apply(3);
  raft.persistedIndex = 8;
  backendWriter.flush(machine, 9 * backendFlushMsMax, false);
  expect(written).toEqual([5]);
  expect(dropped).toEqual([]);
  backendWriter.onWritten(5, false);
  expect(dropped).toEqual([5]);
  backendWriter.flush(machine, 9 * backendFlushMsMax, false);
  backendWriter.onWritten(8, false);
  expect(written).toEqual([5, 8]);
  // Two entries are retained for lagging members.
  expect(dropped).toEqual([5, 6]);
});

/** Returns a function that applies ten entries and flushes the backend. */
function createFlusher({ backendWriter, machine, raft, apply }: ReturnType<typeof setup>): (round: number) => void {
  return (round) => {
    apply(10);
    raft.persistedIndex = machine.appliedIndex;
    backendWriter.flush(machine, round * backendFlushMsMax, false);
    backendWriter.onWritten(machine.appliedIndex, false);
  };
}

test('the log after a snapshot is retained while the snapshot is being sent', () => {
  const fixture = setup();
  const { backendWriter, dropped } = fixture;
  const applyAndFlush = createFlusher(fixture);
  applyAndFlush(1);
  backendWriter.sendSnapshot(2n, true);
  applyAndFlush(2);
  backendWriter.sendSnapshot(3n, true);
  applyAndFlush(3);
  expect(dropped).toEqual([10]);
  backendWriter.onSnapshotSent(2n, 0, false);
  applyAndFlush(4);
  expect(dropped).toEqual([10, 20]);
  backendWriter.onSnapshotSent(3n, 0, false);
  applyAndFlush(5);
  expect(dropped).toEqual([10, 20, 50]);
});

test('V4: the log after a snapshot is retained while its receiver loads it', () => {
  const fixture = setup(5);
  const { backendWriter, raft } = fixture;
  const applyAndFlush = createFlusher(fixture);
  applyAndFlush(1);
  const slow = { member: 2n, match: 0, silentTicks: 0 };
  raft.followers.push(slow);
  backendWriter.sendSnapshot(2n, true);
  backendWriter.onSnapshotSent(2n, 10, true);
  for (let round = 2; round <= 9; round++) applyAndFlush(round);
  expect(raft.base.index).toBe(10);
  // The member has loaded the snapshot and is catching up.
  slow.match = 60;
  applyAndFlush(10);
  expect(raft.base.index).toBe(60);
  slow.match = 106;
  applyAndFlush(11);
  expect(raft.base.index).toBe(105);
  slow.match = 0;
  applyAndFlush(12);
  expect(raft.base.index).toBe(115);
});

test('the log that was retained for a snapshot receiver is dropped once it catches up, even without writes', () => {
  const fixture = setup(5);
  const { backendWriter, machine, raft } = fixture;
  const applyAndFlush = createFlusher(fixture);
  applyAndFlush(1);
  const receiver = { member: 2n, match: 0, silentTicks: 0 };
  raft.followers.push(receiver);
  backendWriter.onSnapshotSent(2n, 10, true);
  applyAndFlush(2);
  expect([raft.base.index, backendWriter.retainsLog]).toEqual([10, true]);
  receiver.match = 20;
  backendWriter.flush(machine, 100 * backendFlushMsMax, false);
  expect([raft.base.index, backendWriter.retainsLog]).toEqual([15, false]);
});

test('V6: the log is not retained for a snapshot receiver that was removed or stays silent', () => {
  for (const end of ['gone', 'silent'] as const) {
    const fixture = setup(5);
    const { backendWriter, raft } = fixture;
    const applyAndFlush = createFlusher(fixture);
    applyAndFlush(1);
    const member = { member: 2n, match: 0, silentTicks: 0 };
    raft.followers.push(member);
    backendWriter.onSnapshotSent(2n, 10, true);
    applyAndFlush(2);
    expect(raft.base.index).toBe(10);
    if (end === 'gone') raft.followers.pop();
    else member.silentTicks = 101;
    applyAndFlush(3);
    expect(raft.base.index).toBe(25);
  }
});

/** Creates a leader with a state of this size and a follower stuck at entry 10. */
function setupLaggingFollower(stateBytes: number) {
  const fixture = setup(5);
  vi.spyOn(fixture.machine, 'sizeBytes', 'get').mockReturnValue(stateBytes);
  const follower = { member: 2n, match: 10, silentTicks: 1_000 };
  fixture.raft.followers.push(follower);
  return { ...fixture, follower, applyAndFlush: createFlusher(fixture) };
}

test.each([
  ['a small state', 1_000, 0],
  ['an eighth of a large one', 8 * 40 * entryBytes, 40],
  ['a bound for a huge one', 1e12, logWaitingBytesMax / entryBytes],
])('V4, V6: the log retained for a lagging member: %s', (_name, stateBytes, entries) => {
  const { raft, machine, applyAndFlush } = setupLaggingFollower(stateBytes);
  for (let round = 1; round <= 30; round++) {
    applyAndFlush(round);
    const isRetained = machine.appliedIndex - 10 <= entries;
    expect(raft.base.index).toBe(Math.min(machine.appliedIndex - 5, isRetained ? 10 : Number.POSITIVE_INFINITY));
  }
});

test('V6, S5: the retained log is dropped as the member catches up, and immediately when disk space is low', () => {
  const { backendWriter, raft, machine, follower, applyAndFlush, apply } = setupLaggingFollower(1e12);
  for (let round = 1; round <= 4; round++) applyAndFlush(round);
  follower.match = 30;
  applyAndFlush(5);
  expect([raft.base.index, backendWriter.retainsLog]).toEqual([30, true]);
  apply(1);
  raft.persistedIndex = 51;
  backendWriter.flush(machine, 0, true);
  backendWriter.onWritten(51, true);
  expect([raft.base.index, backendWriter.retainsLog]).toEqual([51, false]);
});

test('V6: the retained log is also dropped while there are no writes', () => {
  const { backendWriter, raft, machine, follower, applyAndFlush } = setupLaggingFollower(1e12);
  for (let round = 1; round <= 4; round++) applyAndFlush(round);
  follower.match = 40;
  backendWriter.flush(machine, 5 * backendFlushMsMax, false);
  expect(raft.base.index).toBe(35);
});

test('S5: when disk space is low, the backend is written immediately and no log is retained', () => {
  const { backendWriter, machine, raft, written, dropped, apply } = setup(2);
  apply(5);
  raft.persistedIndex = 5;
  backendWriter.flush(machine, 0, true);
  expect(written).toEqual([5]);
  backendWriter.onWritten(5, true);
  expect(dropped).toEqual([5]);
});

test('waitForIndex triggers an immediate write and completes when the backend reaches the index', () => {
  const { backendWriter, machine, raft, written, apply } = setup();
  const completed: Index[] = [];
  const waitForFlush = (): void => {
    const index = machine.appliedIndex;
    backendWriter.waitForIndex(index, () => completed.push(index));
  };
  waitForFlush();
  expect(completed).toEqual([0]);
  apply(2);
  raft.persistedIndex = 2;
  backendWriter.flush(machine, 1, false);
  expect(written).toEqual([]);
  waitForFlush();
  backendWriter.flush(machine, 2, false);
  expect(written).toEqual([2]);
  apply(1);
  raft.persistedIndex = 3;
  waitForFlush();
  backendWriter.onWritten(2, false);
  expect(completed).toEqual([0, 2]);
  backendWriter.flush(machine, 3, false);
  expect(written).toEqual([2, 3]);
  backendWriter.onWritten(3, false);
  expect(completed).toEqual([0, 2, 3]);
  apply(1);
  waitForFlush();
  // The snapshot is beyond the requested index.
  backendWriter.onSnapshotInstalled(9);
  expect(completed).toEqual([0, 2, 3, 4]);
  apply(1);
  raft.persistedIndex = 5;
  backendWriter.flush(machine, 4, false);
  expect(written).toEqual([2, 3]);
});
