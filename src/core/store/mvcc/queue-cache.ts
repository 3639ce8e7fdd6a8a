/**
 * Caches the keys under the prefix of a lock or an election, in the order of their creation. Each of thousands of
 * waiters asks for the oldest key and for its own predecessor, and each such query would otherwise scan the whole
 * prefix. The cache is not replicated and does not affect results.
 *
 * A `Queue` is the list for one prefix. `range.ts` builds it at the first such query, and `KeyIndex` then reports every
 * key that is created or deleted. When the cache is full, the queue that was built first is dropped.
 * Invariants: K6 (exact reads at retained revisions).
 */
import { assert } from '../../../base/assert.ts';
import type { ByteString } from '../../../base/bytes.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { KeySlot, KeyVersion } from './memory/key-version.ts';

const queuesMax = 1_000;
/** The limit across all queues. An entry uses about 50 bytes of heap, which the quota does not count. */
const queuedKeysMax = 2 ** 20;

interface QueueEntry {
  readonly slot: KeySlot;
  readonly createRevision: number;
}

/** The first key found, and whether there is another one. */
export interface QueueLookup {
  readonly version: KeyVersion | undefined;
  readonly more: boolean;
}

/** Entries are stored in chunks, so that removal from the middle of a long queue is cheap. */
const chunkEntriesMax = 1_024;

export class Queue {
  readonly #keys: KeyTable;
  /** Sorted by (createRevision, key). No chunk is empty. */
  readonly #chunks: QueueEntry[][] = [];
  #count = 0;

  constructor(keys: KeyTable) {
    this.#keys = keys;
  }

  get count(): number {
    return this.#count;
  }

  /** Adds a key that comes after all others. */
  push({ slot, createRevision }: KeyVersion): void {
    this.#insert(this.#chunks.length, 0, { slot, createRevision });
  }

  /** The oldest key. */
  first(): QueueLookup {
    return { version: this.#newestVersion(this.#chunks[0]?.[0]), more: this.#count > 1 };
  }

  /** Returns the newest key created at or before `createRevision`. Ties go to the lowest key. */
  lastUpTo(createRevision: number): QueueLookup {
    const last = this.#before(...this.#lowerBound(createRevision + 1));
    if (last === undefined) return { version: undefined, more: false };
    // One txn can create several keys. A range returns those in ascending byte order even if it sorts by descending
    // revision, so the result is the first of them.
    const [chunk, at] = this.#lowerBound(last.createRevision);
    const isOnlyMatch = this.#chunks[0]?.[0] === last;
    return { version: this.#newestVersion(this.#chunks[chunk]?.[at]), more: !isOnlyMatch };
  }

  onCreated(key: ByteString, slot: KeySlot, createRevision: number): void {
    this.#insert(...this.#lowerBound(createRevision, key), { slot, createRevision });
  }

  onDeleted(key: ByteString, createRevision: number): void {
    const [chunk, at] = this.#lowerBound(createRevision, key);
    const entries = this.#chunks[chunk];
    assert(entries?.[at]?.createRevision === createRevision, 'K6: a queue must contain all its live keys');
    entries.splice(at, 1);
    if (entries.length === 0) this.#chunks.splice(chunk, 1);
    this.#count -= 1;
  }

  #newestVersion(entry: QueueEntry | undefined): KeyVersion | undefined {
    return entry === undefined ? undefined : this.#keys.newest(entry.slot);
  }

  /** Returns the chunk and index of the first entry at or after (createRevision, key), or the end position. */
  #lowerBound(createRevision: number, key: ByteString = ''): readonly [chunk: number, at: number] {
    const isEarlier = (entry: QueueEntry): boolean =>
      entry.createRevision < createRevision ||
      (entry.createRevision === createRevision && this.#keys.compare(entry.slot, key, 0) < 0);
    const chunk = countWhile(this.#chunks, (entries) => isEarlier(entries[entries.length - 1] as QueueEntry));
    return [chunk, countWhile(this.#chunks[chunk] ?? [], isEarlier)];
  }

  #before(chunk: number, at: number): QueueEntry | undefined {
    return at > 0 ? this.#chunks[chunk]?.[at - 1] : this.#chunks[chunk - 1]?.at(-1);
  }

  #insert(chunk: number, at: number, entry: QueueEntry): void {
    // The position after all entries is given as a chunk that does not exist. Such an entry goes into the last chunk.
    const isAfterAll = chunk === this.#chunks.length && chunk > 0;
    const into = isAfterAll ? chunk - 1 : chunk;
    const entries = this.#chunks[into] ?? [];
    if (into === this.#chunks.length) this.#chunks.push(entries);
    entries.splice(isAfterAll ? entries.length : at, 0, entry);
    if (entries.length > chunkEntriesMax) {
      // Keys normally join at the end, so the last chunk stays full. Any other is halved, to leave room.
      this.#chunks.splice(into + 1, 0, entries.splice(isAfterAll ? chunkEntriesMax : chunkEntriesMax / 2));
    }
    this.#count += 1;
  }
}

/** Returns the number of leading items that satisfy `predicate`, by binary search. No later item may satisfy it. */
function countWhile<T>(items: readonly T[], predicate: (item: T) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (predicate(items[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}

export class QueueCache {
  /** Keyed by prefix, which ends with a slash. */
  readonly #queues = new Map<ByteString, Queue>();
  /** Total number of keys in all queues. */
  #count = 0;
  /** Tests lower it. */
  keysMax = queuedKeysMax;

  get(prefix: ByteString): Queue | undefined {
    return this.#queues.get(prefix);
  }

  /** Caches a queue, which must contain all live keys with the prefix. */
  set(prefix: ByteString, queue: Queue): void {
    this.#evict(prefix);
    this.#queues.set(prefix, queue);
    this.#count += queue.count;
    this.#trim();
  }

  onCreated(key: ByteString, slot: KeySlot, createRevision: number): void {
    this.#count += this.#forEachQueue(key, (queue) => queue.onCreated(key, slot, createRevision));
    this.#trim();
  }

  onDeleted(key: ByteString, createRevision: number): void {
    this.#count -= this.#forEachQueue(key, (queue) => queue.onDeleted(key, createRevision));
  }

  #trim(): void {
    while (this.#queues.size > queuesMax || this.#count > this.keysMax) {
      this.#evict(this.#queues.keys().next().value ?? '');
    }
  }

  #evict(prefix: ByteString): void {
    this.#count -= this.#queues.get(prefix)?.count ?? 0;
    this.#queues.delete(prefix);
  }

  /** Visits the queues that a key belongs to. Returns their number. */
  #forEachQueue(key: ByteString, visit: (queue: Queue) => void): number {
    if (this.#queues.size === 0) return 0;
    let visited = 0;
    for (let at = key.indexOf('/'); at >= 0; at = key.indexOf('/', at + 1)) {
      const queue = this.#queues.get(key.slice(0, at + 1));
      if (queue === undefined) continue;
      visit(queue);
      visited += 1;
    }
    return visited;
  }
}
