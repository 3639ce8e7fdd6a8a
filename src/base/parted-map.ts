/**
 * A map of very many keys, without an order. V8's `Map` moves all entries at once whenever it doubles or halves, which takes milliseconds
 * for ten thousand; here only one of the parts does.
 */
import type { ByteString } from './bytes.ts';

const partCount = 64;
/** Neighbouring keys differ at their ends, so these choose the part. Keys that end alike share one, which is as good as a `Map`. */
const endBytes = 8;

export class PartedMap<V> {
  readonly #parts = new Array<Map<ByteString, V> | undefined>(partCount).fill(undefined);

  get(key: ByteString): V | undefined {
    return this.#parts[partOf(key)]?.get(key);
  }

  set(key: ByteString, value: V): void {
    const at = partOf(key);
    this.#parts[at] = (this.#parts[at] ?? new Map<ByteString, V>()).set(key, value);
  }

  delete(key: ByteString): void {
    this.#parts[partOf(key)]?.delete(key);
  }
}

function partOf(key: ByteString): number {
  let sum = 0;
  for (let at = Math.max(0, key.length - endBytes); at < key.length; at++)
    sum = (sum * 11 + key.charCodeAt(at)) % partCount;
  return sum;
}
