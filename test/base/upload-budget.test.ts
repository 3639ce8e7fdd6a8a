/**
 * Tests the order of reservations and evictions (V6). `test/transport/http2/uploads.test.ts` combines the budget with
 * flow control.
 */
import { expect, test } from 'vitest';
import { Upload, type UploadAccount, UploadBudget } from '../../src/base/upload-budget.ts';

const mb = 1_000_000;

function createBudget() {
  const budget = new UploadBudget({ perConnectionBytesMax: 2 * mb, reservedBytesMax: 4 * mb, unreservedBytesMax: mb });
  const events: string[] = [];
  const start = (account: UploadAccount, name: string, sizeBytes = mb, bufferedBytes = 100): Upload => {
    const upload = new Upload(account, {
      onReserved: () => events.push(`${name} continues`),
      onEvicted: () => events.push(`${name} fails`),
    });
    upload.update(bufferedBytes, sizeBytes);
    return upload;
  };
  return { budget, events, start };
}

test('connections take turns, and a small message never waits', () => {
  const { budget, events, start } = createBudget();
  const running = [1, 2, 3, 4].map(() => start(budget.account(), 'running'));
  const [heavy, light] = [budget.account(), budget.account()];
  for (const name of ['heavy 1', 'heavy 2', 'heavy 3']) start(heavy, name);
  start(light, 'light');
  expect(start(heavy, 'small', 16_000).isWaiting).toBe(false);
  for (const upload of running) upload.release();
  expect(events).toEqual(['heavy 1 continues', 'light continues', 'heavy 2 continues']);
});

test('a message above all limits proceeds, and leaves room for other connections', () => {
  const { budget, start } = createBudget();
  expect([start(budget.account(), 'huge', 64 * mb).isWaiting, start(budget.account(), 'other').isWaiting]).toEqual([
    false,
    false,
  ]);
});

test.each([
  ['keeps', 100_000, []],
  ['loses', 10, ['next continues']],
])('a connection %s its reservations at %i bytes per tick', (_, bytesPerTick, expected) => {
  const { budget, events, start } = createBudget();
  const account = budget.account();
  const slow = start(account, 'slow', 2 * mb);
  start(account, 'next');
  for (let ticks = 0; ticks < 3; ticks++) {
    slow.update(slow.bufferedBytes + bytesPerTick, 2 * mb);
    budget.tick();
  }
  expect(events.slice(0, 1)).toEqual(expected);
});

test('a queued request keeps its reservation after its call ends, and through ticks', () => {
  const { budget, events, start } = createBudget();
  const account = budget.account();
  const throttles: boolean[] = [];
  account.enableThrottle({ setThrottled: (isThrottled) => throttles.push(isThrottled), probe() {} });
  const queued = start(account, 'queued', 2 * mb);
  start(account, 'next');
  queued.complete();
  queued.keepWhileQueued();
  queued.release();
  for (let ticks = 0; ticks < 3; ticks++) budget.tick();
  expect([events, throttles]).toEqual([[], [true]]);
  queued.releaseFromQueue();
  budget.tick();
  expect([events, throttles]).toEqual([['next continues'], [true, false]]);
});

test('an upload that is still arriving is unaffected when an earlier request of its stream leaves the queue', () => {
  const { budget, events, start } = createBudget();
  const account = budget.account();
  const first = start(account, 'first', 2 * mb);
  start(account, 'waiting').releaseFromQueue();
  first.release();
  expect(events).toEqual(['waiting continues']);
});

test('the upload that has been silent the longest is evicted, never one with a reservation', () => {
  const { budget, events, start } = createBudget();
  const account = budget.account();
  start(account, 'reserved', 2 * mb, 1.5 * mb);
  const first = start(account, 'first', mb, 400_000);
  start(account, 'second', mb, 400_000);
  first.update(500_000, mb);
  start(account, 'third', mb, 400_000);
  expect(events).toEqual(['second fails']);
});
