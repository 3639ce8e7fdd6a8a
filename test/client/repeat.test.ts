/** Tests the pauses of background work and of polls, on a clock without jitter. */
import { expect, test } from 'vitest';
import { backoffMs, pollDelayMs } from '../../src/client/backoff.ts';
import { type Attempt, type RepeatPolicy, repeatInBackground } from '../../src/client/repeat.ts';
import { FakeClock } from './fake-members.ts';

/** Returns when each attempt began. */
async function startTimes(policy: Partial<RepeatPolicy>, steps: Attempt<'done'>[]): Promise<number[]> {
  const clock = new FakeClock();
  const times: number[] = [];
  const result = repeatInBackground(clock, { signal: new AbortController().signal, backoffMs, ...policy }, async () => {
    times.push(clock.monotonicMs());
    return steps.shift() ?? 'done';
  });
  await clock.advance(60_000);
  expect(await result).toBe('done');
  return times;
}

test('the pause doubles with each failure, and a success resets it', async () => {
  expect(await startTimes({}, ['failed', 'failed', 'succeeded', 'failed'])).toEqual([0, 100, 300, 300, 400]);
});

test('the interval precedes each attempt that follows no failure', async () => {
  expect(await startTimes({ intervalMs: 5_000 }, ['failed', 'succeeded'])).toEqual([5_000, 5_100, 10_100]);
});

test('earlier failures count', async () => {
  expect(await startTimes({ failures: 2 }, ['failed'])).toEqual([200, 600]);
});

test('the signal ends a pause, and no attempt follows', async () => {
  const clock = new FakeClock();
  const stop = new AbortController();
  const result = repeatInBackground(clock, { signal: stop.signal, backoffMs, failures: 1 }, async () => 'done');
  stop.abort();
  expect([await result, clock.timers]).toEqual([undefined, 0]);
});

test('the delay between polls doubles up to its maximum', () => {
  expect([0, 1, 6, 7, 5_000].map((polls) => pollDelayMs(new FakeClock(), polls))).toEqual([20, 40, 1280, 2000, 2000]);
});
