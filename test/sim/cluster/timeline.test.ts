/** Tests that the timeline detects a livelock. */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { Timeline } from './timeline.ts';

test.each([0, 1e-13, 1e-9])('an event that reschedules itself after %s ms fails the run', (delayMs) => {
  const timeline = new Timeline(new Prng(1, 'timeline'));
  const again = (): void => timeline.after(delayMs, again);
  timeline.after(4216, again);
  expect(() => timeline.runUntil(5_000)).toThrow('time is not advancing at 4216 ms');
});
