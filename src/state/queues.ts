/**
 * Keys in the order of their creation, for prefixes that are asked for it: the queues of locks and elections. Each of thousands of callers
 * asks who is first, and who is before him, which would otherwise cost a look at the whole queue every time. No part of the state: without
 * it the answers are the same.
 */
import { assert } from '../base/assert.ts';
import type { ByteString } from '../base/bytes.ts';
import type { KeyTable } from './key-table.ts';
import type { KeySlot, KeyVersion } from './key-version.ts';

/** Keys in [from, to). */
interface Interval {
  readonly from: ByteString;
  readonly to: ByteString | undefined;
}

const queuesMax = 1_000;
/** Of all queues together: a place takes some 50 bytes of V8's heap, which no quota counts. */
const queuedKeysMax = 2 ** 20;

interface Place {
  readonly slot: KeySlot;
  readonly createRevision: number;
}

/** The first key found, and whether there is another one. */
export interface InQueue {
  readonly version: KeyVersion | undefined;
  readonly more: boolean;
}

/** Places are kept in parts, as thousands leave from the middle of a queue. */
const partPlacesMax = 1_024;

export class Queue {
  readonly #keys: KeyTable;
  /** In order of (createRevision, key); none is empty. */
  readonly #parts: Place[][] = [];
  #count = 0;

  constructor(keys: KeyTable) {
    this.#keys = keys;
  }

  get count(): number {
    return this.#count;
  }

  /** Adds a key that comes after all others. */
  push({ slot, createRevision }: KeyVersion): void {
    this.#insert(this.#parts.length, 0, { slot, createRevision });
  }

  /** The oldest key. */
  first(): InQueue {
    return { version: this.#versionOf(this.#parts[0]?.[0]), more: this.#count > 1 };
  }

  /** The youngest key that was created up to `createRevision`; of several, the first in byte order. */
  lastUpTo(createRevision: number): InQueue {
    const last = this.#before(...this.#firstFrom(createRevision + 1));
    if (last === undefined) return { version: undefined, more: false };
    // Keys of one revision stand in byte order, and count in it whichever way the queue is read.
    const [part, at] = this.#firstFrom(last.createRevision);
    const isOldest = this.#parts[0]?.[0] === last;
    return { version: this.#versionOf(this.#parts[part]?.[at]), more: !isOldest };
  }

  born(key: ByteString, slot: KeySlot, createRevision: number): void {
    this.#insert(...this.#firstFrom(createRevision, key), { slot, createRevision });
  }

  ended(key: ByteString, createRevision: number): void {
    const [part, at] = this.#firstFrom(createRevision, key);
    const places = this.#parts[part];
    assert(places?.[at]?.createRevision === createRevision, 'K6: a queue has all its live keys');
    places.splice(at, 1);
    if (places.length === 0) this.#parts.splice(part, 1);
    this.#count -= 1;
  }

  #versionOf(place: Place | undefined): KeyVersion | undefined {
    return place === undefined ? undefined : this.#keys.newest(place.slot);
  }

  /** Part and index of the first place from (createRevision, key) on; of the end, if there is none. */
  #firstFrom(createRevision: number, key: ByteString = ''): readonly [part: number, at: number] {
    const isEarlier = (place: Place): boolean =>
      place.createRevision < createRevision ||
      (place.createRevision === createRevision && this.#keys.compare(place.slot, key, 0) < 0);
    const part = countWhile(this.#parts, (places) => isEarlier(places[places.length - 1] as Place));
    return [part, countWhile(this.#parts[part] ?? [], isEarlier)];
  }

  #before(part: number, at: number): Place | undefined {
    return at > 0 ? this.#parts[part]?.[at - 1] : this.#parts[part - 1]?.at(-1);
  }

  #insert(part: number, at: number, place: Place): void {
    // What comes last belongs to the last part.
    const isLast = part === this.#parts.length && part > 0;
    const into = isLast ? part - 1 : part;
    const places = this.#parts[into] ?? [];
    if (into === this.#parts.length) this.#parts.push(places);
    places.splice(isLast ? places.length : at, 0, place);
    if (places.length > partPlacesMax)
      this.#parts.splice(into + 1, 0, places.splice(isLast ? partPlacesMax : partPlacesMax / 2));
    this.#count += 1;
  }
}

/** Number of first items that `holds` is true of; it is true of none after them. */
function countWhile<T>(items: readonly T[], holds: (item: T) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(items[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}

export class Queues {
  /** By prefix, which ends with a slash. */
  readonly #queues = new Map<ByteString, Queue>();
  /** Keys in all of them. */
  #count = 0;
  /** Tests lower it. */
  keysMax = queuedKeysMax;

  find({ from }: Interval): Queue | undefined {
    return this.#queues.get(from);
  }

  /** Remembers the queue of all live keys in an interval. */
  keep({ from }: Interval, queue: Queue): void {
    this.#forget(from);
    this.#queues.set(from, queue);
    this.#count += queue.count;
    this.#trim();
  }

  born(key: ByteString, slot: KeySlot, createRevision: number): void {
    this.#count += this.#each(key, (queue) => queue.born(key, slot, createRevision));
    this.#trim();
  }

  ended(key: ByteString, createRevision: number): void {
    this.#count -= this.#each(key, (queue) => queue.ended(key, createRevision));
  }

  /** Forgets queues while there is too much. The one remembered first goes first. */
  #trim(): void {
    while (this.#queues.size > queuesMax || this.#count > this.keysMax)
      this.#forget(this.#queues.keys().next().value ?? '');
  }

  #forget(prefix: ByteString): void {
    this.#count -= this.#queues.get(prefix)?.count ?? 0;
    this.#queues.delete(prefix);
  }

  /** Visits the queues that a key belongs to. Returns their number. */
  #each(key: ByteString, visit: (queue: Queue) => void): number {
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

/** Whether the interval has the keys of a prefix that ends with a slash. */
export function isQueue({ from, to }: Interval): boolean {
  return from.endsWith('/') && to === `${from.slice(0, -1)}0`;
}
