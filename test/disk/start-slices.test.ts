/**
 * Each long part of a start gives way to the event loop. The clock here ends a slice at every look.
 * @module-tag slow
 */
import { afterEach, expect, test, vi } from 'vitest';
import { DiskImage } from '../../src/disk/disk-image.ts';
import { VarintReader } from '../../src/disk/level-files/varint-reader.ts';
import { lookAtMeta } from '../../src/disk/meta-look.ts';
import { KeyIndex } from '../../src/state/key-index.ts';
import { MachineLoader } from '../../src/state/machine-loader.ts';
import { decodeEntries } from '../../src/store/wal-group.ts';
import { copyingIfSparse } from '../../src/store/wal-payloads.ts';
import { put } from '../state/commands.ts';
import { boot, entryAt, freshMember, run } from './small-member.ts';
import { Subject } from './version-files/subject.ts';

vi.mock('../../src/store/wal-group.ts', { spy: true });
afterEach(() => void vi.restoreAllMocks());

/** The calls of a spy during some work: all, and the most in one turn. */
async function callsOf(spy: { mock: { calls: unknown[] } }, work: () => Promise<unknown>) {
  let nowMs = performance.now();
  vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 2));
  const before = spy.mock.calls.length;
  const calls = { all: 0, most: 0 };
  const count = (): void => {
    const all = spy.mock.calls.length - before;
    Object.assign(calls, { all, most: Math.max(calls.most, all - calls.all) });
    next = setImmediate(count);
  };
  let next = setImmediate(count);
  await work().finally(() => new Promise(setImmediate).then(() => clearImmediate(next)));
  return calls;
}

/** About 3 MB. */
async function written(text: string, isInFiles = true): Promise<Subject> {
  const subject = await Subject.create(2 ** 22);
  subject.image.mayUseFiles = isInFiles;
  for (let n = 0; n < 10_000; n++) subject.feeder.do(put(`k${n % 5_000}`, text.repeat(250)));
  await subject.write();
  return subject;
}

test.each([
  ['a version file', true, () => vi.spyOn(MachineLoader.prototype, 'add')],
  ['the tables', false, () => vi.spyOn(MachineLoader.prototype, 'add')],
  ['the index', true, () => vi.spyOn(KeyIndex.prototype, 'restore')],
])('no turn has much of %s', async (_, isInFiles, spy) => {
  const subject = await written('v', isInFiles);
  const { all, most } = await callsOf(spy(), async () => expect(await subject.reopen()).toBe(subject.machine.digest()));
  expect(most).toBeLessThan(all / 5);
});

test('no turn has much of the log that LevelDB has left', async () => {
  const { image } = await written('v', false);
  const look = async (): Promise<void> => expect((await lookAtMeta(image.directory))?.type).toBe('meta');
  const { all, most } = await callsOf(vi.spyOn(VarintReader.prototype, 'bytes'), look);
  expect(most).toBeLessThan(all / 5);
});

test('a step copies one large entry of a sparse segment', () => {
  const file = Buffer.alloc(2 ** 22);
  const entries = [2, 3, 4].map((index) => ({ ...entryAt(index), payload: file.subarray(0, 2 ** 18) }));
  const views = (): number => entries.filter(({ payload }) => payload.buffer === file.buffer).length;
  expect([...Array.from(copyingIfSparse(entries, 0, file), views), views()]).toEqual([3, 2, 1, 0]);
});

test('a turn has one group of the log', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: 40, imageEvery: 10 });
  const { all, most } = await callsOf(vi.mocked(decodeEntries), async () => (await boot(paths)).disks.close());
  expect(all).toBeGreaterThanOrEqual(40);
  expect(most).toBe(1);
});

test('two loads that take turns do not share a window', async () => {
  const subjects = [await written('a'), await written('b')];
  const load = async (each: Subject): Promise<void> => expect(await each.reopen()).toBe(each.machine.digest());
  const scans = await callsOf(vi.spyOn(DiskImage.prototype, 'scan'), () => Promise.all(subjects.map(load)));
  expect(scans.all).toBe(0);
});

test('V8 does not count the memory of the segments', async () => {
  await (await boot(await freshMember())).disks.close();
  expect(vi.mocked(decodeEntries).mock.lastCall?.[0].buffer).toBeInstanceOf(SharedArrayBuffer);
});
