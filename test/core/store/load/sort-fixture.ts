/** Fixtures for the key sorting tests. */
import { Blocks } from '../../../../src/core/store/mvcc/memory/blocks.ts';
import { bytes } from '../../state/support/commands.ts';

/** Stores one version per key, using the key's index as its slot. */
export function storeKeys(keys: readonly string[]): { blocks: Blocks; addresses: Uint32Array } {
  const blocks = new Blocks();
  const content = { modRevision: 2, sub: 0, createRevision: 2, version: 1, value: bytes('\xff\0'), lease: 0n };
  return { blocks, addresses: Uint32Array.from(keys, (key, i) => blocks.add(i, { ...content, key: bytes(key) })) };
}

/** Returns the indexes of the keys after a stable sort. */
export function expectedOrder(keys: readonly string[]): number[] {
  return [...keys.entries()].sort(([, a], [, b]) => Number(a > b) - Number(a < b)).map(([i]) => i);
}
