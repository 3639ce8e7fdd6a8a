import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { stepsMsMax } from '../../src/base/steps.ts';
import type { Node } from '../../src/core/node/node.ts';
import { Scheduler } from '../../src/platform/scheduler.ts';
import { TurnLoop } from '../../src/server/turn-loop.ts';

const tickMs = 20;
/** The delay that fake timers add between a wake-up and its turn. */
const checkMs = 1;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Starts a loop whose node records the time of each turn and is woken by ticks. `inTurn` runs in the first turn. */
function startLoop(
  inTurn = (_loop: TurnLoop): void => {},
  scheduler = new Scheduler(),
): { readonly loop: TurnLoop; readonly turns: number[] } {
  const turns: number[] = [];
  const loop: TurnLoop = new TurnLoop(tickMs, scheduler, (error) => {
    throw error;
  });
  const startMs = performance.now();
  const turn = (): void => {
    if (turns.push(performance.now() - startMs) === 1) inTurn(loop);
  };
  const node = { turn, enqueue: () => loop.wake() };
  loop.start(node as unknown as Node);
  return { loop, turns };
}

test('a periodic task runs at its period until the loop stops', async () => {
  const { loop } = startLoop();
  const task = vi.fn();
  loop.every(5 * tickMs, task);
  await vi.advanceTimersByTimeAsync(12 * tickMs);
  expect(task).toHaveBeenCalledTimes(2);
  loop.stop();
  await vi.advanceTimersByTimeAsync(12 * tickMs);
  expect(task).toHaveBeenCalledTimes(2);
});

test('the earliest requested wake-up causes one turn before the next tick', async () => {
  const { loop, turns } = startLoop();
  loop.wakeIn(12);
  loop.wakeIn(12.4);
  loop.wakeIn(7);
  loop.wakeIn(9);
  await vi.advanceTimersByTimeAsync(2 * tickMs - 1);
  expect(turns).toEqual([7 + checkMs, tickMs + checkMs]);
  loop.stop();
});

test('wake-ups are rounded up to whole milliseconds, and canceled by stop()', async () => {
  const { loop, turns } = startLoop();
  loop.wakeIn(3.2);
  await vi.advanceTimersByTimeAsync(5);
  expect(turns).toEqual([4 + checkMs]);
  loop.wakeIn(2);
  loop.stop();
  await vi.advanceTimersByTimeAsync(100);
  expect(turns).toEqual([4 + checkMs]);
});

test.each([
  ['nothing', undefined, []],
  ['a later time', 9, [9 + checkMs]],
  ['the same time', 5, [5 + checkMs]],
  ['an earlier time', 2, [2 + checkMs]],
])('a turn that requests %s replaces the pending wake-up', async (_what, delayMs, later) => {
  const { loop, turns } = startLoop((same) => delayMs === undefined || same.wakeIn(delayMs));
  loop.wakeIn(5);
  loop.wake();
  await vi.advanceTimersByTimeAsync(tickMs - 1);
  expect(turns).toEqual([0, ...later]);
  loop.stop();
});

test('a delay counts from the start of its turn, however long that takes', async () => {
  const { loop, turns } = startLoop((same) => {
    vi.advanceTimersByTime(4);
    same.wakeIn(10);
  });
  loop.wake();
  await vi.advanceTimersByTimeAsync(tickMs - 5);
  // After the clock is advanced inside a turn, fake timers add no delay.
  expect(turns).toEqual([0, 10]);
  loop.stop();
});

test.each([
  [stepsMsMax - 0.5, false],
  [stepsMsMax, true],
])('after a turn of %d ms, other work waits: %s', (tookMs, waits) => {
  let nowMs = 0;
  using _now = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const scheduler = new Scheduler();
  const { loop } = startLoop(() => (nowMs += tookMs), scheduler);
  loop.wake();
  vi.advanceTimersByTime(0);
  expect(scheduler.isSpent()).toBe(waits);
  vi.advanceTimersByTime(checkMs);
  expect(scheduler.isSpent()).toBe(false);
  loop.stop();
});

test('a short turn needs no further iteration of the event loop', () => {
  const defer = vi.fn();
  const { loop, turns } = startLoop(undefined, new Scheduler(undefined, defer));
  loop.wake();
  vi.advanceTimersByTime(0);
  expect(turns).toHaveLength(1);
  expect(defer).not.toHaveBeenCalled();
  loop.stop();
});
