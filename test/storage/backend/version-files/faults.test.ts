/**
 * Version files under crashes, damage and disk errors (S1, S2, S4, D3).
 */

import { appendFileSync, cpSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { VersionFileError } from '../../../../src/storage/backend/errors.ts';
import { Appender } from '../../../../src/storage/backend/version-files/appender.ts';
import { catalogRange } from '../../../../src/storage/backend/version-files/catalog.ts';
import { wholeFile } from '../../../../src/storage/backend/version-files/file-bytes.ts';
import { RunReader } from '../../../../src/storage/backend/version-files/runs.ts';
import { mergeRetryMs } from '../../../../src/storage/backend/version-files/version-files.ts';
import * as space from '../../../../src/storage/fs/space.ts';
import { openSnapshotFile } from '../../../../src/storage/snapshot/backup.ts';
import { BackendUnreadableError, openSnapshot } from '../../../../src/storage/snapshot/source.ts';
import { put } from '../../../core/state/support/commands.ts';
import { scratchDirectory } from '../../scratch.ts';
import { BackendFixture, dumpRecords, loadDigest } from './fixture.ts';

afterEach(() => vi.restoreAllMocks());

/** Two full files; a third of the first one is swept. */
async function createFilledFixture(): Promise<BackendFixture> {
  const fixture = await BackendFixture.create();
  fixture.fill(120, 'a');
  await fixture.write();
  fixture.fill(120, 'b', 3);
  fixture.compact();
  await fixture.write();
  return fixture;
}

function flip(path: string): void {
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.fill((bytes[2_000] as number) ^ 1, 2_000, 2_001));
}

test('a crash just before or after any batch of LevelDB leaves the old state or the new one', async () => {
  const prng = new Prng(3n, 'crashes');
  const fixture = await BackendFixture.create();
  fixture.fill(1, 'a');
  await fixture.write();
  const { level, directory } = fixture.backend;
  const root = await scratchDirectory();
  const expected: string[] = [];
  let [digest, merges] = [fixture.machine.digest(), 0];
  const crash = (): void => {
    const copy = join(root, String(expected.push(digest) - 1));
    cpSync(directory, copy, { recursive: true, filter: (path) => !path.endsWith('.versions') });
    for (const path of fixture.paths) {
      try {
        writeFileSync(join(copy, basename(path)), readFileSync(path));
      } catch (error) {
        // Another thread removes retired files.
        expect(error).toMatchObject({ code: 'ENOENT' });
      }
    }
  };
  const commit = level.commit.bind(level);
  vi.spyOn(level, 'commit').mockImplementation(async (ops) => {
    crash();
    await commit(ops);
    if ([...ops].some(({ key }) => key[0] === 0)) digest = fixture.machine.digest();
    else merges++;
    crash();
  });
  for (let round = 0; round < 30; round++) {
    fixture.change(prng);
    await fixture.write();
  }
  await fixture.backend.close();
  expect(merges).toBeGreaterThan(2);
  for (const [i, each] of expected.entries()) expect(await loadDigest(join(root, String(i)))).toBe(each);
});

test('data that is not in the catalog is ignored after a crash, and removed only by a write', async () => {
  const fixture = await createFilledFixture();
  const orphan = join(fixture.backend.directory, '000003.versions');
  for (const path of [...fixture.paths, orphan]) appendFileSync(path, Buffer.alloc(5_000, 7));
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
  expect(fixture.paths).toContain(orphan);
  fixture.fill(1, 'c');
  await fixture.write();
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
  expect(fixture.paths).not.toContain(orphan);
});

test('every flipped bit of a run is found before any of its records is read', async () => {
  const fixture = await BackendFixture.create();
  fixture.driver.entry(put('a', '1'), put('b', '2'));
  await fixture.write();
  const file = readFileSync(fixture.paths[0] as string);
  for (let bit = 0; bit < 8 * (file.readUInt32BE(0) + 4); bit++) {
    const corrupted = Buffer.from(file);
    corrupted[bit >> 3] = (file[bit >> 3] as number) ^ (1 << (bit & 7));
    expect(() => new RunReader('file', wholeFile(corrupted)).next()).toThrow(VersionFileError);
  }
  expect(() => new RunReader('file', wholeFile(Buffer.alloc(4_096))).next()).toThrow(VersionFileError);
});

test('startup detects every flipped byte through the digest, and names the file', { tags: ['slow'] }, async () => {
  const fixture = await BackendFixture.create();
  fixture.driver.entry(put('a', '1'), put('b', '2'));
  await fixture.write();
  await fixture.backend.close();
  const path = fixture.paths[0] as string;
  const file = readFileSync(path);
  for (let i = 0; i < file.readUInt32BE(0); i++) {
    writeFileSync(path, Buffer.from(file).fill((file[i] as number) ^ (1 << (i % 8)), i, i + 1));
    expect(await loadDigest(fixture.backend.directory)).toMatch(/000001.versions: the run at byte 0/);
  }
});

function clearChecksum(path: string): void {
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.fill(0, bytes.readUInt32BE(0), bytes.readUInt32BE(0) + 4));
}

test('a damaged checksum over intact records is tolerated by startup, but not by other readers', async () => {
  const fixture = await createFilledFixture();
  const text = /000002.versions: .* does not match its checksum/;
  clearChecksum(fixture.paths[1] as string);
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
  await expect(openSnapshotFile(fixture.backend)).rejects.toThrow(text);
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
});

test('a start checks the checksums of a file with swept versions', async () => {
  const fixture = await createFilledFixture();
  clearChecksum(fixture.paths[0] as string);
  expect(await fixture.reopen()).toMatch(/000001.versions: .* does not match its checksum/);
});

test.each<[string, (path: string) => void, RegExp]>([
  ['has a flipped bit', flip, /000001.versions: the run at byte 0 does not match its checksum/],
  ['is cut off', (path) => truncateSync(path, 4_096), /000001.versions: it has 4096 bytes instead of/],
  ['is missing', (path) => rmSync(path), /000001.versions: it is missing/],
])(
  'a file that %s is reported by merges, snapshots, backups and startup, while writes continue',
  async (_, inject, text) => {
    const fixture = await createFilledFixture();
    inject(fixture.paths[0] as string);
    const onDamage = vi.spyOn(fixture.backend.owner, 'onDamage');
    expect(await fixture.backend.compact()).toBe(false);
    expect(onDamage.mock.calls).toEqual([[expect.stringMatching(text)]]);
    fixture.fill(1, 'c');
    await fixture.write();
    const source = await openSnapshot(fixture.backend);
    await expect(dumpRecords(source.chunks)).rejects.toThrow(text);
    expect(source.damage).toBeInstanceOf(BackendUnreadableError);
    await source.close();
    await expect(openSnapshotFile(fixture.backend)).rejects.toBeInstanceOf(BackendUnreadableError);
    expect(await fixture.reopen()).toMatch(text);
  },
);

test.each([0, 1, 2])('a backend without record %i of its catalog is lost, and keeps its files', async (i) => {
  const fixture = await createFilledFixture();
  const { paths, backend } = fixture;
  const [key = ''] = ((await dumpRecords(backend.level.range(catalogRange.from, catalogRange.to)))[i] as string).split(
    ' ',
  );
  await backend.level.commit([{ key: Buffer.from(key, 'hex'), value: undefined }]);
  expect(await fixture.reopen()).toMatch(/catalog of version files|digest of the records/);
  expect(fixture.paths).toEqual(paths);
});

test('a write that fails is final, and the backend stays as it was', async () => {
  const fixture = await createFilledFixture();
  const digest = fixture.machine.digest();
  vi.spyOn(Appender.prototype, 'write').mockRejectedValueOnce(new Error('the disk fails'));
  for (const text of ['c', 'd']) {
    fixture.fill(5, text);
    await expect(fixture.write()).rejects.toThrow('the disk fails');
  }
  expect(await fixture.reopen()).toBe(digest);
});

test('a merge that runs out of space cleans up, even with a reader, and is retried after a delay', async () => {
  const fixture = await createFilledFixture();
  const { paths, backend } = fixture;
  const reader = backend.snapshot();
  const { write } = Appender.prototype;
  vi.spyOn(Appender.prototype, 'write').mockImplementationOnce(async function (this: Appender, run) {
    await write.call(this, run);
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  });
  expect(await backend.compact()).toBe(false);
  expect(fixture.paths).toEqual(paths);
  await reader.close();
  const commits = vi.spyOn(backend.level, 'commit');
  for (const text of ['c', 'd']) {
    fixture.fill(1, text);
    await fixture.write();
  }
  expect(commits).toHaveBeenCalledTimes(2);
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + mergeRetryMs);
  fixture.fill(1, 'e');
  await fixture.write();
  await vi.waitFor(() => expect(fixture.paths).not.toContain(paths[0]), 20_000);
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
});

test.each([
  [1, 0, false],
  [30, 0, true],
  [30, 1, false],
  [300, 1, true],
])('with %i MiB free and %i readers, a merge begins: %s', async (mebibytes, readers, begins) => {
  const { backend } = await createFilledFixture();
  const reader = readers > 0 ? backend.snapshot() : undefined;
  vi.spyOn(space, 'measureSpace').mockResolvedValue({ freeBytes: mebibytes * 2 ** 20, reserveBytes: 0 });
  expect(await backend.compact()).toBe(begins);
  await reader?.close();
});

test('a write waits for a descriptor, and skips a file created by another process', async () => {
  const fixture = await createFilledFixture();
  const foreign = join(fixture.backend.directory, '000003.versions');
  writeFileSync(foreign, 'not ours');
  vi.spyOn(Appender.prototype, 'write').mockRejectedValueOnce(new Error('EMFILE: too many open files'));
  fixture.fill(1, 'c');
  await fixture.write();
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
  expect(readFileSync(foreign, 'latin1')).toBe('not ours');
});

test('a process that has lost the directory removes no file, and commits no merge', async () => {
  const fixture = await createFilledFixture();
  const { paths, backend } = fixture;
  backend.owner.assertOwned = () => Promise.reject(new Error('taken over'));
  // Nothing is left of the second file.
  fixture.fill(120, 'c', 3);
  fixture.compact();
  await fixture.write();
  await expect(backend.compact()).rejects.toThrow('taken over');
  await backend.close();
  expect(fixture.paths).toEqual(expect.arrayContaining(paths));
});

test('a closed backend creates no file', async () => {
  const fixture = await createFilledFixture();
  const { paths } = fixture;
  await fixture.backend.close();
  fixture.fill(1, 'c');
  await expect(fixture.write()).rejects.toThrow('the backend is closed');
  expect(fixture.paths).toEqual(paths);
});
