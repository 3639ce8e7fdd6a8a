import { expect, test, vi } from 'vitest';
import {
  imageFlushMsMax,
  logTrailingEntriesMax,
  logWaitingBytesMax,
  logWaitingEntriesMax,
} from '../../src/base/limits.ts';
import { ImageWriter } from '../../src/node/image-writer.ts';
import type { Ports } from '../../src/node/ports.ts';
import type { Raft } from '../../src/raft/raft.ts';
import { Machine } from '../../src/state/machine.ts';
import type { Index } from '../../src/store/entry.ts';

/** What the log says of each entry. */
const entryBytes = 1024 * 1024;

/** An imageWriter whose log has `tail` entries to spare; `machine` applies empty entries. */
function bench(tail = 0) {
  const written: Index[] = [];
  const dropped: Index[] = [];
  const machine = new Machine();
  const lengthOf = (entriesMax: number, bytesMax: number): number =>
    entriesMax === logTrailingEntriesMax && bytesMax > 0 ? tail : Math.floor(bytesMax / entryBytes);
  const raft = {
    persistedIndex: 0,
    base: { index: 0, term: 0 },
    indexBeforeTail: (entriesMax: number, bytesMax: number) =>
      entriesMax === logWaitingEntriesMax ? 0 : machine.appliedIndex - lengthOf(entriesMax, bytesMax),
    compact: (index: Index) => (raft.base = { index, term: 1 }),
    snapshotSent: () => undefined,
    followers: [] as { readonly member: bigint; match: Index; silentTicks: number }[],
    describe: () => ({ followers: raft.followers }),
  };
  const lent: bigint[] = [];
  const ports = {
    snapshots: { send: (to: bigint) => lent.push(to) },
    wal: { write: () => {}, dropUpTo: (index: Index) => dropped.push(index) },
    image: { write: ({ appliedIndex }: { readonly appliedIndex: Index }) => written.push(appliedIndex) },
  };
  const imageWriter = new ImageWriter(raft as unknown as Raft, ports as unknown as Ports, 0);
  const apply = (count: number): void => {
    for (let i = 0; i < count; i++)
      machine.apply({ index: machine.appliedIndex + 1, term: 1, kind: 'empty', payload: new Uint8Array(0) });
  };
  return { imageWriter, machine, raft, written, dropped, apply };
}

test('S1: the image is not written ahead of the log, one write at a time, and the log goes only below one that returned', () => {
  const { imageWriter, machine, raft, written, dropped, apply } = bench(2);
  apply(5);
  raft.persistedIndex = 4;
  imageWriter.flush(machine, imageFlushMsMax, false);
  expect(written).toEqual([]);
  raft.persistedIndex = 5;
  imageWriter.flush(machine, imageFlushMsMax - 1, false);
  expect(written).toEqual([]);
  imageWriter.flush(machine, imageFlushMsMax, false);
  expect(written).toEqual([5]);
  apply(3);
  raft.persistedIndex = 8;
  imageWriter.flush(machine, 9 * imageFlushMsMax, false);
  expect(written).toEqual([5]);
  expect(dropped).toEqual([]);
  imageWriter.imageWritten(5, false);
  expect(dropped).toEqual([5]);
  imageWriter.flush(machine, 9 * imageFlushMsMax, false);
  imageWriter.imageWritten(8, false);
  expect(written).toEqual([5, 8]);
  // Two are kept for members a little behind.
  expect(dropped).toEqual([5, 6]);
});

/** Applies ten entries and writes the image, again and again. */
function flushing({ imageWriter, machine, raft, apply }: ReturnType<typeof bench>): (round: number) => void {
  return (round) => {
    apply(10);
    raft.persistedIndex = machine.appliedIndex;
    imageWriter.flush(machine, round * imageFlushMsMax, false);
    imageWriter.imageWritten(machine.appliedIndex, false);
  };
}

test('the log behind the image of a stream under way stays until the stream has ended', () => {
  const made = bench();
  const { imageWriter, dropped } = made;
  const flushed = flushing(made);
  flushed(1);
  imageWriter.lend(2n, true);
  flushed(2);
  imageWriter.lend(3n, true);
  flushed(3);
  expect(dropped).toEqual([10]);
  imageWriter.sent(2n, 0, false);
  flushed(4);
  expect(dropped).toEqual([10, 20]);
  imageWriter.sent(3n, 0, false);
  flushed(5);
  expect(dropped).toEqual([10, 20, 50]);
});

test('V4: who got an image finds the log that follows, however long it loads; else it would need the next image, and so on', () => {
  const made = bench(5);
  const { imageWriter, raft } = made;
  const flushed = flushing(made);
  flushed(1);
  const slow = { member: 2n, match: 0, silentTicks: 0 };
  raft.followers.push(slow);
  imageWriter.lend(2n, true);
  imageWriter.sent(2n, 10, true);
  for (let round = 2; round <= 9; round++) flushed(round);
  expect(raft.base.index).toBe(10);
  // It has loaded the image, and takes the log.
  slow.match = 60;
  flushed(10);
  expect(raft.base.index).toBe(60);
  slow.match = 106;
  flushed(11);
  expect(raft.base.index).toBe(105);
  slow.match = 0;
  flushed(12);
  expect(raft.base.index).toBe(115);
});

test('V6: no log is held for a member that got an image and is gone, or has been silent for long', () => {
  for (const end of ['gone', 'silent'] as const) {
    const made = bench(5);
    const { imageWriter, raft } = made;
    const flushed = flushing(made);
    flushed(1);
    const member = { member: 2n, match: 0, silentTicks: 0 };
    raft.followers.push(member);
    imageWriter.sent(2n, 10, true);
    flushed(2);
    expect(raft.base.index).toBe(10);
    if (end === 'gone') raft.followers.pop();
    else member.silentTicks = 101;
    flushed(3);
    expect(raft.base.index).toBe(25);
  }
});

/** A leader whose state has so many bytes, and a follower that stays at entry 10. */
function leftBehind(stateBytes: number) {
  const made = bench(5);
  vi.spyOn(made.machine, 'sizeBytes', 'get').mockReturnValue(stateBytes);
  const follower = { member: 2n, match: 10, silentTicks: 1_000 };
  made.raft.followers.push(follower);
  return { ...made, follower, flushed: flushing(made) };
}

test.each([
  ['a small state', 1_000, 0],
  ['an eighth of a large one', 8 * 40 * entryBytes, 40],
  ['a bound for a huge one', 1e12, logWaitingBytesMax / entryBytes],
])('V4, V6: the log that is held for a member that is behind or gone: %s', (_name, stateBytes, entries) => {
  const { raft, machine, flushed } = leftBehind(stateBytes);
  for (let round = 1; round <= 30; round++) {
    flushed(round);
    const isHeld = machine.appliedIndex - 10 <= entries;
    expect(raft.base.index).toBe(Math.min(machine.appliedIndex - 5, isHeld ? 10 : Number.POSITIVE_INFINITY));
  }
});

test('V6, S5: that log goes as the member catches up, and at once on a low disk', () => {
  const { imageWriter, raft, machine, follower, flushed, apply } = leftBehind(1e12);
  for (let round = 1; round <= 4; round++) flushed(round);
  follower.match = 30;
  flushed(5);
  expect([raft.base.index, imageWriter.holdsLog]).toEqual([30, true]);
  apply(1);
  raft.persistedIndex = 51;
  imageWriter.flush(machine, 0, true);
  imageWriter.imageWritten(51, true);
  expect([raft.base.index, imageWriter.holdsLog]).toEqual([51, false]);
});

test('V6: it also goes while nothing is written', () => {
  const { imageWriter, raft, machine, follower, flushed } = leftBehind(1e12);
  for (let round = 1; round <= 4; round++) flushed(round);
  follower.match = 40;
  imageWriter.flush(machine, 5 * imageFlushMsMax, false);
  expect(raft.base.index).toBe(35);
});

test('S5: with the disk low the image is written at once, and no log is kept for members a little behind', () => {
  const { imageWriter, machine, raft, written, dropped, apply } = bench(2);
  apply(5);
  raft.persistedIndex = 5;
  imageWriter.flush(machine, 0, true);
  expect(written).toEqual([5]);
  imageWriter.imageWritten(5, true);
  expect(dropped).toEqual([5]);
});

test('who wants the image on disk is answered when all that was applied is in it, and the write is not put off for that', () => {
  const { imageWriter, machine, raft, written, apply } = bench();
  const answered: Index[] = [];
  const want = (): void => {
    const index = machine.appliedIndex;
    imageWriter.want(index, () => answered.push(index));
  };
  want();
  expect(answered).toEqual([0]);
  apply(2);
  raft.persistedIndex = 2;
  imageWriter.flush(machine, 1, false);
  expect(written).toEqual([]);
  want();
  imageWriter.flush(machine, 2, false);
  expect(written).toEqual([2]);
  apply(1);
  raft.persistedIndex = 3;
  want();
  imageWriter.imageWritten(2, false);
  expect(answered).toEqual([0, 2]);
  imageWriter.flush(machine, 3, false);
  expect(written).toEqual([2, 3]);
  imageWriter.imageWritten(3, false);
  expect(answered).toEqual([0, 2, 3]);
  apply(1);
  want();
  // An installed snapshot holds more than was asked for.
  imageWriter.installed(9);
  expect(answered).toEqual([0, 2, 3, 4]);
  apply(1);
  raft.persistedIndex = 5;
  imageWriter.flush(machine, 4, false);
  expect(written).toEqual([2, 3]);
});
