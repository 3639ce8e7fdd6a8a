import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fileSystemError } from '../../../src/storage/datadir/error.ts';
import { lockDataDir } from '../../../src/storage/datadir/lock.ts';
import { type DataPaths, dataPaths } from '../../../src/storage/datadir/paths.ts';
import { scratchDirectory } from '../scratch.ts';

/** Starts another process that takes the lock; resolves with its first line. */
async function lockInChild(paths: DataPaths): Promise<{ child: ChildProcess; line: string }> {
  const script = join(import.meta.dirname, 'lock-process.ts');
  const child = spawn(process.execPath, [script, paths.root], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [bytes] = (await once(child.stdout, 'data')) as [Buffer];
  return { child, line: bytes.toString().trim() };
}

test('a second lock fails with the directory, process, host and remedy, until the first is released', {
  tags: ['posix'],
}, async () => {
  const paths = dataPaths(join(await scratchDirectory(), 'not', 'there', 'yet'));
  const lock = await lockDataDir(paths);
  expect((await stat(paths.root)).mode & 0o777).toBe(0o700);
  const message = `${paths.root}: in use by process ${process.pid} on ${hostname()}; stop it, or use another --data-dir`;
  await expect(lockDataDir(paths)).rejects.toMatchObject({ kind: 'locked', message });
  expect((await lockInChild(paths)).line).toBe(`locked ${message}`);
  await lock.release();
  await (await lockDataDir(paths)).release();
});

test('the lock of a killed process is free immediately', async () => {
  const paths = dataPaths(await scratchDirectory());
  const { child, line } = await lockInChild(paths);
  expect(line).toBe('locked');
  await expect(lockDataDir(paths)).rejects.toThrow(`in use by process ${child.pid} on ${hostname()}; stop it`);
  // A holder file without a host name.
  await writeFile(join(paths.lock, 'holder'), `${child.pid}\n`);
  await expect(lockDataDir(paths)).rejects.toThrow(`in use by process ${child.pid}; stop it`);
  child.kill('SIGKILL');
  await once(child, 'exit');
  await (await lockDataDir(paths)).release();
});

test('a damaged lock database is reset', async () => {
  const damages = [
    async (path: string) => rm(join(path, 'CURRENT')),
    async (path: string) => writeFile(join(path, 'CURRENT'), 'nonsense'),
    async (path: string) => {
      for (const name of await readdir(path)) if (name.startsWith('MANIFEST')) await writeFile(join(path, name), '');
    },
    async (path: string) => rm(path, { recursive: true }),
  ];
  for (const damage of damages) {
    const paths = dataPaths(await scratchDirectory());
    await (await lockDataDir(paths)).release();
    await damage(paths.lock);
    const lock = await lockDataDir(paths);
    await expect(lockDataDir(paths)).rejects.toMatchObject({ kind: 'locked' });
    await lock.release();
  }
});

test('a full disk is reported with its remedy', () => {
  const full = Object.assign(new Error('not open'), { code: 'LEVEL_DATABASE_NOT_OPEN' });
  const action = 'lock the data directory: IO error: /d/LOCK/MANIFEST-000004: No space left on device';
  expect(fileSystemError('/d/LOCK', action, full).message).toMatch(/; free some space on its disk$/);
});

test('an unusable data directory is reported with its path', { tags: ['posix'] }, async () => {
  const file = join(await scratchDirectory(), 'file');
  await writeFile(file, '');
  const rejected = lockDataDir(dataPaths(file));
  await expect(rejected).rejects.toMatchObject({ kind: 'fileSystem' });
  await expect(rejected).rejects.toThrow(/^\S+file: cannot use the data directory \(ENOTDIR|EEXIST\)/);
});
