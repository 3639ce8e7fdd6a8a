/**
 * Every kind of damage to the WAL's files, including M19, causes an error that names the file. Only an invalid last
 * group is dropped instead. There is never a silent gap.
 */
import { cp, readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { WriteGroup } from '../../../src/core/raft/entry.ts';
import { decodeGroupHeader } from '../../../src/storage/format/wal-group.ts';
import { replayWal } from '../../../src/storage/format/wal-replay.ts';
import {
  findDataEnd,
  PAGE_BYTES,
  SECTOR_BYTES,
  segmentKey,
  segmentName,
} from '../../../src/storage/format/wal-segment.ts';
import { FsWal } from '../../../src/storage/wal/fs-wal.ts';
import { WalDamageError } from '../../../src/storage/wal/open.ts';
import { tempDir } from '../../support/temp.ts';
import { entries, entry, hardState, LogModel } from '../format/wal-model.ts';

const identity = { clusterId: 0xc1n, memberId: 0xa1n, generation: 3 };
/** Three writes of a page each, and the seal. */
const segmentBytes = 4 * PAGE_BYTES;
const first: WriteGroup = { hardState: hardState(1, 0n, 1), entries: [entry(1, 1)] };
const base = { index: 0, term: 0 };

/** The groups that were written, and the expected log after each. */
interface WrittenLog {
  readonly models: readonly LogModel[];
  readonly groups: readonly WriteGroup[];
}

let directory: string;
let log: WrittenLog;

async function writeLog(path: string, memberId = identity.memberId, groupCount = 14): Promise<WrittenLog> {
  const wal = await FsWal.create(path, { identity: { ...identity, memberId }, base, initial: first, segmentBytes });
  const models = [LogModel.created(base, first)];
  const groups = [first];
  for (let i = 1; i < groupCount; i++) {
    const before = models.at(-1) as LogModel;
    const index = before.last.index + 1;
    const term = i < 6 ? 1 : 2;
    // Every kind of group: plain, with a commit, with a vote, a vote alone, an overwritten suffix, the last one with a
    // vote.
    const group: WriteGroup =
      i === 6
        ? { hardState: hardState(2, 3n, index - 2), entries: [] }
        : i === 8
          ? { hardState: undefined, entries: entries(index - 1, index + 1, 2, 200) }
          : i === groupCount - 1
            ? { hardState: hardState(3, 2n, index), entries: entries(index, index + 1, 3, 250) }
            : {
                hardState: i % 2 === 0 ? hardState(term, i < 6 ? 0n : 3n, index - 1) : undefined,
                entries: entries(index, index + 2, term, 150 + i * 11),
              };
    await new Promise<void>((resolve, reject) => wal.write(group, (error) => (error ? reject(error) : resolve())));
    models.push(before.after(group));
    groups.push(group);
  }
  await wal.close();
  return { models, groups };
}

async function load(path = directory): Promise<{ model: LogModel; droppedTornGroup: boolean }> {
  const { wal, loaded, droppedTornGroup } = await FsWal.open(path, { identity, segmentBytes });
  await wal.close();
  return { model: LogModel.of(loaded), droppedTornGroup };
}

/** Expects opening to fail, and returns the error's file name and text. */
async function expectDamage(path = directory): Promise<{ file: string; description: string; message: string }> {
  const error: unknown = await load(path).then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  expect(error).toBeInstanceOf(WalDamageError);
  const { path: file, description, message } = error as WalDamageError;
  expect(message).toContain(file);
  expect(message).not.toContain('\n');
  return { file: file.slice(path.length + 1), description, message };
}

async function flip(segment: number, offset: number, mask = 1): Promise<void> {
  const path = join(directory, segmentName(segment));
  const bytes = await readFile(path);
  bytes[offset] = (bytes[offset] ?? 0) ^ mask;
  await writeFile(path, bytes);
}

/** Offsets of the groups in a segment, fillers left out. */
async function groupOffsets(segment: number): Promise<number[]> {
  const bytes = await readFile(join(directory, segmentName(segment)));
  const offsets: number[] = [];
  for (let offset = SECTOR_BYTES; offset < bytes.length; offset += SECTOR_BYTES) {
    if (decodeGroupHeader(bytes, offset, segmentKey(bytes))?.writeOffset === offset) offsets.push(offset);
  }
  return offsets;
}

/** Number of the segment that is written to: the one before the spare. */
async function currentSegment(): Promise<number> {
  return (await readdir(directory)).length - 1;
}

describe('faults in the WAL files', () => {
  beforeEach(async () => {
    directory = join(tempDir(), 'log');
    log = await writeLog(directory);
    expect(await currentSegment()).toBeGreaterThan(4);
  });

  const whole = (): string => (log.models.at(-1) as LogModel).text();
  const withoutLast = (): string => (log.models.at(-2) as LogModel).text();

  it('no fault: the log is complete', async () => {
    expect((await load()).model.text()).toBe(whole());
  });

  it('a bit flipped in the middle: rejected, the file named', async () => {
    await flip(2, (await groupOffsets(2))[0]! + 150);
    expect(await expectDamage()).toMatchObject({
      file: segmentName(2),
      description: expect.stringMatching(/damaged|does not follow/),
    });
  });

  it('a bit flipped in the first record: rejected', async () => {
    await flip(1, SECTOR_BYTES + 100);
    expect(await expectDamage()).toMatchObject({
      file: segmentName(1),
      description: 'the first group of the log is damaged',
    });
  });

  it('a bit flipped in the hard state of a group in the middle: rejected', async () => {
    await flip(2, (await groupOffsets(2))[0]! + 48);
    expect((await expectDamage()).file).toBe(segmentName(2));
  });

  it('a bit flipped in the last group: dropped as torn, and its vote is recovered from the intact copy', async () => {
    const last = (await groupOffsets(await currentSegment())).at(-1)!;
    await flip(await currentSegment(), last + 150);
    const { model, droppedTornGroup } = await load();
    expect(droppedTornGroup).toBe(true);
    const expected = (log.models.at(-2) as LogModel).withVoteOf(log.groups.at(-1) as WriteGroup);
    expect(model.text()).toBe(expected.text());
    expect(model.hardState).toMatchObject({ term: 3, vote: 2n });
    // Nothing of the dropped group reappears later.
    expect((await load()).model.text()).toBe(expected.text());
    expect((await load()).droppedTornGroup).toBe(false);
  });

  it('a bit flipped in the header of the last group, hard state included: the vote is kept by its copy', async () => {
    for (const offset of [4, 16, 36, 40, 48, 56, 80]) {
      await rm(directory, { recursive: true });
      log = await writeLog(directory);
      const current = await currentSegment();
      await flip(current, (await groupOffsets(current)).at(-1)! + offset, 0x10);
      const { model } = await load();
      expect(model.hardState).toMatchObject({ term: 3, vote: 2n });
      expect(model.entries.length).toBe((log.models.at(-2) as LogModel).entries.length);
    }
  });

  it('the tail of the last group torn off: dropped', async () => {
    const current = await currentSegment();
    const path = join(directory, segmentName(current));
    const last = (await groupOffsets(current)).at(-1)!;
    const bytes = await readFile(path);
    bytes.fill(0, last + SECTOR_BYTES);
    await writeFile(path, bytes);
    const { model, droppedTornGroup } = await load();
    expect(droppedTornGroup).toBe(true);
    expect(model.text()).toBe((log.models.at(-2) as LogModel).withVoteOf(log.groups.at(-1) as WriteGroup).text());
  });

  it('the last group zeroed: the log ends before it', async () => {
    const current = await currentSegment();
    const path = join(directory, segmentName(current));
    const bytes = await readFile(path);
    bytes.fill(0, (await groupOffsets(current)).at(-1)!);
    await writeFile(path, bytes);
    expect((await load()).model.text()).toBe(withoutLast());
  });

  it('a group in the middle zeroed: rejected as a gap', async () => {
    const path = join(directory, segmentName(2));
    const [only, seal] = await groupOffsets(2);
    const bytes = await readFile(path);
    bytes.fill(0, only!, seal!);
    await writeFile(path, bytes);
    expect(await expectDamage()).toMatchObject({
      file: segmentName(2),
      description: expect.stringMatching(/come after it/),
    });
  });

  it('the last two groups bad: rejected, as the later one proves the earlier one was synced', async () => {
    const current = await currentSegment();
    const offsets = await groupOffsets(current);
    expect(offsets.length).toBeGreaterThan(1);
    await flip(current, offsets.at(-2)! + 120);
    await flip(current, offsets.at(-1)! + 120);
    expect((await expectDamage()).description).toMatch(/come after it/);
  });

  it('any file truncated or extended: rejected', async () => {
    const count = (await readdir(directory)).length;
    for (let segment = 1; segment <= count; segment++) {
      const path = join(directory, segmentName(segment));
      const bytes = await readFile(path);
      for (const length of [0, 100, SECTOR_BYTES, segmentBytes / 2, segmentBytes - 1]) {
        await truncate(path, length);
        expect(await expectDamage()).toMatchObject({
          file: segmentName(segment),
          description: expect.stringMatching(/cut short|bytes instead of/),
        });
        await writeFile(path, bytes);
      }
      await writeFile(path, Buffer.concat([bytes, Buffer.alloc(512)]));
      expect(await expectDamage()).toMatchObject({
        file: segmentName(segment),
        description: expect.stringMatching(/bytes instead of/),
      });
      await writeFile(path, bytes);
    }
    expect((await load()).model.text()).toBe(whole());
  });

  it('any segment in use deleted: rejected, while a spare is recreated', async () => {
    const current = await currentSegment();
    for (let segment = 1; segment <= current; segment++) {
      const path = join(directory, segmentName(segment));
      const bytes = await readFile(path);
      await rm(path);
      expect(await expectDamage()).toMatchObject({
        file: segmentName(segment),
        description: expect.stringMatching(/missing/),
      });
      await writeFile(path, bytes);
    }
    await rm(join(directory, segmentName(current + 1)));
    expect((await load()).model.text()).toBe(whole());
    expect(await currentSegment()).toBe(current);
  });

  it('the current segment and the spare deleted: rejected', async () => {
    const current = await currentSegment();
    await rm(join(directory, segmentName(current)));
    await rm(join(directory, segmentName(current + 1)));
    expect(await expectDamage()).toMatchObject({
      file: segmentName(current),
      description: expect.stringMatching(/missing/),
    });
  });

  it('all files deleted: rejected', async () => {
    for (const name of await readdir(directory)) await rm(join(directory, name));
    expect((await expectDamage()).description).toBe('the log has no segment');
  });

  it('a bit flipped anywhere in a segment header: rejected', async () => {
    for (let offset = 0; offset < 80; offset++) {
      await flip(2, offset);
      expect((await expectDamage()).file).toBe(segmentName(2));
      await flip(2, offset);
    }
    expect((await load()).model.text()).toBe(whole());
  });

  it('two segments swapped: rejected', async () => {
    const [left, right, temporary] = [segmentName(2), segmentName(3), 'aside'].map((name) => join(directory, name));
    await rename(left!, temporary!);
    await rename(right!, left!);
    await rename(temporary!, right!);
    expect(await expectDamage()).toMatchObject({ file: segmentName(2), description: 'the file holds segment 3' });
  });

  it('an older copy of a segment that is not the newest: rejected', async () => {
    const copy = `${directory}-older`;
    await writeLog(copy, identity.memberId, 3);
    const { wal } = await FsWal.open(directory, { identity, segmentBytes });
    await wal.close();
    // The older copy must be of the same log: take the file as it was when it held one group less.
    const bytes = await readFile(join(directory, segmentName(2)));
    const seal = (await groupOffsets(2)).at(-1)!;
    bytes.fill(0, seal);
    await writeFile(join(directory, segmentName(2)), bytes);
    expect(await expectDamage()).toMatchObject({
      file: segmentName(2),
      description: expect.stringMatching(/is in use/),
    });
    await rm(copy, { recursive: true });
  });

  it('an older copy of the newest segment: rejected if the backend proves that the log was longer', async () => {
    const current = await currentSegment();
    const path = join(directory, segmentName(current));
    const older = await readFile(path);
    const { wal } = await FsWal.open(directory, { identity, segmentBytes });
    const last = log.models.at(-1) as LogModel;
    const group: WriteGroup = { hardState: undefined, entries: [entry(last.last.index + 1, 3, 20)] };
    await new Promise<void>((resolve, reject) => wal.write(group, (error) => (error ? reject(error) : resolve())));
    await wal.close();
    expect(await currentSegment()).toBe(current);
    await writeFile(path, older);
    // The backend had applied the lost entry.
    const options = { identity, segmentBytes, lastAtLeast: last.last.index + 1 };
    await expect(FsWal.open(directory, options)).rejects.toThrow(new RegExp(`${segmentName(current)}.*once reached`));
  });

  it('a directory of another member, cluster or generation: rejected', async () => {
    const foreign = `${directory}-foreign`;
    await writeLog(foreign, 0xa2n);
    expect((await expectDamage(foreign)).description).toMatch(/belongs to member a2/);
    const open = (other: object): Promise<unknown> => FsWal.open(directory, { identity: { ...identity, ...other } });
    await expect(open({ clusterId: 7n })).rejects.toThrow(/belongs to cluster c1/);
    await expect(open({ generation: 4 })).rejects.toThrow(/belongs to generation 3/);
    // A single foreign segment is detected too.
    await cp(join(foreign, segmentName(3)), join(directory, segmentName(3)));
    expect(await expectDamage()).toMatchObject({
      file: segmentName(3),
      description: expect.stringMatching(/belongs to member a2/),
    });
    await rm(foreign, { recursive: true });
  });

  it('a segment from an earlier log of the same member: rejected', async () => {
    const earlier = `${directory}-earlier`;
    await writeLog(earlier);
    await cp(join(earlier, segmentName(3)), join(directory, segmentName(3)));
    expect(await expectDamage()).toMatchObject({
      file: segmentName(3),
      description: expect.stringMatching(/another log/),
    });
    await rm(earlier, { recursive: true });
  });

  it('a newer format: rejected, and the file is named', async () => {
    const { encodeSegmentHeader, segmentKey } = await import('../../../src/storage/format/wal-segment.ts');
    const header = encodeSegmentHeader({ ...identity, salt: 1n, number: 1, sizeBytes: segmentBytes });
    header.writeUInt32LE(2, 12);
    header.writeUInt32LE(segmentKey(header), 8);
    const path = join(directory, segmentName(1));
    await writeFile(path, Buffer.concat([header, (await readFile(path)).subarray(SECTOR_BYTES)]));
    expect(await expectDamage()).toMatchObject({
      file: segmentName(1),
      description: expect.stringMatching(/format 2 is not known/),
    });
  });

  it('a partially created segment is removed', async () => {
    await writeFile(join(directory, `${segmentName(9)}.new`), 'half');
    expect((await load()).model.text()).toBe(whole());
    expect(await readdir(directory)).not.toContain(`${segmentName(9)}.new`);
  });
});

describe('every byte of a small log flipped, one at a time', { tags: ['slow'] }, () => {
  it('yields the full log, the log without its last group, or an error', async () => {
    const path = join(tempDir(), 'log');
    const { models, groups } = await writeLog(path, identity.memberId, 8);
    const files = await Promise.all(
      (await readdir(path)).sort().map(async (name) => ({ name, bytes: await readFile(join(path, name)) })),
    );
    const whole = (models.at(-1) as LogModel).text();
    const lastGroup = groups.at(-1) as WriteGroup;
    const shorter = (models.at(-2) as LogModel).withVoteOf(lastGroup).text();
    const prng = new Prng(7, 'flips');
    const counts = { whole: 0, shorter: 0, rejected: 0 };
    for (const [number, file] of files.entries()) {
      let used = 0;
      for (let offset = 0; offset < file.bytes.length; offset++) {
        if (offset % SECTOR_BYTES === 0) used = findDataEnd(file.bytes.subarray(0, offset + SECTOR_BYTES), offset);
        // The padding of a sector is never read, so a sample is enough.
        if (offset >= used && offset % 64 !== 0) continue;
        const mask = 1 << prng.below(8);
        file.bytes[offset] = (file.bytes[offset] ?? 0) ^ mask;
        const replayed = replayWal(files, { identity, segmentBytes });
        file.bytes[offset] = (file.bytes[offset] ?? 0) ^ mask;
        if (replayed.type === 'damage') {
          // The file named is the one that was hit, or its neighbour where the contradiction showed.
          expect(Math.abs(Number.parseInt(replayed.file, 10) - number - 1)).toBeLessThanOrEqual(1);
          counts.rejected += 1;
          continue;
        }
        const text = LogModel.of(replayed.loaded).text();
        if (text === whole) counts.whole += 1;
        else if (text === shorter && replayed.droppedTornGroup) counts.shorter += 1;
        else throw new Error(`a flip of ${mask} at ${file.name}:${offset} gave a log that never was:\n${text}`);
        // One flipped byte never costs a vote: two copies, in two sectors (R6).
        expect(replayed.loaded.hardState.vote).toBe(2n);
      }
    }
    // All three cases occur: unused bytes, the last group, and everything else.
    expect(counts.whole).toBeGreaterThan(1000);
    expect(counts.shorter).toBeGreaterThan(500);
    expect(counts.rejected).toBeGreaterThan(5_000);
  });

  it('never yields a wrong log when a sector is lost, duplicated or moved', async () => {
    const path = join(tempDir(), 'log');
    const { models, groups } = await writeLog(path);
    const files = await Promise.all(
      (await readdir(path)).sort().map(async (name) => ({ name, bytes: await readFile(join(path, name)) })),
    );
    const lastGroup = groups.at(-1) as WriteGroup;
    const previous = models.at(-2) as LogModel;
    const allowed = [(models.at(-1) as LogModel).text(), previous.text(), previous.withVoteOf(lastGroup).text()];
    const prng = new Prng(11, 'sectors');
    const sector = (file: { bytes: Buffer }): number => prng.below(file.bytes.length / SECTOR_BYTES) * SECTOR_BYTES;
    for (let round = 0; round < 4000; round++) {
      const target = prng.pick(files);
      const offset = sector(target);
      const before = Buffer.from(target.bytes.subarray(offset, offset + SECTOR_BYTES));
      if (prng.chance(0.3)) target.bytes.fill(0, offset, offset + SECTOR_BYTES);
      else {
        const source = prng.pick(files);
        const from = sector(source);
        source.bytes.copy(target.bytes, offset, from, from + SECTOR_BYTES);
      }
      const replayed = replayWal(files, { identity, segmentBytes });
      if (replayed.type === 'log') expect(allowed, `round ${round}`).toContain(LogModel.of(replayed.loaded).text());
      before.copy(target.bytes, offset);
    }
  });
});
