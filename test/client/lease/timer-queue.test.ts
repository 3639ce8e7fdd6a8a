/** Compares `TimerQueue` with a simple model. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { TimerQueue } from '../../../src/client/lease/timer-queue.ts';

test('each item is due at its time, rounded down to its resolution, unless removed', async () => {
  const step = fc.oneof(
    fc.record({
      do: fc.constant('add'),
      atMs: fc.integer({ min: 0, max: 2_000 }),
      resolutionMs: fc.constantFrom(1, 4, 64),
    }),
    fc.record({ do: fc.constant('remove'), which: fc.nat() }),
    fc.record({ do: fc.constant('pass'), ms: fc.integer({ min: 0, max: 200 }) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
      const queue = new TimerQueue<{ slotMs: number }>();
      const waiting = new Set<{ slotMs: number }>();
      let nowMs = 0;
      for (const each of steps) {
        if ('atMs' in each) {
          const item = { slotMs: 0 };
          item.slotMs = queue.add(item, nowMs + 64 + each.atMs, each.resolutionMs);
          expect(nowMs + 64 + each.atMs - item.slotMs).toBeGreaterThanOrEqual(0);
          expect(nowMs + 64 + each.atMs - item.slotMs).toBeLessThan(each.resolutionMs);
          waiting.add(item);
        } else if ('which' in each) {
          const item = [...waiting][each.which % Math.max(1, waiting.size)];
          if (item === undefined) continue;
          queue.remove(item, item.slotMs);
          waiting.delete(item);
        } else {
          nowMs += each.ms;
          let lastMs = 0;
          queue.takeDue(nowMs, (item) => {
            expect(waiting.delete(item)).toBe(true);
            expect(item.slotMs).toBeGreaterThanOrEqual(lastMs);
            expect(item.slotMs).toBeLessThanOrEqual(nowMs);
            lastMs = item.slotMs;
          });
        }
        const times = [...waiting].map(({ slotMs }) => slotMs);
        expect(queue.nextMs()).toBe(times.length === 0 ? undefined : Math.min(...times));
      }
    }),
  );
});

test('does not retain removed items', () => {
  const queue = new TimerQueue<object>();
  const retained = {};
  queue.add(retained, 5, 1);
  for (let i = 0; i < 10_000; i++) {
    const item = {};
    queue.remove(item, queue.add(item, 1_000_000 + i, 1));
  }
  expect(queue.heapSize).toBeLessThan(200);
  queue.remove(retained, 5);
  expect(queue.heapSize).toBe(0);
  expect(queue.nextMs()).toBeUndefined();
});

test('takeFirst returns the earliest slot first, in insertion order', () => {
  const queue = new TimerQueue<string>();
  const dueTimes: Readonly<Record<string, number>> = { a: 9, b: 2, c: 9, d: 5, e: 2 };
  for (const [name, atMs] of Object.entries(dueTimes)) queue.add(name, atMs, 4);
  expect(queue.takeFirst()).toBe('b');
  queue.remove('e', 0);
  queue.add('f', 3, 4);
  queue.add('b', 3, 4);
  expect([1, 2, 3, 4, 5, 6].map(() => queue.takeFirst())).toEqual(['f', 'b', 'd', 'a', 'c', undefined]);
  expect(queue.nextMs()).toBeUndefined();
});
