/** Keys in blocks, for the tests of what sorts them. */
import { Blocks } from '../../src/state/blocks.ts';
import { bytes } from './commands.ts';

/** Each version has its index for a slot. */
export function written(keys: readonly string[]): { blocks: Blocks; places: Uint32Array } {
  const blocks = new Blocks();
  const content = { modRevision: 2, sub: 0, createRevision: 2, version: 1, value: bytes('\xff\0'), lease: 0n };
  return { blocks, places: Uint32Array.from(keys, (key, i) => blocks.add(i, { ...content, key: bytes(key) })) };
}

/** Indexes of the keys in byte order, equal ones as they came. */
export function wanted(keys: readonly string[]): number[] {
  return [...keys.entries()].sort(([, a], [, b]) => Number(a > b) - Number(a < b)).map(([i]) => i);
}
