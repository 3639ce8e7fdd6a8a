/** Low-memory detection, with a fake amount of available memory. */
import { expect, test } from 'vitest';
import { MemoryMonitor } from '../../../src/server/monitoring/memory-monitor.ts';

const limitBytes = 4_000_000_000;

test('a mild shortage counts only if it persists, and a severe one immediately', () => {
  let availableBytes = limitBytes;
  const monitor = new MemoryMonitor(() => availableBytes, limitBytes);
  const blocks = { releasedBytes: 0 };
  const lowWith = (bytes: number, nowMs: number): boolean => {
    availableBytes = bytes;
    return monitor.check(nowMs, { blocks, availableBytes: limitBytes });
  };
  const { reserveBytes } = monitor;
  expect(lowWith(reserveBytes, 0)).toBe(false);
  expect(lowWith(reserveBytes - 1, 1_000)).toBe(false);
  expect(lowWith(reserveBytes, 2_000)).toBe(false);
  expect(lowWith(reserveBytes - 1, 3_000)).toBe(false);
  expect(lowWith(reserveBytes - 1, 4_000)).toBe(true);
  expect(lowWith(reserveBytes, 5_000)).toBe(false);
  expect(lowWith(reserveBytes / 2 - 1, 6_000)).toBe(true);
  expect(monitor.availableBytes).toBe(reserveBytes / 2 - 1);
  expect(monitor.isAtLimit).toBe(false);
  // The state has reached its maximum size, although memory is free.
  availableBytes = limitBytes;
  expect([monitor.check(7_000, { blocks, availableBytes: 0 }), monitor.isAtLimit]).toEqual([true, true]);
});

test('garbage is collected after a large release, after any release during a shortage, and when the state is replaced', () => {
  let [availableBytes, collections] = [limitBytes, 0];
  const collect = (): void => void collections++;
  const monitor = new MemoryMonitor(() => availableBytes, limitBytes, collect);
  const state = { blocks: { releasedBytes: 0 }, availableBytes: limitBytes };
  const collectionsWith = (releasedBytes: number, now = state): number => {
    now.blocks.releasedBytes = releasedBytes;
    monitor.check(0, now);
    return collections;
  };
  expect([0, 60e6, 70e6, 130e6, 140e6].map((bytes) => collectionsWith(bytes))).toEqual([0, 0, 1, 1, 2]);
  availableBytes = 0;
  expect([140e6, 140e6 + 1, 140e6 + 1].map((bytes) => collectionsWith(bytes))).toEqual([2, 3, 3]);
  availableBytes = limitBytes;
  const other = { blocks: { releasedBytes: 0 }, availableBytes: limitBytes };
  expect([0, 1].map((bytes) => collectionsWith(bytes, other))).toEqual([4, 4]);
});
