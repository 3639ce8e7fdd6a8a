/** Runs the window on a simulated link whose buffers have no limit. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { SendWindow } from '../../../src/transport/peer/send-window.ts';

const kibibyte = 1024;

class SimulatedLink {
  readonly #connections: { window: SendWindow; pongs: { sentMs: number; arrivalMs: number }[] }[];
  #nowMs = 0;
  /** When the link has transmitted all that was sent. */
  #freeMs = 0;

  constructor(connections = 1) {
    this.#connections = Array.from({ length: connections }, () => ({ window: new SendWindow(), pongs: [] }));
  }

  /**
   * Sends as much as the windows allow. Returns the share of the link's capacity that was used, and the longest and
   * the mean queueing delay.
   */
  saturate(durationMs: number, megabits: number, roundTripMs: number) {
    const bytesPerMs = megabits * 125;
    let sentBytes = 0;
    let waitMs = 0;
    let meanWaitMs = 0;
    for (const endMs = this.#nowMs + durationMs; this.#nowMs < endMs; this.#nowMs += 0.25) {
      for (const { window, pongs } of this.#connections) {
        while ((pongs[0]?.arrivalMs ?? Number.POSITIVE_INFINITY) <= this.#nowMs) {
          window.acknowledge(pongs.shift()!.sentMs, this.#nowMs);
        }
        if (window.freeBytes > 0) {
          const bytes = Math.min(256 * kibibyte, Math.max(4 * kibibyte, window.freeBytes));
          window.recordSent(bytes);
          this.#freeMs = Math.max(this.#freeMs, this.#nowMs) + bytes / bytesPerMs;
          sentBytes += bytes;
        }
        if (window.needsPing) {
          window.recordPing(this.#nowMs);
          pongs.push({ sentMs: this.#nowMs, arrivalMs: Math.max(this.#freeMs, this.#nowMs) + roundTripMs });
        }
      }
      waitMs = Math.max(waitMs, this.#freeMs - this.#nowMs);
      meanWaitMs += (Math.max(0, this.#freeMs - this.#nowMs) * 0.25) / durationMs;
    }
    return { usage: sentBytes / bytesPerMs / durationMs, waitMs, meanWaitMs };
  }
}

test.each([1, 2, 5, 12, 50, 1_000])('a link of %i Mbit/s stays busy, and queues for less than 300 ms', (megabits) => {
  const { usage, waitMs } = new SimulatedLink().saturate(20_000, megabits, 1);
  expect(usage).toBeGreaterThan(0.95);
  expect(waitMs).toBeLessThan(300);
});

// An echo that takes longer than a third of the default election timeout counts as late (`peer-health.ts`).
test.each([1, 2, 5, 12])('two connections that share %i Mbit/s queue for less than 333 ms on average', (megabits) => {
  const { usage, meanWaitMs } = new SimulatedLink(2).saturate(30_000, megabits, 1);
  expect(usage).toBeGreaterThan(0.95);
  expect(meanWaitMs).toBeLessThan(333);
});

test.each([50, 300, 600])('a link stays busy after its round trip has risen to %i ms', (roundTripMs) => {
  const link = new SimulatedLink();
  link.saturate(1_000, 100, 1);
  link.saturate(30 * roundTripMs, 100, roundTripMs);
  expect(link.saturate(10_000, 100, roundTripMs).usage).toBeGreaterThan(0.8);
});

test('the queue becomes short again after the rate or the latency has fallen', () => {
  const link = new SimulatedLink();
  link.saturate(20_000, 50, 600);
  link.saturate(15_000, 50, 1);
  expect(link.saturate(3_000, 50, 1).waitMs).toBeLessThan(300);
  link.saturate(10_000, 1, 1);
  expect(link.saturate(10_000, 1, 1).waitMs).toBeLessThan(300);
});

test('a later pong acknowledges pings whose pong was skipped', () => {
  const window = new SendWindow();
  expect(window.acknowledge(1, 2)).toBe(false);
  for (const nowMs of [10, 11]) {
    window.recordSent(400 * kibibyte);
    window.recordPing(nowMs);
  }
  expect(window.acknowledge(9, 13)).toBe(false);
  expect(window.freeBytes).toBeLessThan(0);
  expect(window.acknowledge(500, 501)).toBe(true);
  expect(window.freeBytes).toBeGreaterThan(0);
  expect(window.acknowledge(500, 502)).toBe(false);
});

test('memory stays bounded if the window never fills', () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage: () => void = runInNewContext('gc');
  const window = new SendWindow();
  const pings = 300_000;
  collectGarbage();
  const before = process.memoryUsage().heapUsed;
  for (let nowMs = 0; nowMs < pings; nowMs++) {
    window.recordSent(kibibyte);
    window.recordPing(nowMs);
    window.acknowledge(nowMs, nowMs);
  }
  collectGarbage();
  expect((process.memoryUsage().heapUsed - before) / pings).toBeLessThan(8);
  expect(window.freeBytes).toBeGreaterThan(0);
});
