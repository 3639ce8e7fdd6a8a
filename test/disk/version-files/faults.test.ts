/** Version files under crashes, damage and a disk that refuses (S1, S2, S4, D3). */
import { appendFileSync, cpSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { openSnapshotFile } from '../../../src/disk/snapshot-file.ts';
import { ImageUnreadable, openSnapshot } from '../../../src/disk/snapshot-read.ts';
import { Appender } from '../../../src/disk/version-files/appender.ts';
import { catalogRange } from '../../../src/disk/version-files/catalog.ts';
import { VersionFileDamage } from '../../../src/disk/version-files/damage.ts';
import { RunReader } from '../../../src/disk/version-files/runs.ts';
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
    expect(() => new RunReader('file', bent).next()).toThrow(VersionFileDamage);
  }
  expect(() => new RunReader('file', Buffer.alloc(4_096)).next()).toThrow(VersionFileDamage);
});

test.each<[string, (path: string) => void, RegExp]>([
  ['has a flipped bit', flip, /000001.versions: the run at byte 0 does not match its checksum/],
  ['is cut off', (path) => truncateSync(path, 4_096), /000001.versions: it has 4096 bytes instead of/],
  ['is missing', (path) => rmSync(path), /000001.versions: it is missing/],
])('a file that %s is named by snapshots, backups and the start; writes go on', async (_, harm, text) => {
  const subject = await filled();
  harm(subject.paths[0] as string);
  await subject.image.compact();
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

test('a merge that finds no space changes nothing, and is done after a later write', async () => {
  const subject = await filled();
  const { paths } = subject;
  const { write } = Appender.prototype;
  vi.spyOn(Appender.prototype, 'write').mockImplementationOnce(async function (this: Appender, run) {
    await write.call(this, run);
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  });
  await subject.image.compact();
  expect(subject.paths).toEqual(paths);
  subject.fill(1, 'c');
  await subject.write();
  await vi.waitFor(() => expect(subject.paths).not.toContain(paths[0]), 20_000);
  expect(await subject.reopen()).toBe(subject.machine.digest());
});
