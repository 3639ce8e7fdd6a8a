/** The watchers of one watch stream, and their ids, which are valid only on that stream. */

import { type Linked, LinkedQueue } from '../../../base/collections/linked-queue.ts';
import type { Watcher } from '../../../core/state/watch/watcher.ts';
import type { Sparse } from '../wire/codec.ts';
import type { FieldBytes } from '../wire/encode/watch-responses.ts';
import type { WatchResponse } from '../wire/messages.ts';

/** The watch id of a rejected creation, or of a progress response for all watchers. */
export const noWatchId = -1;

export interface StreamWatcher extends Linked<StreamWatcher> {
  readonly id: bigint;
  /** `id`, encoded. */
  readonly idField: FieldBytes;
  readonly watcher: Watcher;
  /** Whether the client has asked for periodic progress responses. */
  readonly progressNotify: boolean;
  /** Whether the client accepts the events of one revision in several responses. */
  readonly fragment: boolean;
  /** No event was sent since the last periodic progress response was due. */
  isIdle: boolean;
}

export class StreamWatchers {
  readonly live = new Map<bigint, StreamWatcher>();
  /** Those with events to pull, in round-robin order. While there are any, the stream is blocked or scheduled. */
  readonly lagging = new LinkedQueue<StreamWatcher>();
  /** Ids of watchers ended by compaction. They stay taken until the client cancels them too, as in etcd. */
  readonly compacted = new Set<bigint>();
  #nextId = 0n;

  get count(): number {
    return this.live.size + this.compacted.size;
  }

  isTaken(id: bigint): boolean {
    return this.live.has(id) || this.compacted.has(id);
  }

  /** A client that requests 0 gets a generated id. Those count up and are not used twice. */
  chooseId(requestedId: bigint): bigint {
    if (requestedId !== 0n) return requestedId;
    while (this.isTaken(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }
}

/** The parts of `WatchStream` through which progress responses are sent. */
export interface ProgressStream {
  readonly watchers: StreamWatchers;
  /** Whether the client has yet to read earlier responses, so that no events are sent. */
  readonly isBlocked: boolean;
  readonly isClosed: boolean;
  send(response: Sparse<WatchResponse>): void;
  /** Sends the events that are due, and then calls `sendIfRequested`. */
  scheduleSend(): void;
}
