/**
 * Tracks the next revision that a watch must deliver. Fragments of a revision are buffered until the last one arrives,
 * so a stream that breaks in between causes neither gaps nor duplicates.
 */

import type { WatchResponse, Event as WireEvent } from '../../proto/generated/messages.ts';
import { getHeader } from '../wire/codec.ts';

/** Whose Watch service a stream uses. */
export type WatchServer = 'leasehold' | 'etcd';

export class Position {
  /** For a watch without a start revision, 0 until the server has created it. */
  #next: bigint;
  /** Events of the newest revision while more fragments are expected. */
  #fragments: WireEvent[] = [];

  constructor(next: bigint) {
    this.#next = next;
  }

  get next(): bigint {
    return this.#next;
  }

  /**
   * The revision to request. leasehold needs `next` itself, to tell whether the revision before it was lost. If `next`
   * is exactly the compacted revision, etcd accepts the watch but omits that revision's deletions. Starting one earlier
   * turns this silent gap into a compaction error. `take` drops the duplicate events.
   */
  start(server: WatchServer): bigint {
    return server === 'etcd' && this.#next > 1n ? this.#next - 1n : this.#next;
  }

  /** The server created the watch when `revision` was the newest. A watch without a start begins after it. */
  onCreated(revision: bigint): void {
    if (this.#next === 0n) this.#next = revision + 1n;
  }

  /** Returns the events that this response completes, in order and without duplicates. */
  take(response: WatchResponse): readonly WireEvent[] {
    if (response.events.length === 0) {
      // A progress notification for this watch means that no earlier events are outstanding. (Stream-wide progress may
      // run ahead.)
      if (this.#fragments.length === 0 && !response.fragment) this.#advancePast(getHeader(response).revision);
      return [];
    }
    const events = [...this.#fragments, ...response.events.filter((event) => eventRevision(event) >= this.#next)];
    const newest = events.at(-1);
    if (newest === undefined) return [];
    const completeCount = response.fragment
      ? events.findIndex((event) => eventRevision(event) === eventRevision(newest))
      : events.length;
    this.#fragments = events.slice(completeCount);
    this.#advancePast(response.fragment ? eventRevision(newest) - 1n : eventRevision(newest));
    return events.slice(0, completeCount);
  }

  /** Called when the stream ends. Incomplete revisions will be sent again. */
  discardFragments(): void {
    this.#fragments = [];
  }

  /** Continues after `revision`, at which the watch has listed all keys because its events were compacted. */
  restart(revision: bigint): void {
    this.#fragments = [];
    this.#next = revision + 1n;
  }

  #advancePast(revision: bigint): void {
    if (revision >= this.#next) this.#next = revision + 1n;
  }
}

function eventRevision({ kv }: WireEvent): bigint {
  return kv?.modRevision ?? 0n;
}
