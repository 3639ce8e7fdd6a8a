/** Long answers pause while small calls wait, and still get half of the time. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ReadTurns } from '../../src/wire/read-turns.ts';
import { RightOfWay } from '../../src/wire/right-of-way.ts';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'performance'] });
  vi.advanceTimersByTime(1_000);
});
afterEach(() => void vi.useRealTimers());

/** The milliseconds of one second in which a long answer pauses. */
function pausedMs(waitAt: (ms: number) => boolean): number {
  const way = new RightOfWay();
  let ms = 0;
  way.callsWait = () => waitAt(ms);
  let paused = 0;
  while (ms < 1_000) {
    if (way.pause() !== undefined) paused++;
    ms++;
    vi.advanceTimersByTime(1);
    // A pause ends once, however many turns follow.
    for (const _ of [1, 2]) way.turned();
    vi.advanceTimersByTime(0);
  }
  return paused;
}

test('without other calls an answer never pauses', () => {
  expect(pausedMs(() => false)).toBe(0);
});

test('it pauses for as long as a call waits', () => {
  expect(pausedMs((ms) => ms % 20 < 3)).toBe(150);
});

test('calls without a gap get one pause', () => {
  expect(pausedMs(() => true)).toBe(8);
});

test('calls with short gaps get half of the time', () => {
  const paused = pausedMs((ms) => ms % 6 < 5);
  expect(paused).toBeGreaterThan(400);
  expect(paused).toBeLessThan(520);
});

test('only long work pauses, and goes on after the call', async () => {
  const turns = new ReadTurns();
  let waits = true;
  turns.rightOfWay.callsWait = () => waits;
  const went: string[] = [];
  const long = [turns.goOn('a').then(() => went.push('part')), turns.step('b').then(() => went.push('step'))];
  await turns.take('c').then(() => went.push('read'));
  await vi.advanceTimersByTimeAsync(5);
  expect(went).toEqual(['read']);
  waits = false;
  turns.rightOfWay.turned();
  await vi.advanceTimersByTimeAsync(0);
  await Promise.all(long);
  expect(went).toEqual(['read', 'part', 'step']);
});

test('a pause ends behind the answers of the turn, without a timer, unless the next call is there by then', () => {
  const way = new RightOfWay();
  let waits = true;
  way.callsWait = () => waits;
  const pause = way.pause();
  for (const waitsAgain of [true, false]) {
    waits = false;
    way.turned();
    expect(way.pause()).toBe(pause);
    waits = waitsAgain;
    vi.advanceTimersByTime(0);
    expect(way.pause()).toBe(waitsAgain ? pause : undefined);
  }
  expect(pause).toBeDefined();
});
