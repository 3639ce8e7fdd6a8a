/** What a client knows of the keys in one lock's queue, from its last read and the deletions that it has seen since. */

import type { KeyValue } from '../../proto/generated/messages.ts';
import type { ClientContext } from '../context.ts';
import { formatParticipants } from '../listing/format.ts';
import { decodeIdentity } from '../listing/identity.ts';
import { keyId, type WireRange, withoutNamespace } from '../values.ts';
import { exclusive, type Mode, type Predecessors, parseMode } from './mode.ts';
import type { QueueKey } from './queue-txns.ts';

export class KnownKeys {
  readonly #context: ClientContext;
  readonly #queue: WireRange;
  #front = new Map<string, KeyValue>();
  /** When `#front` was read, in monotonic ms. */
  #readMs = 0;
  /** The key of a waiter that is far from the front, and those just ahead of it, newest first. */
  #farKeys: readonly Uint8Array[] | undefined;

  constructor(context: ClientContext, queue: WireRange) {
    this.#context = context;
    this.#queue = queue;
  }

  /** The oldest keys of the queue, in order, by `idOf`. It has every key that is older than its last. */
  get front(): ReadonlyMap<string, KeyValue> {
    return this.#front;
  }

  /** Identifies a key as watch events name it. */
  idOf(key: Uint8Array): string {
    return keyId(withoutNamespace(key, this.#context.namespace));
  }

  /** Replaces all that is known by the result of a new read. */
  reset(front: readonly KeyValue[]): void {
    this.#front = new Map(front.map((kv) => [this.idOf(kv.key), kv]));
    this.#readMs = this.#context.clock.monotonicMs();
    this.#farKeys = undefined;
  }

  addFarWaiter(key: Uint8Array, { sameMode, otherMode }: Predecessors): void {
    this.#farKeys = [key, ...sameMode, ...(otherMode ? [otherMode] : [])];
  }

  delete(id: string): void {
    this.#front.delete(id);
  }

  /** The holders are the first key, and those directly behind it with its mode, up to the capacity. */
  countHolders(): number {
    let holderCount = 0;
    let holdersTag = '';
    for (const { key } of this.#front.values()) {
      const { tag, capacity } = this.#modeOf(key);
      const isHolder = holderCount === 0 || (tag === holdersTag && holderCount < capacity);
      if (!isHolder) break;
      holderCount++;
      holdersTag = tag;
    }
    return holderCount;
  }

  /** Names the holders for a timeout's message. `isCurrent` says that a watch has kept `front` up to date. */
  describeHolders(isCurrent: boolean): string {
    if (this.#front.size === 0) return 'earlier requests were still in its queue';
    const kvs = [...this.#front.values()].slice(0, this.countHolders());
    const holders = formatParticipants(kvs.map(({ value, lease }) => ({ ...decodeIdentity(value), lease })));
    if (isCurrent) return `it is held by ${holders}`;
    const agoMs = Math.round(this.#context.clock.monotonicMs() - this.#readMs);
    return `earlier requests were still in its queue; ${agoMs} ms ago it was held by ${holders}`;
  }

  isAtFront(key: Uint8Array): boolean {
    return this.#front.has(this.idOf(key));
  }

  /** Whether a key of another mode is known to be ahead of this waiter. An exclusive lock treats all keys alike. */
  hasOtherModeAhead({ key, mode }: QueueKey): boolean {
    if (mode.tag === exclusive.tag) return false;
    const newestFirst = this.#farKeys ?? [...this.#front.values()].map((kv) => kv.key).reverse();
    const own = newestFirst.findIndex((each) => Buffer.compare(each, key) === 0);
    // A waiter that is not among the known keys is behind them all.
    return newestFirst.some((each, index) => index > own && this.#modeOf(each).tag !== mode.tag);
  }

  #modeOf(key: Uint8Array): Mode {
    return parseMode(key.subarray(this.#queue.key.length));
  }
}
