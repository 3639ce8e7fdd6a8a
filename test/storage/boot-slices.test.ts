/**
 * Every long phase of startup yields to the event loop. The mocked clock spends the budget at every check.
 * @module-tag slow
 */
import { afterEach, expect, test, vi } from 'vitest';
import { StateLoader } from '../../src/core/state/state-loader.ts';
import { KeyIndex } from '../../src/core/store/mvcc/key-index.ts';
import { Scheduler } from '../../src/platform/scheduler.ts';
import { DiskBackend } from '../../src/storage/backend/backend.ts';
import { peekMeta } from '../../src/storage/backend/leveldb/peek-meta.ts';
import { VarintReader } from '../../src/storage/backend/leveldb/varint-reader.ts';
import { copyIfSparse } from '../../src/storage/format/wal-entries.ts';
import { decodeEntries } from '../../src/storage/format/wal-group.ts';
import { put } from '../core/state/support/commands.ts';
import { BackendFixture } from './backend/version-files/fixture.ts';
import { boot, entryAt, freshMember, run } from './test-member.ts';

vi.mock('../../src/storage/format/wal-group.ts', { spy: true });
afterEach(() => void vi.restoreAllMocks());

/** Counts the calls of a spy during `work`: the total, and the maximum in one event loop iteration. */
async function countCalls(spy: { mock: { calls: unknown[] } }, work: () => Promise<unknown>) {
  let nowMs = performance.now();
  vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 2));
  const before = spy.mock.calls.length;
  const calls = { total: 0, maxPerTick: 0 };
  const count = (): void => {
    const total = spy.mock.calls.length - before;
    Object.assign(calls, { total, maxPerTick: Math.max(calls.maxPerTick, total - calls.total) });
    next = setImmediate(count);
  };
  let next = setImmediate(count);
  await work().finally(() => new Promise(setImmediate).then(() => clearImmediate(next)));
  return calls;
}

/** Writes about 3 MB. */
async function createFilledFixture(text: string, isInFiles = true): Promise<BackendFixture> {
  const fixture = await BackendFixture.create(2 ** 22);
  for (let n = 0; n < 10_000; n++) fixture.driver.do(put(`k${n % 5_000}`, text.repeat(250)));
  await fixture.write({ isInFiles });
  return fixture;
}

test.each([
  ['a version file', true, () => vi.spyOn(StateLoader.prototype, 'add')],
  ['the tables', false, () => vi.spyOn(StateLoader.prototype, 'add')],
  ['the index', true, () => vi.spyOn(KeyIndex.prototype, 'restore')],
])('yields while loading %s', async (_, isInFiles, spy) => {
  const fixture = await createFilledFixture('v', isInFiles);
  const { total, maxPerTick } = await countCalls(spy(), async () =>
    expect(await fixture.reopen()).toBe(fixture.machine.digest()),
  );
  expect(maxPerTick).toBeLessThan(total / 5);
});

test('yields while scanning the LevelDB log', async () => {
  const { backend } = await createFilledFixture('v', false);
  const peek = async (): Promise<void> =>
    expect((await peekMeta(backend.directory, new Scheduler()))?.type).toBe('meta');
  const { total, maxPerTick } = await countCalls(vi.spyOn(VarintReader.prototype, 'bytes'), peek);
  expect(maxPerTick).toBeLessThan(total / 5);
});

test('a step copies one large entry of a sparse segment', () => {
  const file = Buffer.alloc(2 ** 22);
  const entries = [2, 3, 4].map((index) => ({ ...entryAt(index), payload: file.subarray(0, 2 ** 18) }));
  const views = (): number => entries.filter(({ payload }) => payload.buffer === file.buffer).length;
  expect([...Array.from(copyIfSparse(entries, 0, file), views), views()]).toEqual([3, 2, 1, 0]);
});

test('yields after each WAL group', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: 40, backendEvery: 10 });
  const { total, maxPerTick } = await countCalls(vi.mocked(decodeEntries), async () =>
    (await boot(paths)).storage.close(),
  );
  expect(total).toBeGreaterThanOrEqual(40);
  expect(maxPerTick).toBe(1);
});

test('two interleaved loads do not share a window', async () => {
  const fixtures = [await createFilledFixture('a'), await createFilledFixture('b')];
  const load = async (each: BackendFixture): Promise<void> => expect(await each.reopen()).toBe(each.machine.digest());
  const scans = await countCalls(vi.spyOn(DiskBackend.prototype, 'scan'), () => Promise.all(fixtures.map(load)));
  expect(scans.total).toBe(0);
});

test('V8 does not count the memory of the segments', async () => {
  await (await boot(await freshMember())).storage.close();
  expect(vi.mocked(decodeEntries).mock.lastCall?.[0].buffer).toBeInstanceOf(SharedArrayBuffer);
});
