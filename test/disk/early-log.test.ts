/**
 * A start opens its log beside the index of its image, and judges both as if it had waited.
 * @module-tag slow
 */
import { cp, mkdir, rm } from 'node:fs/promises';
import { afterEach, expect, test, vi } from 'vitest';
import type { DataPaths } from '../../src/disk/data-paths.ts';
import type { LogDisk } from '../../src/disk/log-disk.ts';
import { KeyLoader } from '../../src/state/key-loader.ts';
import { boot, freshMember, generationOf, logs, machineAt, run, stateAfterBoot } from './small-member.ts';

afterEach(() => void vi.restoreAllMocks());

/** Each opening has one notice. */
function noting(events: string[]): LogDisk {
  return {
    ...logs,
    async open(directory, identity, atLeast, fences) {
      events.push(`open ${atLeast}`);
      const log = await logs.open(directory, identity, atLeast, fences);
      const close = log.wal.close.bind(log.wal);
      log.wal.close = () => close().then(() => void events.push('closed'));
      return { ...log, notices: [`notice ${atLeast}`] };
    },
  };
}

/** The image ends at 20. The log does too, or is a copy that ends at 10. */
async function member(isLogOlder = false): Promise<DataPaths> {
  const paths = await freshMember();
  const { log } = generationOf(paths);
  // Where a start notes its machine. Without that note the next one opens the log again, to fence it.
  await mkdir(paths.lock);
  await run(paths, { upTo: 10, imageEvery: 10 });
  await cp(log, `${paths.root}/copy`, { recursive: true });
  await run(paths, { upTo: 20, imageEvery: 10 });
  if (isLogOlder) await rm(log, { recursive: true }).then(() => cp(`${paths.root}/copy`, log, { recursive: true }));
  return paths;
}

function beforeIndex(fits: () => boolean): void {
  const { loading } = KeyLoader.prototype;
  vi.spyOn(KeyLoader.prototype, 'loading').mockImplementation(function* (this: KeyLoader, ...given) {
    return fits() && (yield* loading.apply(this, given));
  });
}

test('the log is opened once, before the index is made', async () => {
  const [paths, events] = [await member(), [] as string[]];
  beforeIndex(() => events.push('index') > 0);
  expect((await stateAfterBoot(await boot(paths, { logs: noting(events) }))).digest).toBe(machineAt(20).digest());
  expect(events).toEqual(['open 20', 'index', 'closed']);
});

test('an image that is lost after all is rebuilt, and no notice is lost', async () => {
  const [paths, events] = [await member(), [] as string[]];
  beforeIndex(() => false);
  const booted = await boot(paths, { logs: noting(events), notice: (line) => events.push(line) });
  expect(events.slice(0, 5)).toEqual(['open 20', 'closed', 'open 0', 'notice 20', 'notice 0']);
  expect((await stateAfterBoot(booted)).digest).toBe(machineAt(20).digest());
});

test('only a good image proves that the log is too short', async () => {
  const paths = await member(true);
  await expect(boot(paths)).rejects.toThrow('the log ends at index 10, yet it once reached 20');
  beforeIndex(() => false);
  expect((await stateAfterBoot(await boot(paths))).index).toBe(10);
});

test('a start that fails in the index closes the log', async () => {
  const [paths, events] = [await member(), [] as string[]];
  beforeIndex(() => {
    throw new RangeError('no memory');
  });
  await expect(boot(paths, { logs: noting(events) })).rejects.toThrow('no memory');
  expect(events).toEqual(['open 20', 'closed']);
});
