import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { FragmentWindow } from '../../../src/transport/peer/fragment-window.ts';

const kibibyte = 1024;

/** Simulates two seconds of sending on a link. Returns the bytes sent and the longest queueing delay. */
function sendOver(bytesPerMs: number, roundTripMs: number): { readonly sent: number; readonly waitMs: number } {
  const window = new FragmentWindow();
  const pings: { readonly atMs: number; readonly backMs: number }[] = [];
  let freeMs = 0;
  let sent = 0;
  let waitMs = 0;
  for (let nowMs = 1; nowMs <= 2_000; nowMs++) {
    while ((pings[0]?.backMs ?? Number.POSITIVE_INFINITY) <= nowMs) window.acknowledge(pings.shift()!.atMs, nowMs);
    for (let bursts = 0; bursts < 8 && window.canSend(nowMs); bursts++) {
      const bytes = 256 * kibibyte;
      const atMs = nowMs + bursts / 10;
      window.recordSent(bytes, atMs);
      freeMs = Math.max(freeMs, nowMs) + bytes / bytesPerMs;
      pings.push({ atMs, backMs: freeMs + roundTripMs });
      sent += bytes;
      waitMs = Math.max(waitMs, freeMs - nowMs);
    }
  }
  return { sent, waitMs };
}

test('bounds the queueing delay on a slow link, and keeps a fast link busy', () => {
  const slow = sendOver(3_000, 1);
  expect(slow.waitMs).toBeLessThan(400);
  expect(slow.sent).toBeGreaterThan(0.9 * 2_000 * 3_000);
  expect(sendOver(1_000_000, 1).sent).toBeGreaterThan(0.5 * 2_000 * 1_000_000);
  // With high latency, the window takes several round trips to grow.
  expect(sendOver(100_000, 50).sent).toBeGreaterThan(0.5 * 2_000 * 100_000);
});

test('a later pong acknowledges batches whose pong was skipped', () => {
  const window = new FragmentWindow();
  expect(window.acknowledge(1, 2)).toBe(false);
  window.recordSent(400 * kibibyte, 10);
  window.recordSent(400 * kibibyte, 11);
  expect(window.canSend(12)).toBe(false);
  expect(window.acknowledge(9, 13)).toBe(false);
  expect(window.canSend(13)).toBe(false);
  expect(window.acknowledge(500, 501)).toBe(true);
  expect(window.canSend(501)).toBe(true);
  expect(window.acknowledge(500, 502)).toBe(false);
});

test('memory stays bounded if the window never fills', () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage: () => void = runInNewContext('gc');
  const window = new FragmentWindow();
  const batches = 300_000;
  collectGarbage();
  const before = process.memoryUsage().heapUsed;
  for (let nowMs = 0; nowMs < batches; nowMs++) {
    window.recordSent(kibibyte, nowMs);
    window.acknowledge(nowMs, nowMs);
    window.canSend(nowMs);
  }
  collectGarbage();
  expect((process.memoryUsage().heapUsed - before) / batches).toBeLessThan(8);
  expect(window.canSend(batches)).toBe(true);
});
