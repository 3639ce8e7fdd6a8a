/**
 * An unordered map split into shards. V8's `Map` rehashes all entries when it grows or shrinks, which takes milliseconds for ten thousand.
 * Here only one shard rehashes at a time.
 */
import type { ByteString } from '../bytes.ts';

const shardCount = 64;
/** Related keys differ in their suffix, so it selects the shard. If all suffixes are equal, this is no worse than a `Map`. */
const suffixBytes = 8;

export class ShardedMap<V> {
  readonly #shards = new Array<Map<ByteString, V> | undefined>(shardCount).fill(undefined);

  get(key: ByteString): V | undefined {
    return this.#shards[shardIndex(key)]?.get(key);
  }

  set(key: ByteString, value: V): void {
    const at = shardIndex(key);
    this.#shards[at] = (this.#shards[at] ?? new Map<ByteString, V>()).set(key, value);
  }

  delete(key: ByteString): void {
    this.#shards[shardIndex(key)]?.delete(key);
  }
}

function shardIndex(key: ByteString): number {
  let sum = 0;
  for (let at = Math.max(0, key.length - suffixBytes); at < key.length; at++)
    sum = (sum * 11 + key.charCodeAt(at)) % shardCount;
  return sum;
}
