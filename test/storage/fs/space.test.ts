import { rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { diskReserveBytes } from '../../../src/base/limits.ts';
import { LocalSpace } from '../../../src/core/node/space/local-space.ts';
import { segmentName } from '../../../src/storage/format/wal-segment.ts';
import { computeFreeBytes, measureSpace } from '../../../src/storage/fs/space.ts';
import { fsWalProvider } from '../../../src/storage/wal/fs-wal.ts';
import { realWalSyscalls } from '../../../src/storage/wal/segment-files.ts';
import { scratchDirectory } from '../scratch.ts';
import { boot, freshMember, memberGeneration } from '../test-member.ts';

test('space is low below the reserve, but not at it', () => {
  const shortageAt = (freeBytes) => {
    const space = new LocalSpace();
    space.onReport({ freeBytes, reserveBytes: 100 }, 0, 0);
    return space.shortage;
  };
  expect([shortageAt(99), shortageAt(100)]).toEqual(['disk', undefined]);
});

test('a file system that counts no blocks is not full', { tags: ['linux'] }, async () => {
  expect(await statfs('/proc')).toMatchObject({ blocks: 0, bavail: 0 });
  const space = new LocalSpace();
  space.onReport(await measureSpace('/proc'), 0, 0);
  expect(space.shortage).toBeUndefined();
  expect(Math.min(space.safeCapacityBytes, space.diskCapacityBytes)).toBeGreaterThan(2 ** 40);
});

test('measures a real disk', async () => {
  const directory = await scratchDirectory();
  const space = await measureSpace(directory);
  expect(space.freeBytes).toBeGreaterThan(0);
  expect(space.reserveBytes).toBe(diskReserveBytes);
  await expect(measureSpace(`${directory}/nothing here`)).rejects.toThrow('ENOENT');
});

test('free space is counted in the unit of the file system, not in the size of its requests', () => {
  const fuse = 0x65735546;
  const zfs = 0x2fc12fc1;
  const mebibyte = 1024 * 1024;
  expect(computeFreeBytes({ type: fuse, bavail: 1_000, bsize: mebibyte, frsize: 4096 })).toBe(4_096_000);
  expect(computeFreeBytes({ type: fuse, bavail: 1_000, bsize: mebibyte })).toBe(4_096_000);
  expect(computeFreeBytes({ type: fuse, bavail: 1_000, bsize: 512 })).toBe(512_000);
  // Here a large block is the unit.
  expect(computeFreeBytes({ type: zfs, bavail: 1_000, bsize: 128 * 1024 })).toBe(131_072_000);
});

test('free space is reported as zero as soon as the WAL cannot allocate a segment', async () => {
  const paths = await freshMember();
  // Remove the spare, so that the next start has to create it.
  await rm(join(memberGeneration(paths).log, segmentName(2)), { force: true });
  let notify: () => void = () => undefined;
  const notified = new Promise<void>((resolve) => {
    notify = resolve;
  });
  let full = true;
  const calls: typeof realWalSyscalls = {
    ...realWalSyscalls,
    open: (path, flags, mode, done) => {
      if (!full || !path.endsWith(`${segmentName(2)}.new`)) realWalSyscalls.open(path, flags, mode, done);
      else setImmediate(() => done(Object.assign(new Error('EDQUOT'), { code: 'EDQUOT' }), -1));
    },
  };
  const walProvider = fsWalProvider({ segmentBytes: 64 * 1024, calls, onSpaceLow: () => notify() });
  const { storage } = await boot(paths, { walProvider });
  await notified;
  expect((await measureSpace(paths.root)).freeBytes).toBeGreaterThan(0);
  expect((await storage.space()).freeBytes).toBe(0);
  full = false;
  const endMs = performance.now() + 20_000;
  while ((await storage.space()).freeBytes === 0) {
    expect(performance.now()).toBeLessThan(endMs);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  await storage.close();
});
