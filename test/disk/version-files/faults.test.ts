/**
 * Version files under crashes, damage and a disk that refuses (S1, S2, S4, D3).
 * @module-tag slow
 */

import { appendFileSync, cpSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { openSnapshotFile } from '../../../src/disk/snapshot-file.ts';
import { ImageUnreadable, openSnapshot } from '../../../src/disk/snapshot-read.ts';
import * as space from '../../../src/disk/space.ts';
import { Appender } from '../../../src/disk/version-files/appender.ts';
import { catalogRange } from '../../../src/disk/version-files/catalog.ts';
import { VersionFileDamage } from '../../../src/disk/version-files/damage.ts';
import { wholeFile } from '../../../src/disk/version-files/file-bytes.ts';
import { RunReader } from '../../../src/disk/version-files/runs.ts';
import { mergeRetryMs } from '../../../src/disk/version-files/version-files.ts';
import { put } from '../../state/commands.ts';
import { scratchDirectory } from '../scratch.ts';
import { foundIn, Subject, textsOf } from './subject.ts';

afterEach(() => vi.restoreAllMocks());

/** Two full files; a third of the first one is swept. */
async function filled(): Promise<Subject> {
  const subject = await Subject.create();
  subject.fill(120, 'a');
  await subject.write();
  subject.fill(120, 'b', 3);
  subject.compact();
  await subject.write();
  return subject;
}

function flip(path: string): void {
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.fill((bytes[2_000] as number) ^ 1, 2_000, 2_001));
}

test('a crash just before or after any batch of LevelDB leaves the old state or the new one', async () => {
  const prng = new Prng(3n, 'crashes');
  const subject = await Subject.create();
  subject.fill(1, 'a');
  await subject.write();
  const { level, directory } = subject.image;
  const home = await scratchDirectory();
  const wanted: string[] = [];
  let [digest, merges] = [subject.machine.digest(), 0];
  const crash = (): void => {
    const copy = join(home, String(wanted.push(digest) - 1));
    cpSync(directory, copy, { recursive: true, filter: (path) => !path.endsWith('.versions') });
    for (const path of subject.paths) {
      try {
        writeFileSync(join(copy, basename(path)), readFileSync(path));
      } catch (error) {
        // Another thread removes retired files.
        expect(error).toMatchObject({ code: 'ENOENT' });
      }
    }
  };
  const commit = level.commit.bind(level);
  vi.spyOn(level, 'commit').mockImplementation(async (batch) => {
    crash();
    await commit(batch);
    if ([...batch.ops].some(({ key }) => key[0] === 0)) digest = subject.machine.digest();
    else merges++;
    crash();
  });
  for (let round = 0; round < 30; round++) {
    subject.change(prng);
    await subject.write();
  }
  await subject.image.close();
  expect(merges).toBeGreaterThan(2);
  for (const [at, each] of wanted.entries()) expect(await foundIn(join(home, String(at)))).toBe(each);
});

test('what a crash leaves behind the catalog does not count, and only a write removes it', async () => {
  const subject = await filled();
  const orphan = join(subject.image.directory, '000003.versions');
  for (const path of [...subject.paths, orphan]) appendFileSync(path, Buffer.alloc(5_000, 7));
  expect(await subject.reopen()).toBe(subject.machine.digest());
  expect(subject.paths).toContain(orphan);
  subject.fill(1, 'c');
  await subject.write();
  expect(await subject.reopen()).toBe(subject.machine.digest());
  expect(subject.paths).not.toContain(orphan);
});

test('every flipped bit of a run is found before any of its records is read', async () => {
  const subject = await Subject.create();
  subject.feeder.entry(put('a', '1'), put('b', '2'));
  await subject.write();
  const file = readFileSync(subject.paths[0] as string);
  for (let bit = 0; bit < 8 * (file.readUInt32BE(0) + 4); bit++) {
    const bent = Buffer.from(file);
    bent[bit >> 3] = (file[bit >> 3] as number) ^ (1 << (bit & 7));
    expect(() => new RunReader('file', wholeFile(bent)).next()).toThrow(VersionFileDamage);
  }
  expect(() => new RunReader('file', wholeFile(Buffer.alloc(4_096))).next()).toThrow(VersionFileDamage);
});

test('a start finds every flipped byte of a file that it leaves to the digest, and names the file', async () => {
  const subject = await Subject.create();
  subject.feeder.entry(put('a', '1'), put('b', '2'));
  await subject.write();
  await subject.image.close();
  const path = subject.paths[0] as string;
  const file = readFileSync(path);
  for (let at = 0; at < file.readUInt32BE(0); at++) {
    writeFileSync(path, Buffer.from(file).fill((file[at] as number) ^ (1 << (at % 8)), at, at + 1));
    expect(await foundIn(subject.image.directory)).toMatch(/000001.versions: the run at byte 0/);
  }
});

function clearChecksum(path: string): void {
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.fill(0, bytes.readUInt32BE(0), bytes.readUInt32BE(0) + 4));
}

test('a damaged checksum of whole records passes every start, but not other readers', async () => {
  const subject = await filled();
  const text = /000002.versions: .* does not match its checksum/;
  clearChecksum(subject.paths[1] as string);
  expect(await subject.reopen()).toBe(subject.machine.digest());
  await expect(openSnapshotFile(subject.image)).rejects.toThrow(text);
  expect(await subject.reopen()).toBe(subject.machine.digest());
});

test('a start checks the checksums of a file with swept versions', async () => {
  const subject = await filled();
  clearChecksum(subject.paths[0] as string);
  expect(await subject.reopen()).toMatch(/000001.versions: .* does not match its checksum/);
});

test.each<[string, (path: string) => void, RegExp]>([
  ['has a flipped bit', flip, /000001.versions: the run at byte 0 does not match its checksum/],
  ['is cut off', (path) => truncateSync(path, 4_096), /000001.versions: it has 4096 bytes instead of/],
  ['is missing', (path) => rmSync(path), /000001.versions: it is missing/],
])('a file that %s is named by merges, snapshots, backups and the start; writes go on', async (_, harm, text) => {
  const subject = await filled();
  harm(subject.paths[0] as string);
  const damaged = vi.spyOn(subject.image.owner, 'damaged');
  expect(await subject.image.compact()).toBe(false);
  expect(damaged.mock.calls).toEqual([[expect.stringMatching(text)]]);
  subject.fill(1, 'c');
  await subject.write();
  const source = await openSnapshot(subject.image);
  await expect(textsOf(source.chunks)).rejects.toThrow(text);
  expect(source.damage).toBeInstanceOf(ImageUnreadable);
  await source.close();
  await expect(openSnapshotFile(subject.image)).rejects.toBeInstanceOf(ImageUnreadable);
  expect(await subject.reopen()).toMatch(text);
});

test.each([0, 1, 2])('an image without record %i of its catalog is lost, and keeps its files', async (at) => {
  const subject = await filled();
  const { paths, image } = subject;
  const [key = ''] = ((await textsOf(image.level.range(catalogRange.from, catalogRange.to)))[at] as string).split(' ');
  await image.level.commit({ ops: [{ key: Buffer.from(key, 'hex'), value: undefined }] });
  expect(await subject.reopen()).toMatch(/catalog of version files|digest of the records/);
  expect(subject.paths).toEqual(paths);
});

test('a write that fails is final, and the image stays as it was', async () => {
  const subject = await filled();
  const digest = subject.machine.digest();
  vi.spyOn(Appender.prototype, 'write').mockRejectedValueOnce(new Error('the disk fails'));
  for (const text of ['c', 'd']) {
    subject.fill(5, text);
    await expect(subject.write()).rejects.toThrow('the disk fails');
  }
  expect(await subject.reopen()).toBe(digest);
});

test('a merge that finds no space leaves nothing, beside a reader too, and is tried again only after a pause', async () => {
  const subject = await filled();
  const { paths, image } = subject;
  const reader = image.snapshot();
  const { write } = Appender.prototype;
  vi.spyOn(Appender.prototype, 'write').mockImplementationOnce(async function (this: Appender, run) {
    await write.call(this, run);
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  });
  expect(await image.compact()).toBe(false);
  expect(subject.paths).toEqual(paths);
  await reader.close();
  const commits = vi.spyOn(image.level, 'commit');
  for (const text of ['c', 'd']) {
    subject.fill(1, text);
    await subject.write();
  }
  expect(commits).toHaveBeenCalledTimes(2);
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + mergeRetryMs);
  subject.fill(1, 'e');
  await subject.write();
  await vi.waitFor(() => expect(subject.paths).not.toContain(paths[0]), 20_000);
  expect(await subject.reopen()).toBe(subject.machine.digest());
});

test.each([
  [1, 0, false],
  [30, 0, true],
  [30, 1, false],
  [300, 1, true],
])('with %i MiB free and %i readers, a merge begins: %s', async (mebibytes, readers, begins) => {
  const { image } = await filled();
  const reader = readers > 0 ? image.snapshot() : undefined;
  vi.spyOn(space, 'measureSpace').mockResolvedValue({ freeBytes: mebibytes * 2 ** 20, reserveBytes: 0 });
  expect(await image.compact()).toBe(begins);
  await reader?.close();
});

test('a write waits for a descriptor, and passes over the file of another process', async () => {
  const subject = await filled();
  const foreign = join(subject.image.directory, '000003.versions');
  writeFileSync(foreign, 'not ours');
  vi.spyOn(Appender.prototype, 'write').mockRejectedValueOnce(new Error('EMFILE: too many open files'));
  subject.fill(1, 'c');
  await subject.write();
  expect(await subject.reopen()).toBe(subject.machine.digest());
  expect(readFileSync(foreign, 'latin1')).toBe('not ours');
});

test('a process that has lost the directory removes no file, and commits no merge', async () => {
  const subject = await filled();
  const { paths, image } = subject;
  image.owner.guard = () => Promise.reject(new Error('taken over'));
  // Nothing is left of the second file.
  subject.fill(120, 'c', 3);
  subject.compact();
  await subject.write();
  await expect(image.compact()).rejects.toThrow('taken over');
  await image.close();
  expect(subject.paths).toEqual(expect.arrayContaining(paths));
});

test('a closed image makes no file', async () => {
  const subject = await filled();
  const { paths } = subject;
  await subject.image.close();
  subject.fill(1, 'c');
  await expect(subject.write()).rejects.toThrow('the image is closed');
  expect(subject.paths).toEqual(paths);
});
