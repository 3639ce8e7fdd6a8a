/**
 * A second process takes over a directory whose lock is unreliable, while the first has a write in flight. S1, S6.
 * @module-tag slow
 */
import { mkdir, open, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { newestDataFormat } from '../../src/base/data-format.ts';
import type { SnapshotHeader } from '../../src/core/raft/message.ts';
import type { BackendRecord } from '../../src/core/store/backend.ts';
import { BackendQuarantine } from '../../src/storage/backend/quarantine.ts';
import { formatIdentity, nextBoot, readIdentity, writeIdentity } from '../../src/storage/datadir/identity.ts';
import { KnownBoots } from '../../src/storage/datadir/known-boots.ts';
import { lockDataDir } from '../../src/storage/datadir/lock.ts';
import { removeOtherGenerations } from '../../src/storage/datadir/member.ts';
import { type DataPaths, memberPaths } from '../../src/storage/datadir/paths.ts';
import { segmentName } from '../../src/storage/format/wal-segment.ts';
import { pathExists } from '../../src/storage/fs/durable.ts';
import { decodeSnapshotMeta } from '../../src/storage/snapshot/meta.ts';
import { type FsWal, fsWalProvider } from '../../src/storage/wal/fs-wal.ts';
import { realWalSyscalls, type WalSyscalls } from '../../src/storage/wal/segment-files.ts';
import { suspendAt } from './suspend.ts';
import { boot, entryAt, freshMember, memberGeneration, recordsAt, writeLog } from './test-member.ts';

afterEach(() => vi.restoreAllMocks());

const segmentBytes = 16 * 1024;
const noSpace = Object.assign(new Error('no space'), { code: 'ENOSPC' });

/** A member that has run under this kernel. */
async function stoppedMember(): Promise<DataPaths> {
  const paths = await freshMember();
  const lock = await lockDataDir(paths);
  await (await boot(paths)).storage.close();
  await lock.release();
  return paths;
}

async function segmentPaths(paths: DataPaths): Promise<string[]> {
  const { log } = memberGeneration(paths);
  return (await readdir(log)).map((name) => join(log, name));
}

async function segmentInodes(paths: DataPaths): Promise<number[]> {
  return Promise.all((await segmentPaths(paths)).map(async (path) => (await stat(path)).ino));
}

function simulateOtherHost(paths: DataPaths): Promise<void> {
  return writeFile(join(paths.lock, 'kernel'), 'another machine\n');
}

test('late writes by a process on another host do not reach the WAL', async () => {
  const paths = await stoppedMember();
  await simulateOtherHost(paths);
  const theirs = await Promise.all((await segmentPaths(paths)).map((path) => open(path, 'r+')));
  expect(theirs).toHaveLength(2);
  const { storage } = await boot(paths);
  for (let index = 2; index <= 20; index++) {
    await writeLog(storage, { hardState: undefined, entries: [entryAt(index)] });
  }
  await storage.close();
  for (const file of theirs) {
    await file.write(Buffer.alloc(4096, 'late'), 0, 4096, 4096);
    await file.close();
  }
  const again = await boot(paths);
  await again.storage.close();
  expect(again.entries).toHaveLength(20);
});

test('a failed start does not fence off the previous process, whose writes would be lost silently', async () => {
  const paths = await stoppedMember();
  await simulateOtherHost(paths);
  const before = await segmentInodes(paths);
  await writeFile(memberPaths(paths.member).secrets, 'damaged');
  await expect(boot(paths)).rejects.toThrow('MARKS');
  expect(await segmentInodes(paths)).toEqual(before);
});

test('a process that lost the directory does not overwrite a segment with its spare', async () => {
  const paths = await stoppedMember();
  let isFull = true;
  const calls: WalSyscalls = {
    ...realWalSyscalls,
    open: (path, flags, mode, done) =>
      isFull && path.endsWith('003.wal.new') ? done(noSpace, -1) : realWalSyscalls.open(path, flags, mode, done),
  };
  const { storage, identity } = await boot(paths, { walProvider: fsWalProvider({ segmentBytes, calls }) });
  for (let index = 2; index < 20 && !storage.current.wal.spaceLow; index++) {
    await writeLog(storage, { hardState: undefined, entries: [entryAt(index)] });
    await pause(20);
  }
  expect(storage.current.wal.spaceLow).toBe(true);
  const theirs = join(memberGeneration(paths).log, segmentName(3));
  await writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
  await writeFile(theirs, 'entries of the new owner');
  isFull = false;
  await expect
    .poll(() => (storage.current.wal as FsWal).failure?.message, { timeout: 10_000 })
    .toContain('another process has taken');
  await storage.close();
  expect(await readFile(theirs, 'latin1')).toBe('entries of the new owner');
});

test('a start under the same kernel copies nothing', async (context) => {
  if (process.platform !== 'linux') context.skip('only Linux names its kernel');
  const paths = await stoppedMember();
  const before = await segmentInodes(paths);
  await (await boot(paths)).storage.close();
  expect(await segmentInodes(paths)).toEqual(before);
});

test('a member starts even without space for fencing', async () => {
  const paths = await stoppedMember();
  await simulateOtherHost(paths);
  const before = await segmentInodes(paths);
  const calls: WalSyscalls = {
    ...realWalSyscalls,
    open: (path, flags, mode, done) =>
      /000\d\.wal\.new$/.test(path) ? done(noSpace, -1) : realWalSyscalls.open(path, flags, mode, done),
  };
  await (await boot(paths, { walProvider: fsWalProvider({ segmentBytes, calls }) })).storage.close();
  expect(await segmentInodes(paths)).toEqual(before);
});

test('a write that was suspended is not reported as done', async () => {
  const paths = await stoppedMember();
  let suspended: (() => Promise<void>) | undefined;
  const calls: WalSyscalls = {
    ...realWalSyscalls,
    write: (...args) => void Promise.resolve(suspended?.()).then(() => realWalSyscalls.write(...args)),
  };
  const { storage, identity } = await boot(paths, { walProvider: fsWalProvider({ segmentBytes, calls }) });
  suspended = async () => {
    await writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
    vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 5_000);
  };
  await expect(writeLog(storage, { hardState: undefined, entries: [entryAt(2)] })).rejects.toThrow(
    'another process has taken',
  );
  await storage.close();
});

test('a write that fails on a file removed by the new owner reports the takeover', async () => {
  const paths = await stoppedMember();
  let takeOver: (() => Promise<void>) | undefined;
  const calls: WalSyscalls = {
    ...realWalSyscalls,
    rename: (from, to, done) =>
      void (takeOver?.().then(() => rm(from)) ?? Promise.resolve()).then(() => realWalSyscalls.rename(from, to, done)),
  };
  const { storage, identity } = await boot(paths, { walProvider: fsWalProvider({ segmentBytes, calls }) });
  takeOver = () => writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
  const fill = async (): Promise<void> => {
    for (let index = 2; index < 40; index++) {
      await writeLog(storage, { hardState: undefined, entries: [entryAt(index)] });
    }
  };
  await expect(fill()).rejects.toThrow('another process has taken');
  await storage.close();
});

/** Another process starts, and installs a snapshot. Returns a file of its generation. */
async function simulateTakeoverAndInstall(paths: DataPaths): Promise<string> {
  const path = memberPaths(paths.member).identity;
  await writeIdentity(path, { ...nextBoot(await readIdentity(path)), generation: 2 });
  const { log } = memberGeneration(paths, 2);
  await mkdir(log, { recursive: true });
  await writeFile(join(log, 'theirs'), 'entries');
  return join(log, 'theirs');
}

test('a process that loses the directory while receiving a snapshot leaves the next generation intact', async () => {
  const paths = await stoppedMember();
  const { storage } = await boot(paths);
  const records = recordsAt(10);
  const header = {
    from: 8n,
    to: 7n,
    term: 1,
    meta: decodeSnapshotMeta(records[0] as BackendRecord) as SnapshotHeader['meta'],
  };
  await storage.stage.begin(header);
  await storage.stage.chunk(records);
  const theirs = await simulateTakeoverAndInstall(paths);
  await expect(storage.stage.end()).rejects.toThrow('another process has taken');
  await expect(storage.stage.begin(header)).rejects.toThrow('another process has taken');
  await expect(writeLog(storage, { hardState: undefined, entries: [entryAt(2)] })).rejects.toThrow('another process');
  await storage.close();
  expect(await readFile(theirs, 'latin1')).toBe('entries');
});

test('a start that is suspended after recording its boot leaves the next generation intact', async () => {
  const paths = await stoppedMember();
  let theirs = '';
  const takeOver = async (): Promise<void> => {
    theirs = await simulateTakeoverAndInstall(paths);
  };
  expect(await suspendAt(0, 'kernel', () => boot(paths), takeOver)).toContain('another process has taken');
  expect(await readFile(theirs, 'latin1')).toBe('entries');
});

test('a start that loses the directory later removes no generation or quarantined backend', async () => {
  const paths = await stoppedMember();
  const [quarantined, theirs] = [
    `${memberGeneration(paths).backend}.damaged-1`,
    await simulateTakeoverAndInstall(paths),
  ];
  await mkdir(quarantined);
  const assertOwned = (): Promise<void> => Promise.reject(new Error('taken'));
  await expect(removeOtherGenerations(paths.member, 1, assertOwned)).rejects.toThrow('taken');
  const quarantine = await BackendQuarantine.open(memberGeneration(paths).backend, 0, () => undefined);
  quarantine.assertOwned = assertOwned;
  await expect(quarantine.add(2)).rejects.toThrow('taken');
  quarantine.onBackendWritten(1);
  await quarantine.settled();
  expect(await Promise.all([quarantined, theirs, memberGeneration(paths).backend].map(pathExists))).toEqual([
    true,
    true,
    true,
  ]);
});

test('an IDENTITY written by a newer release counts as a takeover', async () => {
  const paths = await stoppedMember();
  const { storage, identity } = await boot(paths);
  const later = { ...nextBoot(identity), dataFormat: newestDataFormat + 1 };
  await writeIdentity(memberPaths(paths.member).identity, later);
  const written = new Promise((done) =>
    storage.writeLog({ hardState: undefined, entries: [entryAt(2)] }, done, newestDataFormat),
  );
  expect(String(await written)).toContain('another process has taken');
  await storage.close();
  expect(await readFile(memberPaths(paths.member).identity, 'latin1')).toBe(formatIdentity(later));
});

test('a start sees the peer boots that a previous process records while it loads', async () => {
  const paths = await stoppedMember();
  const theirs = await KnownBoots.open(memberPaths(paths.member).peers);
  const { storage, knownBoots } = await boot(paths, { checkMemory: () => theirs.record(8n, 5) });
  await storage.close();
  expect(knownBoots.check(8n, 3)).toBe('older');
});
