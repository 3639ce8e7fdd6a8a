/** Tests that large responses pause for small requests, but keep half of the time. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ReadScheduler } from '../../../src/transport/rpc/read-scheduler.ts';
import { RequestPriority } from '../../../src/transport/rpc/request-priority.ts';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'performance'] });
  vi.advanceTimersByTime(1_000);
});
afterEach(() => void vi.useRealTimers());

/** Returns how many milliseconds of one second a large response is paused. */
function pausedMs(waitAt: (ms: number) => boolean): number {
  const priority = new RequestPriority();
  let ms = 0;
  priority.hasPendingRequests = () => waitAt(ms);
  let paused = 0;
  while (ms < 1_000) {
    if (priority.pause() !== undefined) paused++;
    ms++;
    vi.advanceTimersByTime(1);
    // A pause ends once, however many turns follow.
    for (const _ of [1, 2]) priority.afterTurn();
    vi.advanceTimersByTime(0);
  }
  return paused;
}

test('a response never pauses without other requests', () => {
  expect(pausedMs(() => false)).toBe(0);
});

test('a response pauses while a request is pending', () => {
  expect(pausedMs((ms) => ms % 20 < 3)).toBe(150);
});

test('uninterrupted requests get one pause', () => {
  expect(pausedMs(() => true)).toBe(8);
});

test('requests with short gaps get half of the time', () => {
  const paused = pausedMs((ms) => ms % 6 < 5);
  expect(paused).toBeGreaterThan(400);
  expect(paused).toBeLessThan(520);
});

test('only long operations pause, and they resume after the request', async () => {
  const scheduler = new ReadScheduler();
  let waits = true;
  scheduler.priority.hasPendingRequests = () => waits;
  const order: string[] = [];
  const long = [
    scheduler.acquireLowPriority('a').then(() => order.push('part')),
    scheduler.step('b').then(() => order.push('step')),
  ];
  await scheduler.acquire('c').then(() => order.push('read'));
  await vi.advanceTimersByTimeAsync(5);
  expect(order).toEqual(['read']);
  waits = false;
  scheduler.priority.afterTurn();
  await vi.advanceTimersByTimeAsync(0);
  await Promise.all(long);
  expect(order).toEqual(['read', 'part', 'step']);
});

test('a pause ends after the turn’s responses, unless another request is pending by then', () => {
  const priority = new RequestPriority();
  let waits = true;
  priority.hasPendingRequests = () => waits;
  const pause = priority.pause();
  for (const waitsAgain of [true, false]) {
    waits = false;
    priority.afterTurn();
    expect(priority.pause()).toBe(pause);
    waits = waitsAgain;
    vi.advanceTimersByTime(0);
    expect(priority.pause()).toBe(waitsAgain ? pause : undefined);
  }
  expect(pause).toBeDefined();
});
