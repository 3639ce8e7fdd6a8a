/**
 * Files that the page cache lacks are read past it. A start would hide a fault here, as it then reads the image another way.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, statSync, truncateSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, type TestContext, test, vi } from 'vitest';
import { DiskImage } from '../../../src/disk/disk-image.ts';
import { areMostlyUncached, DirectReader, type FileStart } from '../../../src/disk/version-files/direct-reader.ts';
import { FileWindow } from '../../../src/disk/version-files/file-bytes.ts';
import { put } from '../../state/commands.ts';
import { Subject } from './subject.ts';

vi.mock('node:worker_threads', async (real) => ({ ...(await real<object>()), isMainThread: false }));

const dd = (path: string, ...words: string[]) => spawnSync('dd', [`if=${path}`, 'of=/dev/null', ...words]);

function evict(files: readonly FileStart[]): void {
  for (const { path } of files) dd(path, 'iflag=nocache', 'count=0');
}

/** An image of five files with some swept versions. */
async function written(skip: TestContext['skip']): Promise<{ subject: Subject; files: FileStart[] }> {
  skip(!existsSync('/proc/thread-self/io'), 'this system does not tell what a thread reads from a disk');
  const subject = await Subject.create(2 ** 16);
  for (let round = 0; round < 5; round++) {
    for (let n = 0; n < 100 + 10 * round; n++)
      subject.feeder.do(put(n % 50 === 0 ? 'hot' : `${round}.${n}`, `${round}`.repeat(2_000)));
    await subject.write();
  }
  subject.compact();
  await subject.write();
  const files = subject.paths.map((path) => ({ path, length: statSync(path).size }));
  expect(files).toHaveLength(5);
  evict(files);
  const before = process.resourceUsage().fsRead;
  for (const { path } of files) readFileSync(path);
  skip(process.resourceUsage().fsRead === before, 'the scratch folder is on no disk, or dd cannot empty its cache');
  skip(
    files.some(({ path }) => dd(path, 'iflag=direct', 'bs=4096').status !== 0),
    'it allows no direct reads',
  );
  return { subject, files };
}

test('a thread that helps reads past the cache only what is not in it, and has the same state', async ({ skip }) => {
  const { subject, files } = await written(skip);
  const [scan, overBytes] = [vi.spyOn(DiskImage.prototype, 'scan'), vi.spyOn(FileWindow.prototype, 'overBytes')];
  onTestFinished(() => void vi.restoreAllMocks());
  expect(await subject.reopen()).toBe(subject.machine.digest());
  expect(overBytes).not.toHaveBeenCalled();
  evict(files);
  expect(await subject.reopen()).toBe(subject.machine.digest());
  expect(overBytes).toHaveBeenCalledTimes(files.length);
  expect(scan).not.toHaveBeenCalled();
});

test('a file stays whole while the next is read; a short or missing one is left to the caller', async ({ skip }) => {
  const { files } = await written(skip);
  const [, , short, missing] = files as [FileStart, FileStart, FileStart, FileStart];
  truncateSync(short.path, short.length - 1);
  rmSync(missing.path);
  const reader = new DirectReader(files);
  const areWhole = [];
  for (const { path } of files) {
    const bytes = await reader.next();
    await pause(20);
    areWhole.push(bytes?.equals(readFileSync(path)));
  }
  await reader.close();
  expect(areWhole).toEqual([true, true, undefined, undefined, true]);
  expect(areMostlyUncached([missing])).toBe(false);
});
