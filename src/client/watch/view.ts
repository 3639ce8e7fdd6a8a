/**
 * Mirrors a range in a local map, using a list followed by a watch. After a compaction it diffs the map against a new
 * list, so that subscribers still see every changed key.
 */

import { onAbort } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import { type LeaseError, wrapError } from '../errors.ts';
import { isLockKey, leavesOutLocks } from '../kv/lock-keys.ts';
import type { RangeOptions } from '../kv/operations.ts';
import { listAll, type Page } from '../kv/pages.ts';
import type { KeyValue } from '../kv/results.ts';
import { type Stoppable, stoppable } from '../stoppable.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Codec, concatBytes, type KeyLike, type KeyRange, keyId, toBytes, wireRange } from '../values.ts';
import type { DeletionCause } from './causes.ts';
import { type Change, ChangeQueue } from './changes.ts';
import type { WatchEvent } from './events.ts';
import type { WatchStreamPool } from './stream-pool.ts';
import { Watch } from './watch.ts';

/**
 * A map that mirrors a range, without the keys of locks, until it is closed.
 * @example
 * await using config = await client.view({ prefix: 'config/' }, json<Config>());
 * config.get('config/db')?.value.host;
 * for await (const { keyText, kv } of config.changes()) reload(keyText, kv?.value);
 */
export class View<T = Uint8Array> implements AsyncDisposable {
  readonly #map = new Map<string, KeyValue<T>>();
  readonly #watch: Watch<T>;
  readonly #subscribers = new Set<ChangeQueue<T>>();
  readonly #isLeftOut: (kv: KeyValue<T>) => boolean;
  #revision: bigint;
  #ready = true;
  /** The subscribers have been ended. After `close`, that happens a moment later. */
  #closed = false;
  #failure: LeaseError | undefined;

  private constructor(
    pool: WatchStreamPool,
    range: KeyRange,
    codec: Codec<T> | undefined,
    initial: Page<T>,
    { withLocks }: RangeOptions,
  ) {
    const { namespace } = pool.context;
    // Locks keep their keys among the data. A view hides those, unless it has `withLocks` or is of a single key.
    const hidesLocks = leavesOutLocks({ ...wireRange(range, namespace), withLocks });
    this.#isLeftOut = ({ key, lease, bytes }) =>
      hidesLocks && isLockKey({ key: concatBytes(namespace, key), lease, value: bytes });
    for (const kv of initial.items) if (!this.#isLeftOut(kv)) this.#map.set(keyId(kv.key), kv);
    this.#revision = initial.revision;
    // Progress events advance the view's revision while its keys do not change.
    this.#watch = new Watch<T>(pool, range, { from: initial.revision + 1n, codec, progress: true });
    void this.#follow();
  }

  /** @internal Resolves once the view holds all current keys. Rejects if they cannot be read in time. */
  static async open<T>(
    pool: WatchStreamPool,
    range: KeyRange,
    codec: Codec<T> | undefined,
    settings: RangeOptions & CallSettings,
  ): Promise<View<T>> {
    return new View(pool, range, codec, await listAll(pool.context, range, { ...settings, codec }), settings);
  }

  /** Reads a key from the map, without a request; undefined if it does not exist. */
  get(key: KeyLike): KeyValue<T> | undefined {
    return this.#map.get(keyId(toBytes(key)));
  }

  /** Whether the key exists in the map. */
  has(key: KeyLike): boolean {
    return this.#map.has(keyId(toBytes(key)));
  }

  /** Number of keys. */
  get size(): number {
    return this.#map.size;
  }

  /** All current keys, in byte order. */
  entries(): readonly KeyValue<T>[] {
    const sorted = [...this.#map].sort(([a], [b]) => (a < b ? -1 : 1));
    return sorted.map(([, kv]) => kv);
  }

  /** The map holds all changes up to this revision; the cluster may be ahead. */
  get revision(): bigint {
    return this.#revision;
  }

  /**
   * True while the map follows its range, false after `close` or a failure. While the cluster is unreachable it stays
   * true, and the map may be stale.
   */
  get ready(): boolean {
    return this.#ready;
  }

  /** The error that ended the view; undefined after `close`. */
  get failure(): LeaseError | undefined {
    return this.#failure;
  }

  /**
   * Yields the changes from this call on, coalesced to the latest per key. No change is lost between `entries()` and
   * the first read. The loop ends without an error when the view is closed, the signal aborts or you leave it; it
   * throws if the view fails. Close the iterator if you do not read it to the end.
   */
  changes({ signal }: { readonly signal?: AbortSignal } = {}): Stoppable<Change<T>> {
    return stoppable(signal, (stop) => iterateChanges(this.subscribe(stop)));
  }

  /** @internal Queues the changes from this call on, until the signal aborts. */
  subscribe(signal: AbortSignal): ChangeQueue<T> {
    const changes = new ChangeQueue<T>();
    this.#subscribers.add(changes);
    if (this.#closed) changes.end(this.#failure, 'keepUnread');
    onAbort(signal, () => {
      this.#subscribers.delete(changes);
      changes.end(undefined, 'discardUnread');
    });
    return changes;
  }

  /** Stops updating the view. Its contents remain readable. */
  close(): void {
    this.#ready = false;
    this.#watch.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async #follow(): Promise<void> {
    try {
      for (let batch = await this.#watch.batch(); batch !== undefined; batch = await this.#watch.batch()) {
        for (const event of batch) this.#apply(event);
      }
    } catch (error) {
      this.#failure = wrapError(error);
    }
    this.#ready = false;
    this.#closed = true;
    for (const subscriber of this.#subscribers) subscriber.end(this.#failure, 'keepUnread');
    this.#subscribers.clear();
  }

  #apply(event: WatchEvent<T>): void {
    this.#revision = event.revision;
    if (event.type === 'put') this.#set(keyId(event.key), event.kv);
    else if (event.type === 'delete') this.#set(keyId(event.key), undefined, event.cause);
    else if (event.type === 'resync') this.#replace(event.items);
  }

  /** Turns the full list of a `resync`, which follows a compaction, into the changes that the view has missed. */
  #replace(items: readonly KeyValue<T>[]): void {
    const deleted = new Set(this.#map.keys());
    for (const kv of items) {
      const id = keyId(kv.key);
      deleted.delete(id);
      if (this.#map.get(id)?.modRevision !== kv.modRevision) this.#set(id, kv);
    }
    for (const id of deleted) this.#set(id, undefined);
  }

  #set(id: string, stored: KeyValue<T> | undefined, cause?: DeletionCause): void {
    const kv = stored !== undefined && this.#isLeftOut(stored) ? undefined : stored;
    const prev = this.#map.get(id);
    if (kv === undefined) this.#map.delete(id);
    else this.#map.set(id, kv);
    const keyText = (kv ?? prev)?.keyText;
    // The key was not in the view, and still is not.
    if (keyText === undefined) return;
    for (const subscriber of this.#subscribers) subscriber.add(id, { keyText, kv, prev, cause });
  }
}

// Makes these methods check their arguments against the usages, which their errors quote.
checkMethods(View.prototype, [
  'view.get(key)',
  'view.has(key)',
  'for await (const change of view.changes({ signal }?))',
]);

async function* iterateChanges<T>(changes: ChangeQueue<T>): AsyncGenerator<Change<T>, void, undefined> {
  while (await changes.untilUnread()) {
    for (const change of changes.take()) yield change;
  }
}
