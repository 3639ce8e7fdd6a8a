/**
 * A second process takes a directory over where locks do not hold, while the first one has a write under way. S1, S6.
 * @module-tag slow
 */
import { mkdir, open, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { newestDataFormat } from '../../src/base/data-format.ts';
import { removeOtherGenerations } from '../../src/disk/data-dir.ts';
import { type DataPaths, memberPaths } from '../../src/disk/data-paths.ts';
import { isThere } from '../../src/disk/durable.ts';
import { fsLogDisk } from '../../src/disk/fs-log-disk.ts';
import type { FsWal } from '../../src/disk/fs-wal.ts';
import { identityText, nextBoot, readIdentity, writeIdentity } from '../../src/disk/identity.ts';
import { snapshotMetaOfRecord } from '../../src/disk/image-meta.ts';
import { ImagesAside } from '../../src/disk/images-aside.ts';
import { KnownBoots } from '../../src/disk/known-boots.ts';
import { lockDataDir } from '../../src/disk/lock.ts';
import { realWalCalls, type WalCalls } from '../../src/disk/segment-files.ts';
import type { SnapshotHead } from '../../src/raft/message.ts';
import type { ImageRecord } from '../../src/store/image.ts';
import { segmentName } from '../../src/store/wal-format.ts';
import { boot, entryAt, freshMember, generationOf, recordsAt, writeLog } from './small-member.ts';
import { suspendedAt } from './suspended.ts';

afterEach(() => vi.restoreAllMocks());

const segmentBytes = 16 * 1024;
const noSpace = Object.assign(new Error('no space'), { code: 'ENOSPC' });

/** A member that has run under this kernel. */
async function stoppedMember(): Promise<DataPaths> {
  const paths = await freshMember();
  const lock = await lockDataDir(paths);
  await (await boot(paths)).disks.close();
  await lock.release();
  return paths;
}

async function segmentsOf(paths: DataPaths): Promise<string[]> {
  const { log } = generationOf(paths);
  return (await readdir(log)).map((name) => join(log, name));
}

async function inodesOf(paths: DataPaths): Promise<number[]> {
  return Promise.all((await segmentsOf(paths)).map(async (path) => (await stat(path)).ino));
}

function ranElsewhere(paths: DataPaths): Promise<void> {
  return writeFile(join(paths.lock, 'kernel'), 'another machine\n');
}

test('what a process on another machine still writes does not reach the log', async () => {
  const paths = await stoppedMember();
  await ranElsewhere(paths);
  const theirs = await Promise.all((await segmentsOf(paths)).map((path) => open(path, 'r+')));
  expect(theirs).toHaveLength(2);
  const { disks } = await boot(paths);
  for (let index = 2; index <= 20; index++) await writeLog(disks, { hardState: undefined, entries: [entryAt(index)] });
  await disks.close();
  for (const file of theirs) {
    await file.write(Buffer.alloc(4096, 'late'), 0, 4096, 4096);
    await file.close();
  }
  const again = await boot(paths);
  await again.disks.close();
  expect(again.entries).toHaveLength(20);
});

test('a start that is refused fences nobody off: he would go on writing, unaware, to files without a name', async () => {
  const paths = await stoppedMember();
  await ranElsewhere(paths);
  const before = await inodesOf(paths);
  await writeFile(memberPaths(paths.member).marks, 'damaged');
  await expect(boot(paths)).rejects.toThrow('MARKS');
  expect(await inodesOf(paths)).toEqual(before);
});

test('who has lost the directory puts no spare in the place of a segment', async () => {
  const paths = await stoppedMember();
  let isFull = true;
  const calls: WalCalls = {
    ...realWalCalls,
    open: (path, flags, mode, done) =>
      isFull && path.endsWith('003.wal.new') ? done(noSpace, -1) : realWalCalls.open(path, flags, mode, done),
  };
  const { disks, identity } = await boot(paths, { logs: fsLogDisk({ segmentBytes, calls }) });
  for (let index = 2; index < 20 && !disks.current.wal.spaceLow; index++) {
    await writeLog(disks, { hardState: undefined, entries: [entryAt(index)] });
    await pause(20);
  }
  expect(disks.current.wal.spaceLow).toBe(true);
  const theirs = join(generationOf(paths).log, segmentName(3));
  await writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
  await writeFile(theirs, 'entries of the new owner');
  isFull = false;
  await expect
    .poll(() => (disks.current.wal as FsWal).failed?.message, { timeout: 10_000 })
    .toContain('another process has taken');
  await disks.close();
  expect(await readFile(theirs, 'latin1')).toBe('entries of the new owner');
});

test('a start under the same kernel copies nothing', async (context) => {
  if (process.platform !== 'linux') context.skip('only Linux names its kernel');
  const paths = await stoppedMember();
  const before = await inodesOf(paths);
  await (await boot(paths)).disks.close();
  expect(await inodesOf(paths)).toEqual(before);
});

test('without space for the copies it starts all the same', async () => {
  const paths = await stoppedMember();
  await ranElsewhere(paths);
  const before = await inodesOf(paths);
  const calls: WalCalls = {
    ...realWalCalls,
    open: (path, flags, mode, done) =>
      /000\d\.wal\.new$/.test(path) ? done(noSpace, -1) : realWalCalls.open(path, flags, mode, done),
  };
  await (await boot(paths, { logs: fsLogDisk({ segmentBytes, calls }) })).disks.close();
  expect(await inodesOf(paths)).toEqual(before);
});

test('a write that was suspended is not reported as done', async () => {
  const paths = await stoppedMember();
  let suspended: (() => Promise<void>) | undefined;
  const calls: WalCalls = {
    ...realWalCalls,
    write: (...given) => void Promise.resolve(suspended?.()).then(() => realWalCalls.write(...given)),
  };
  const { disks, identity } = await boot(paths, { logs: fsLogDisk({ segmentBytes, calls }) });
  suspended = async () => {
    await writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
    vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 5_000);
  };
  await expect(writeLog(disks, { hardState: undefined, entries: [entryAt(2)] })).rejects.toThrow(
    'another process has taken',
  );
  await disks.close();
});

test('a write that misses a file which the new owner has removed says who has the directory', async () => {
  const paths = await stoppedMember();
  let takeOver: (() => Promise<void>) | undefined;
  const calls: WalCalls = {
    ...realWalCalls,
    rename: (from, to, done) =>
      void (takeOver?.().then(() => rm(from)) ?? Promise.resolve()).then(() => realWalCalls.rename(from, to, done)),
  };
  const { disks, identity } = await boot(paths, { logs: fsLogDisk({ segmentBytes, calls }) });
  takeOver = () => writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
  const fill = async (): Promise<void> => {
    for (let index = 2; index < 40; index++) await writeLog(disks, { hardState: undefined, entries: [entryAt(index)] });
  };
  await expect(fill()).rejects.toThrow('another process has taken');
  await disks.close();
});

/** Another process starts, and installs a snapshot. Returns a file of its generation. */
async function installedElsewhere(paths: DataPaths): Promise<string> {
  const path = memberPaths(paths.member).identity;
  await writeIdentity(path, { ...nextBoot(await readIdentity(path)), generation: 2 });
  const { log } = generationOf(paths, 2);
  await mkdir(log, { recursive: true });
  await writeFile(join(log, 'theirs'), 'entries');
  return join(log, 'theirs');
}

test('who has lost the directory while he received a snapshot leaves the next generation alone', async () => {
  const paths = await stoppedMember();
  const { disks } = await boot(paths);
  const records = recordsAt(10);
  const head = {
    from: 8n,
    to: 7n,
    term: 1,
    meta: snapshotMetaOfRecord(records[0] as ImageRecord) as SnapshotHead['meta'],
  };
  await disks.stage.begin(head);
  await disks.stage.chunk(records);
  const theirs = await installedElsewhere(paths);
  await expect(disks.stage.end()).rejects.toThrow('another process has taken');
  await expect(disks.stage.begin(head)).rejects.toThrow('another process has taken');
  await expect(writeLog(disks, { hardState: undefined, entries: [entryAt(2)] })).rejects.toThrow('another process');
  await disks.close();
  expect(await readFile(theirs, 'latin1')).toBe('entries');
});

test('so does a start that is suspended once it has raised its boot', async () => {
  const paths = await stoppedMember();
  let theirs = '';
  const takeOver = async (): Promise<void> => {
    theirs = await installedElsewhere(paths);
  };
  expect(await suspendedAt(0, 'kernel', () => boot(paths), takeOver)).toContain('another process has taken');
  expect(await readFile(theirs, 'latin1')).toBe('entries');
});

test('a start that loses the directory later still leaves the generations and the images kept aside', async () => {
  const paths = await stoppedMember();
  const [kept, theirs] = [`${generationOf(paths).image}.damaged-1`, await installedElsewhere(paths)];
  await mkdir(kept);
  const guard = (): Promise<void> => Promise.reject(new Error('taken'));
  await expect(removeOtherGenerations(paths.member, 1, guard)).rejects.toThrow('taken');
  const aside = await ImagesAside.beside(generationOf(paths).image, 0, () => undefined);
  aside.guard = guard;
  await expect(aside.put(2)).rejects.toThrow('taken');
  aside.writtenUpTo(1);
  await aside.settled();
  expect(await Promise.all([kept, theirs, generationOf(paths).image].map(isThere))).toEqual([true, true, true]);
});

test('a later release that has the directory is another owner too', async () => {
  const paths = await stoppedMember();
  const { disks, identity } = await boot(paths);
  const later = { ...nextBoot(identity), dataFormat: newestDataFormat + 1 };
  await writeIdentity(memberPaths(paths.member).identity, later);
  const written = new Promise((done) => disks.writeLog({ hardState: undefined, entries: [entryAt(2)] }, done, 4));
  expect(String(await written)).toContain('another process has taken');
  await disks.close();
  expect(await readFile(memberPaths(paths.member).identity, 'latin1')).toBe(identityText(later));
});

test('a start knows the boots that an earlier process notes while it loads', async () => {
  const paths = await stoppedMember();
  const theirs = await KnownBoots.open(memberPaths(paths.member).peers);
  const { disks, knownBoots } = await boot(paths, { weigh: () => theirs.note(8n, 5) });
  await disks.close();
  expect(knownBoots.check(8n, 3)).toBe('older');
});
