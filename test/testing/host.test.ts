import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { Host } from '../../src/testing/host.ts';
import { Timeline } from '../../src/testing/timeline.ts';

test('a timer that fell due in a pause does not run in the process that replaces the resumed one', () => {
  const timeline = new Timeline();
  const host = new Host('member', timeline, new Prng(1n, 'host'), 1, 0);
  const run = (ms) => {
    const endMs = timeline.nowMs + ms;
    while (timeline.nextMs <= endMs) timeline.runNext();
    timeline.moveTo(endMs);
  };
  let ticks = 0;
  host.every(10, () => ticks++);
  host.pause();
  run(100);
  host.resume('timers');
  host.stop();
  host.start();
  run(100);
  expect(ticks).toBe(0);
});
