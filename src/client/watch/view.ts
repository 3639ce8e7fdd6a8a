/**
 * A map that mirrors a range, from a listing and a watch that follows it. After a compaction it compares itself with a new listing, so that
 * followers still learn of every changed key.
 */
import { onAbort } from '../abort.ts';
import { LeaseError } from '../errors.ts';
import { listAll, type Page } from '../kv/pages.ts';
import type { KeyValue } from '../kv/views.ts';
import { type Stoppable, stoppable } from '../stoppable.ts';
import type { CallSettings } from '../transport/calls.ts';
import { bytesOf, type Codec, type KeyLike, type KeyRange, keyId } from '../values.ts';
import type { DeletionCause } from './causes.ts';
import { type Change, Changes } from './changes.ts';
import type { WatchEvent } from './events.ts';
import type { Lanes } from './lanes.ts';
import { Watch } from './watch.ts';

/**
 * A map that mirrors a range until it is closed.
 * @example
 * await using config = await client.view({ prefix: 'config/' }, json<Config>());
 * config.get('config/db')?.value.host;
 * for await (const { keyText, kv } of config.changes()) reload(keyText, kv?.value);
 */
export class View<T = Uint8Array> implements AsyncDisposable {
  readonly #map = new Map<string, KeyValue<T>>();
  readonly #watch: Watch<T>;
  readonly #followers = new Set<Changes<T>>();
  #revision: bigint;
  #over = false;
  #failure: LeaseError | undefined;

  private constructor(lanes: Lanes, range: KeyRange, codec: Codec<T> | undefined, listed: Page<T>) {
    for (const kv of listed.items) this.#map.set(keyId(kv.key), kv);
    this.#revision = listed.revision;
    this.#watch = new Watch<T>(lanes, range, { from: listed.revision + 1n, codec, progress: true });
    void this.#follow();
  }

  /** Resolves once it holds all current keys. Rejects with a `LeaseError` if they cannot be read in time. */
  static async open<T>(
    lanes: Lanes,
    range: KeyRange,
    codec: Codec<T> | undefined,
    settings: CallSettings,
  ): Promise<View<T>> {
    return new View(lanes, range, codec, await listAll(lanes.core, range, { ...settings, codec }));
  }

  /** Reads a key from the map, without a request; undefined if it does not exist. */
  get(key: KeyLike): KeyValue<T> | undefined {
    return this.#map.get(keyId(bytesOf(key)));
  }

  /** Whether the key exists in the map. */
  has(key: KeyLike): boolean {
    return this.#map.has(keyId(bytesOf(key)));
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
   * True while the map follows its range, false after `close` or a failure. While the cluster is unreachable it stays true, and the map may
   * be stale.
   */
  get ready(): boolean {
    return !this.#over;
  }

  /** The error that ended the view; undefined after `close`. */
  get failure(): LeaseError | undefined {
    return this.#failure;
  }

  /**
   * Changes from this call on, only the newest of each key. None is lost between `entries()` and the first read. The loop ends without an
   * error when the view is closed, the signal fires or you leave it; it throws if the view fails. Close it if you do not read it to its
   * end.
   */
  changes({ signal }: { readonly signal?: AbortSignal } = {}): Stoppable<Change<T>> {
    const changes = new Changes<T>();
    this.#followers.add(changes);
    if (this.#over) changes.end(this.#failure, false);
    return stoppable(signal, (stop) => {
      onAbort(stop, () => {
        this.#followers.delete(changes);
        changes.end(undefined, true);
      });
      return readingOf(changes);
    });
  }

  /** Stops following; the content stays. */
  close(): void {
    this.#watch.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async #follow(): Promise<void> {
    try {
      for (let batch = await this.#watch.batch(); batch !== undefined; batch = await this.#watch.batch())
        for (const event of batch) this.#apply(event);
    } catch (error) {
      this.#failure = error instanceof LeaseError ? error : new LeaseError('internal', String(error), { cause: error });
    }
    this.#over = true;
    for (const follower of this.#followers) follower.end(this.#failure, false);
    this.#followers.clear();
  }

  #apply(event: WatchEvent<T>): void {
    this.#revision = event.revision;
    switch (event.type) {
      case 'put':
        this.#set(keyId(event.key), event.kv);
        break;
      case 'delete':
        this.#set(keyId(event.key), undefined, event.cause);
        break;
      case 'resync':
        this.#replace(event.items);
        break;
      case 'progress':
        break;
    }
  }

  #replace(items: readonly KeyValue<T>[]): void {
    const gone = new Set(this.#map.keys());
    for (const kv of items) {
      const id = keyId(kv.key);
      gone.delete(id);
      if (this.#map.get(id)?.modRevision !== kv.modRevision) this.#set(id, kv);
    }
    for (const id of gone) this.#set(id, undefined);
  }

  #set(id: string, kv: KeyValue<T> | undefined, cause?: DeletionCause): void {
    const prev = this.#map.get(id);
    if (kv === undefined) this.#map.delete(id);
    else this.#map.set(id, kv);
    const keyText = (kv ?? prev)?.keyText;
    if (keyText === undefined) return;
    for (const follower of this.#followers) follower.add(id, { keyText, kv, prev, cause });
  }
}

async function* readingOf<T>(changes: Changes<T>): AsyncGenerator<Change<T>, void, undefined> {
  for (let change = await changes.next(); change !== undefined; change = await changes.next()) yield change;
}
