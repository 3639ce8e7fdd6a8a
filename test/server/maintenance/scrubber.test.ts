/** The schedule and the rate of scrubbing, in simulated time. S11. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Scrubber } from '../../../src/server/maintenance/scrubber.ts';

const hourMs = 3_600_000;
const mebibyte = 2 ** 20;

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

/** Scrubs 64 MiB, and records how long each complete pass takes. */
function start(intervalMs) {
  const durationsMs = [];
  const scrub = vi.fn(async (throttle) => {
    const startMs = Date.now();
    for (let i = 0; i < 8; i++) await throttle(8 * mebibyte);
    durationsMs.push(Math.round((Date.now() - startMs) / 100) * 100);
  });
  const log = { debug: vi.fn(), warn: vi.fn() };
  const scrubber = new Scrubber({
    intervalMs,
    log,
    scrub,
    sizeBytes: () => 64 * mebibyte,
    isDiskSpaceLow: () => false,
  });
  scrubber.start();
  return { scrubber, scrub, durationsMs, log };
}

test('one pass per interval reads 0.5 MiB per second', async () => {
  const { scrubber, durationsMs } = start(24 * hourMs);
  await vi.advanceTimersByTimeAsync(73 * hourMs);
  expect(durationsMs).toEqual([128_000, 128_000, 128_000]);
  expect(scrubber.completedAtMs).toBeGreaterThan(60 * hourMs);
});

test('a pass takes at most half of the interval', async () => {
  const { durationsMs } = start(16_000);
  await vi.advanceTimersByTimeAsync(25_000);
  expect(durationsMs).toEqual([8_000]);
});

test('a request starts a fast pass, and requests during a pass cause one more', async () => {
  const { scrubber, durationsMs } = start(24 * hourMs);
  scrubber.request();
  await vi.advanceTimersByTimeAsync(500);
  scrubber.request();
  scrubber.request();
  await vi.advanceTimersByTimeAsync(hourMs);
  expect(durationsMs).toHaveLength(2);
  expect(scrubber.completedAtMs).toBeLessThan(2_100);
});

test('with an interval of 0, only a request starts a pass, and stays open until its end', async () => {
  const { scrubber, durationsMs } = start(0);
  await vi.advanceTimersByTimeAsync(hourMs);
  scrubber.request();
  await vi.advanceTimersByTimeAsync(900);
  expect(scrubber.hasPendingRequest).toBe(true);
  await vi.advanceTimersByTimeAsync(hourMs);
  expect([scrubber.hasPendingRequest, durationsMs]).toEqual([false, [1_000]]);
});

test('a failed pass does not count, and is retried after a minute', async () => {
  const { scrubber, scrub, log } = start(24 * hourMs);
  scrub.mockRejectedValueOnce(new Error('EMFILE'));
  scrubber.request();
  await vi.advanceTimersByTimeAsync(59_000);
  expect([scrubber.completedAtMs, log.warn.mock.calls.length]).toEqual([0, 1]);
  await vi.advanceTimersByTimeAsync(2_000);
  expect(scrub).toHaveBeenCalledTimes(2);
});

test.each([0, hourMs])('with an interval of %i ms, a stop leaves no pass running', async (intervalMs) => {
  const { scrubber, scrub, durationsMs } = start(intervalMs);
  scrubber.request();
  await vi.advanceTimersByTimeAsync(100);
  await scrubber.stop();
  await vi.advanceTimersByTimeAsync(2 * hourMs);
  expect(scrub).toHaveBeenCalledTimes(1);
  expect(durationsMs).toEqual([]);
});
