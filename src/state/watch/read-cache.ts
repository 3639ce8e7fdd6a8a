/**
 * Caches the last read from the history. When many clients watch the same prefix, they share one scan and one event list, which the encoder
 * recognizes by identity. A hit requires the same range, filters and prev_kv option. Compaction invalidates the cache because it may hide
 * previous values. `WatchHub` (`hub.ts`) caches only batches of up to 1 MiB. Invariants (docs/internals/invariants.md): W7 (only matching
 * events), W8 (exact previous values), W9 (no watches below the compacted revision), W12 (slow watchers use bounded memory).
 */
import type { EventView } from '../mvcc/events.ts';
import type { Watcher } from './watcher.ts';

/** The result of one read: events of whole revisions, and the first revision not read. */
export interface EventBatch {
  readonly events: readonly EventView[];
  readonly next: number;
}

export class ReadCache {
  #watcher: Watcher | undefined;
  #from = 0;
  #last = 0;
  #bytesMax = 0;
  #compactRevision = 0;
  #batch: EventBatch | undefined;

  get(watcher: Watcher, last: number, bytesMax: number, compactRevision: number): EventBatch | undefined {
    const other = this.#watcher;
    const isHit =
      other !== undefined &&
      watcher.nextRevision === this.#from &&
      last === this.#last &&
      bytesMax === this.#bytesMax &&
      compactRevision === this.#compactRevision &&
      watcher.hasSameQuery(other);
    return isHit ? this.#batch : undefined;
  }

  set(watcher: Watcher, last: number, bytesMax: number, compactRevision: number, batch: EventBatch): void {
    this.#watcher = watcher;
    this.#from = watcher.nextRevision;
    this.#last = last;
    this.#bytesMax = bytesMax;
    this.#compactRevision = compactRevision;
    this.#batch = batch;
  }

  clear(): void {
    this.#watcher = undefined;
    this.#batch = undefined;
  }
}
