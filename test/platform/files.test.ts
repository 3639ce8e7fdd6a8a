import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { scratchDirectory } from '../storage/scratch.ts';
import { simulatePlatform } from './simulate.ts';

const errorWith = (code: string) => Object.assign(new Error(code), { code });

function filesOn(platform: NodeJS.Platform) {
  simulatePlatform(platform);
  return import('../../src/platform/files.ts');
}

test.each(['darwin', 'win32'])('on %s, a log write ends with fsync, and fails if that fails (S1)', async (platform) => {
  simulatePlatform(platform);
  const { SegmentFiles } = await import('../../src/storage/wal/segment-files.ts');
  const calls = [];
  const files = new SegmentFiles('log', {
    write: (fd, ...args) => calls.push(`write ${fd}`) && args.at(-1)(null, 1),
    fsync: (fd, done) => calls.push(`fsync ${fd}`) && done(errorWith('EIO')),
  });
  await expect(promisify(files.writeSynced).call(files, 7, Buffer.alloc(2), 0)).rejects.toThrow('EIO');
  expect(calls).toEqual(['write 7', 'write 7', 'fsync 7']);
});

test.each(['darwin', 'win32'])('on %s, a write to a version file counts only after fsync (S1)', async (platform) => {
  const directory = await scratchDirectory();
  const probe = await open(join(directory, 'probe'), 'w');
  await probe.close();
  const sync = vi.spyOn(Object.getPrototypeOf(probe), 'sync').mockRejectedValue(errorWith('EIO'));
  onTestFinished(() => sync.mockRestore());
  simulatePlatform(platform);
  const { Appender } = await import('../../src/storage/backend/version-files/appender.ts');
  const appender = new Appender({ directory, syncDirectory: async () => {} }, () => 1, Buffer.from('key'));
  await expect(appender.write({ recordBytes: 4, take: () => Buffer.alloc(4) })).rejects.toThrow('EIO');
  await appender.close();
  expect(appender.file.length).toBe(0);
});

test.each([
  ['win32', 'EPERM', true],
  ['win32', 'EIO', false],
  ['linux', 'EPERM', false],
  ['darwin', 'EPERM', false],
])('on %s, %s is tolerated in a directory sync and retried in a rename: %s', async (platform, code, isTolerated) => {
  const { ignoreUnsupportedDirectorySync, retryWhileInUse } = await filesOn(platform);
  const rename = vi.fn(async () => {}).mockRejectedValueOnce(errorWith(code));
  const results = await Promise.allSettled([
    Promise.reject(errorWith(code)).catch(ignoreUnsupportedDirectorySync),
    retryWhileInUse(rename),
  ]);
  expect(results.map(({ status }) => status === 'fulfilled')).toEqual([isTolerated, isTolerated]);
  expect(rename).toHaveBeenCalledTimes(isTolerated ? 2 : 1);
});

test.each([
  ['IO error: 000003.log: There is not enough space on the disk.', true],
  ['IO error: 000003.log: Zugriff verweigert', true],
  ['IO error: MANIFEST-000002: The system cannot find the file specified.', false],
  ['Corruption: checksum mismatch', false],
])('on Windows, "%s" is an error of the environment: %s', async (message, expected) => {
  expect((await filesOn('win32')).isEnvironmentError(message)).toBe(expected);
});
