import { describe, expect, it } from 'vitest';
import type { WriteGroup } from '../../../src/core/raft/entry.ts';
import { MemoryFiles } from '../../../src/storage/format/memory-files.ts';
import { MemoryWal } from '../../../src/storage/format/memory-wal.ts';
import { encodeGroup, groupSizeBytes } from '../../../src/storage/format/wal-group.ts';
import { replayWal } from '../../../src/storage/format/wal-replay.ts';
import {
  encodeSegmentHeader,
  PAGE_BYTES,
  roundUpToPage,
  SECTOR_BYTES,
  segmentKey,
  segmentName,
} from '../../../src/storage/format/wal-segment.ts';
import { freshTail, WalTail } from '../../../src/storage/format/wal-tail.ts';
import { entries, entry, hardState, LogModel } from './wal-model.ts';

const identity = { clusterId: 1n, memberId: 2n, generation: 1 };
const base = { index: 0, term: 0 };
const segmentBytes = 2 * PAGE_BYTES;
const longSegmentBytes = 64 * 1024;
const first: WriteGroup = { hardState: hardState(1, 0n, 1), entries: [entry(1, 1)] };

/** A log of these groups in memory, each synced. */
function createLog(groups: readonly WriteGroup[], bytes = segmentBytes): MemoryWal {
  const wal = MemoryWal.create(new MemoryFiles(), { identity, base, initial: first, segmentBytes: bytes });
  for (const group of groups) {
    wal.write(group, () => undefined);
    wal.completeSync();
  }
  return wal;
}

function append(from: number, to: number): WriteGroup[] {
  return Array.from({ length: to - from + 1 }, (_, i) => ({
    hardState: hardState(1, 0n, from + i - 1),
    entries: [entry(from + i, 1, 900)],
  }));
}

it.each([
  ['of large entries keep their files', 20_000, 8, 4],
  ['that are mostly padding keep none', 900, 40, 0],
])('replayed segments %s, and a sparse last segment is released', { tags: ['slow'] }, (_, size, count, kept) => {
  const written = entries(2, count + 2, 1, size);
  const wal = createLog(
    written.map((each) => ({ hardState: undefined, entries: [each] })),
    longSegmentBytes,
  );
  const files = wal.files.names().map((name) => ({ name, bytes: new Uint8Array(wal.files.bytes(name)) }));
  const found = replayWal(files, { identity, segmentBytes: longSegmentBytes });
  const read = found.type === 'log' ? found.loaded.entries : [];
  expect(read.slice(1)).toEqual(written);
  expect(files.filter(({ bytes }) => read.some(({ payload }) => payload.buffer === bytes.buffer))).toHaveLength(kept);
});

describe('replay after an interrupted drop', () => {
  // Segment 2 starts after index 3 and immediately overwrites it, so its recorded base is invalid without segment 1.
  const groups: WriteGroup[] = [
    { hardState: hardState(1, 0n, 1), entries: entries(2, 3, 1, 1000) },
    { hardState: hardState(2, 0n, 2), entries: entries(3, 4, 2, 900) },
    { hardState: hardState(2, 0n, 4), entries: entries(5, 6, 2, 900) },
    { hardState: hardState(2, 0n, 6), entries: entries(7, 8, 2, 900) },
  ];
  const model = groups.reduce<LogModel>((log, group) => log.after(group), LogModel.created(base, first));

  it('ignores and deletes the dropped segments', () => {
    const wal = createLog(groups);
    wal.dropUpTo(4);
    const last: WriteGroup = { hardState: undefined, entries: [entry(9, 2, 20)] };
    wal.write(last, () => undefined);
    wal.completeSync();
    expect(wal.files.names()[0]).toBe(segmentName(2));
    const opened = wal.reopen();
    if (opened.type === 'damage') throw new Error(opened.description);
    expect(opened.loaded.base).toEqual({ index: 4, term: 2 });
    expect(LogModel.of(opened.loaded).text()).toBe(model.after(last).from(opened.loaded.base).text());
    expect(opened.wal.files.names()[0]).toBe(segmentName(3));
  });

  it('rejects a log that lacks a segment that was not dropped', () => {
    const wal = createLog(groups);
    wal.files.erase(segmentName(1));
    expect(wal.reopen()).toMatchObject({
      type: 'damage',
      file: segmentName(1),
      description: expect.stringMatching(/missing/),
    });
  });
});

describe('replay of data after the end of the log', () => {
  it('finds nothing torn after a clean shutdown', () => {
    const wal = createLog(append(2, 5));
    const replayed = replayWal(wal.files.all(), { identity, segmentBytes });
    expect(replayed).toMatchObject({ type: 'log', droppedTornGroup: false });
  });

  it('does not accept leftover groups from another log with the same numbers', () => {
    // The two logs differ only in their salt. Copy the tail of one after the end of the other.
    const creation = { identity, base, initial: first, segmentBytes: longSegmentBytes, salt: 2n };
    const other = MemoryWal.create(new MemoryFiles(), creation);
    for (const group of append(2, 4)) {
      other.write(group, () => undefined);
      other.completeSync();
    }
    const wal = createLog(append(2, 2), longSegmentBytes);
    const mine = wal.files.bytes(segmentName(1));
    const end = replayedEnd(wal);
    other.files.bytes(segmentName(1)).copy(mine, end, end);
    const opened = wal.reopen();
    if (opened.type === 'damage') throw new Error(opened.description);
    expect(opened.loaded.entries.length).toBe(2);
    expect(opened.droppedTornGroup).toBe(true);
    // The repair has zeroed the bytes.
    expect(
      wal.files
        .bytes(segmentName(1))
        .subarray(end)
        .every((byte) => byte === 0),
    ).toBe(true);
  });

  it('rejects a segment from a diverged copy of the log, although its numbers match', () => {
    const wal = createLog(append(2, 3));
    const copy = new MemoryFiles();
    for (const { name, bytes } of wal.files.all()) copy.put(name, bytes);
    const opened = MemoryWal.open(copy, { identity, segmentBytes });
    if (opened.type === 'damage') throw new Error(opened.description);
    const extend = (log: MemoryWal, payload: string): void => {
      for (let index = 4; index < 10; index++) {
        const odd = { ...entry(index, 1), payload: Buffer.alloc(900, payload) };
        log.write({ hardState: hardState(1, 0n, index - 1), entries: [odd] }, () => undefined);
        log.completeSync();
      }
    };
    extend(wal, 'ours');
    extend(opened.wal, 'theirs');
    expect(wal.files.names()).toEqual(copy.names());
    const foreign = segmentName(5);
    wal.files.put(foreign, copy.bytes(foreign));
    const found = wal.reopen();
    expect(found).toMatchObject({
      type: 'damage',
      file: foreign,
      description: expect.stringMatching(/does not follow/),
    });
  });

  it('rejects a valid group after a gap of zeros', () => {
    const wal = createLog(append(2, 4), longSegmentBytes);
    const file = wal.files.bytes(segmentName(1));
    file.fill(0, PAGE_BYTES, PAGE_BYTES + SECTOR_BYTES);
    const damage = wal.reopen();
    expect(damage).toMatchObject({ type: 'damage', file: segmentName(1), offset: PAGE_BYTES });
  });

  it('recreates a spare with stray bytes, and rejects one that was used', () => {
    const wal = createLog(append(2, 2), longSegmentBytes);
    const stray = wal.files.bytes(segmentName(2));
    stray[3000] = 1;
    const opened = wal.reopen();
    expect(opened.type).toBe('opened');
    expect(wal.files.bytes(segmentName(2))[3000]).toBe(0);
    wal.files.bytes(segmentName(2))[SECTOR_BYTES + 5] = 1;
    const again = opened.type === 'opened' ? opened.wal.reopen() : opened;
    expect(again).toMatchObject({
      type: 'damage',
      file: segmentName(1),
      description: expect.stringMatching(/000002.wal is in use/),
    });
  });

  it('recovers a vote from any single surviving copy', () => {
    for (const payloadBytes of [0, 100, 900, 1_400, 9_000]) {
      const group = { hardState: hardState(7, 3n, 1), entries: payloadBytes === 0 ? [] : [entry(2, 7, payloadBytes)] };
      const whole = createLog([group], longSegmentBytes).files.bytes(segmentName(1));
      const writeBytes = roundUpToPage(groupSizeBytes(group.entries, true));
      for (let kept = PAGE_BYTES; kept < PAGE_BYTES + writeBytes; kept += SECTOR_BYTES) {
        const wal = createLog([group], longSegmentBytes);
        const file = wal.files.bytes(segmentName(1));
        file.fill(0, PAGE_BYTES);
        whole.copy(file, kept, kept, kept + SECTOR_BYTES);
        const sector = file.subarray(kept, kept + 4).toString('latin1');
        if (sector !== 'Grup' && sector !== 'Vote') continue;
        expect(wal.reopen(), `${payloadBytes} bytes, sector ${kept / SECTOR_BYTES}`).toMatchObject({
          type: 'opened',
          loaded: { hardState: hardState(7, 3n, 1) },
        });
      }
    }
  });

  it('rejects a log whose synced commit is beyond its end', () => {
    const tail = new WalTail(freshTail(identity, 1n, base, segmentBytes));
    expect(() => tail.plan({ hardState: hardState(1, 0n, 2), entries: [entry(1, 1)] })).toThrow(/S1/);
    // The writer cannot produce such a log, so build it by hand.
    const header = encodeSegmentHeader({ ...identity, salt: 1n, number: 1, sizeBytes: segmentBytes });
    const group = encodeGroup(
      {
        key: segmentKey(header),
        segment: 1,
        offset: SECTOR_BYTES,
        firstSegment: 1,
        number: 1,
        chainBefore: 0,
        base,
        hardState: hardState(1, 0n, 2),
        seal: false,
        voteCopy: false,
        filled: false,
      },
      [entry(1, 1)],
    );
    const bytes = Buffer.concat([header, group.bytes], segmentBytes);
    expect(replayWal([{ name: segmentName(1), bytes }], { identity, segmentBytes })).toMatchObject({
      type: 'damage',
      description: 'commit 2 was synced, yet the log ends at index 1',
    });
  });

  it('treats a log without segments or groups as damaged', () => {
    expect(replayWal([], { identity, segmentBytes })).toMatchObject({
      type: 'damage',
      description: 'the log has no segment',
    });
    const header = encodeSegmentHeader({ ...identity, salt: 1n, number: 1, sizeBytes: segmentBytes });
    const blank = Buffer.concat([header], segmentBytes);
    expect(replayWal([{ name: segmentName(1), bytes: blank }], { identity, segmentBytes })).toMatchObject({
      type: 'damage',
      description: 'the first group of the log is damaged',
    });
  });
});

/** Where the next group of a one-segment log goes. */
function replayedEnd(wal: MemoryWal): number {
  const replayed = replayWal(wal.files.all(), { identity, segmentBytes });
  if (replayed.type === 'damage') throw new Error(replayed.description);
  return replayed.tail.position;
}
