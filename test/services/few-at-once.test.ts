import { expect, test } from 'vitest';
import { atOnceFirst, atOnceMax, FewAtOnce } from '../../src/services/few-at-once.ts';
import type { HostClock } from '../../src/services/host-clock.ts';

/** Tasks of which the first few end when told, and the others then or at once; and a clock that stands until `later` runs what was asked of it. */
function started(count: number, othersEndAtOnce = false) {
  const dues: (() => void)[] = [];
  const timer = { cancel: () => undefined };
  const clock: HostClock = {
    nowMs: () => 0,
    after: (_, step) => {
      dues.push(step);
      return timer;
    },
    every: () => timer,
    random: () => 0,
  };
  const few = new FewAtOnce(clock);
  const overs: (() => void)[] = [];
  const order: number[] = [];
  for (let n = 0; n < count; n++)
    few.add({
      start: () => {
        order.push(n);
        if (othersEndAtOnce && n >= atOnceFirst) return Promise.resolve();
        return new Promise((over) => overs.push(over));
      },
    });
  return { order, overs, later: () => dues.shift()?.() };
}

test('few tasks start at once, the others as those before them end, in order', async () => {
  const { order, overs } = started(600);
  const atOnce: number[] = [];
  while (order.length < 600) {
    atOnce.push(overs.length);
    for (const over of overs.splice(0)) over();
    await new Promise(setImmediate);
  }
  expect(atOnce.slice(0, 5)).toEqual([atOnceFirst, 8, 16, atOnceMax, atOnceMax]);
  expect(order).toEqual(Array.from({ length: 600 }, (_, n) => n));
});

test('ten thousand that end at once, as their callers are gone, follow each other without end to the stack', async () => {
  const { order, overs } = started(10_000, true);
  overs[0]?.();
  await new Promise(setImmediate);
  expect(order).toHaveLength(10_000);
});

test('tasks that do not end keep the others waiting for a moment only', () => {
  const { order, later } = started(70);
  const counts = Array.from({ length: 6 }, () => {
    later();
    return order.length;
  });
  expect(counts).toEqual([8, 16, 32, 32 + atOnceMax, 70, 70]);
});
