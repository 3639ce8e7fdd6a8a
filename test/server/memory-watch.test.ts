/** When memory is called low. What is available is played by hand. */
import { expect, test } from 'vitest';
import { MemoryWatch } from '../../src/server/memory-watch.ts';

const limitBytes = 4_000_000_000;

test('memory that is short once is looked at again, and low when it is short still; nearly none is low at once', () => {
  let availableBytes = limitBytes;
  const watch = new MemoryWatch(() => availableBytes, limitBytes);
  const blocks = { givenUpBytes: 0 };
  const lowWith = (bytes: number, nowMs: number): boolean => {
    availableBytes = bytes;
    return watch.look(nowMs, { blocks, roomBytes: limitBytes });
  };
  const { reserveBytes } = watch;
  expect(lowWith(reserveBytes, 0)).toBe(false);
  expect(lowWith(reserveBytes - 1, 1_000)).toBe(false);
  expect(lowWith(reserveBytes, 2_000)).toBe(false);
  expect(lowWith(reserveBytes - 1, 3_000)).toBe(false);
  expect(lowWith(reserveBytes - 1, 4_000)).toBe(true);
  expect(lowWith(reserveBytes, 5_000)).toBe(false);
  expect(lowWith(reserveBytes / 2 - 1, 6_000)).toBe(true);
  expect(watch.availableBytes).toBe(reserveBytes / 2 - 1);
  expect(watch.isAtLimit).toBe(false);
  // However much there is, the state can name no more.
  availableBytes = limitBytes;
  expect([watch.look(7_000, { blocks, roomBytes: 0 }), watch.isAtLimit]).toEqual([true, true]);
});

test('V8 collects what the state has given up: much of it, any while memory is short, and a state that was replaced', () => {
  let [availableBytes, collections] = [limitBytes, 0];
  const collect = (): void => void collections++;
  const watch = new MemoryWatch(() => availableBytes, limitBytes, collect);
  const state = { blocks: { givenUpBytes: 0 }, roomBytes: limitBytes };
  const collectionsWith = (givenUpBytes: number, now = state): number => {
    now.blocks.givenUpBytes = givenUpBytes;
    watch.look(0, now);
    return collections;
  };
  expect([0, 60e6, 70e6, 130e6, 140e6].map((bytes) => collectionsWith(bytes))).toEqual([0, 0, 1, 1, 2]);
  availableBytes = 0;
  expect([140e6, 140e6 + 1, 140e6 + 1].map((bytes) => collectionsWith(bytes))).toEqual([2, 3, 3]);
  availableBytes = limitBytes;
  const other = { blocks: { givenUpBytes: 0 }, roomBytes: limitBytes };
  expect([0, 1].map((bytes) => collectionsWith(bytes, other))).toEqual([4, 4]);
});
