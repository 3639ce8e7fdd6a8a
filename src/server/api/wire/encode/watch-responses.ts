/**
 * A hand-written encoder for watch responses with events. One change may go to thousands of watchers, so `EventCache`
 * encodes each event once for all of them, in bounded memory (W12). A response is then its `ResponseFrame` (the header
 * and the watch id) followed by those bytes. `WatchResponses` collects the responses of one stream, to write them
 * together. A property test compares the output with protobufjs, which also encodes the responses without events.
 * Invariants: W12 (slow watchers use bounded memory).
 */

import { bigIntFieldSize, numberField, putBigIntField, putCopy } from '../../../../base/binary/protobuf.ts';
import { watchCachedBatchBytesMax, watchEventCacheBytesMax } from '../../../../base/limits.ts';
import { runToCompletion } from '../../../../base/steps.ts';
import type { DeleteInfo } from '../../../../core/store/mvcc/delete-cause.ts';
import type { EventView } from '../../../../core/store/mvcc/events.ts';
import { FramedMessages, totalLength } from '../../../../transport/rpc/framed-messages.ts';
import { grpcPrefixBytes } from '../../../../transport/rpc/service.ts';
import { encodeEventField, sharedBytesMin } from './key-value.ts';
import { causeBytesMax, encodeCauses, noCauses } from './watch-causes.ts';

/**
 * A batch: the events that one `WatchHub.pull` returned for a watcher, each encoded as an `events` field of
 * WatchResponse with its tag and length.
 */
export class EncodedEvents {
  readonly events: readonly EventView[];
  /** One for each event. */
  readonly pieces: readonly Uint8Array[];
  readonly size: number;
  /** All events in one piece, once a second watcher gets them. */
  joined: Uint8Array | undefined;

  constructor(pieces: readonly Uint8Array[], events: readonly EventView[]) {
    this.pieces = pieces;
    this.events = events;
    this.size = totalLength(pieces);
  }

  /** Joins the events into one piece when a second watcher gets them, as one piece is copied faster. */
  join(): void {
    this.joined ??= this.pieces.length === 1 ? this.pieces[0] : Buffer.concat(this.pieces, this.size);
  }

  /** Writes the events from index `from` up to, not including, `to`; returns where they end. */
  put(bytes: Uint8Array, start: number, from: number, to: number): number {
    if (this.joined !== undefined && to - from === this.pieces.length) return putCopy(bytes, start, this.joined);
    let offset = start;
    for (let index = from; index < to; index++) offset = putCopy(bytes, offset, this.pieces[index] as Uint8Array);
    return offset;
  }
}

const noEvents = new EncodedEvents([], []);
/** With more entries, the cache would outlive V8's young generation, after which its buffers cost more to collect. */
const cachedEventsMax = 4_096;

/** Caches encoded events for other watchers. All streams of a member share one instance. */
export class EventCache {
  readonly #cachedBytesMax: number;
  #cache = new WeakMap<EventView, Uint8Array>();
  #cachedBytes = 0;
  #encodedCount = 0;
  #lastEvents: readonly EventView[] | undefined;
  #lastBatch = noEvents;

  constructor(cachedBytesMax = watchEventCacheBytesMax) {
    this.#cachedBytesMax = cachedBytesMax;
  }

  /** Number of events encoded so far. */
  get encodedCount(): number {
    return this.#encodedCount;
  }

  get cachedBytes(): number {
    return this.#cachedBytes;
  }

  /** Encodes events as a batch. Watchers that got the same list from the hub share the result. */
  encode(events: readonly EventView[]): EncodedEvents {
    if (events === this.#lastEvents) {
      this.#lastBatch.join();
      return this.#lastBatch;
    }
    const pieces = events.map((event) => this.#encodeEvent(event));
    const batch = new EncodedEvents(pieces, events);
    const isCacheable = batch.size <= watchCachedBatchBytesMax;
    this.#lastEvents = isCacheable ? events : undefined;
    this.#lastBatch = isCacheable ? batch : noEvents;
    return batch;
  }

  #encodeEvent(event: EventView): Uint8Array {
    const cached = this.#cache.get(event);
    if (cached !== undefined) return cached;
    const bytes = encodeEventField(eventsFieldNumber, event);
    this.#encodedCount++;
    if (this.#cachedBytes + bytes.length > this.#cachedBytesMax || this.#encodedCount % cachedEventsMax === 0) {
      // Clearing the whole cache is cheap: old events are not needed again, and recent ones are quickly re-encoded.
      this.#cache = new WeakMap();
      this.#cachedBytes = 0;
    }
    if (bytes.length > this.#cachedBytesMax) return bytes;
    this.#cache.set(event, bytes);
    this.#cachedBytes += bytes.length;
    return bytes;
  }
}

/** An encoded field that many responses share. */
export type FieldBytes = Uint8Array;

/** The field `watch_id` of a response; empty for id 0. */
export function watchIdField(id: bigint): FieldBytes {
  const bytes = new Uint8Array(bigIntFieldSize(id));
  putBigIntField(bytes, 0, watchIdFieldNumber, id);
  return bytes;
}

/** The parts of a response other than its events. */
export interface ResponseFrame {
  /** From `ResponseHeaders.field`. */
  readonly header: FieldBytes;
  /** From `watchIdField`. */
  readonly watchId: FieldBytes;
  /** Whether to say why each deleted key was deleted, such as the expiry of its lease (watch-causes.ts). */
  readonly withCauses?: boolean;
}

/** A response that is not yet written, with the events `[from, to)` of a batch. */
interface PendingResponse {
  readonly frame: ResponseFrame;
  readonly batch: EncodedEvents;
  readonly from: number;
  readonly to: number;
  readonly causes: FieldBytes;
}

const watchIdFieldNumber = 2;
export const eventsFieldNumber = 11;
/** `fragment: true`, which marks a response that lacks the last event of its batch. */
export const fragmentField = numberField(7, 1);

/** Collects the responses of one stream so that they are sent together. */
export class WatchResponses {
  #pending: PendingResponse[] = [];
  #bytes = 0;

  /** The size of the pending responses, including their gRPC prefixes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Adds one response with all events of the batch. */
  add(frame: ResponseFrame, batch: EncodedEvents): void {
    this.#add(frame, batch, 0, batch.pieces.length, batch.size);
  }

  /**
   * Adds a response, fragmented as in etcd (v3rpc/watch.go). It stays whole if it is smaller than `bytesMax` or has one
   * event. Otherwise each fragment takes as many events as keep it below that size, but at least one. All but the last
   * have `fragment` set.
   */
  addFragmented(frame: ResponseFrame, batch: EncodedEvents, bytesMax: number): void {
    const { pieces } = batch;
    const causeBytes = frame.withCauses === true ? causeBytesMax : 0;
    if (frameSize(frame) + batch.size + causeBytes * pieces.length < bytesMax || pieces.length < 2) {
      this.add(frame, batch);
      return;
    }
    const frameBytes = frameSize(frame) + fragmentField.length;
    let from = 0;
    let fragmentBytes = 0;
    for (const [index, { length }] of pieces.entries()) {
      if (index > from && frameBytes + fragmentBytes + length + causeBytes * (index + 1 - from) >= bytesMax) {
        this.#add(frame, batch, from, index, fragmentBytes);
        from = index;
        fragmentBytes = 0;
      }
      fragmentBytes += length;
    }
    this.#add(frame, batch, from, pieces.length, fragmentBytes);
  }

  /** Encodes and removes the pending responses. Returns undefined if there are none. */
  take(): FramedMessages | undefined {
    if (this.#pending.length === 0) return undefined;
    let sharedBytes = 0;
    for (const response of this.#pending) sharedBytes += sharedEvents(response)?.length ?? 0;
    const messages = new FramedMessages(this.#bytes - sharedBytes);
    for (const response of this.#pending) putResponse(messages, response);
    this.#pending = [];
    this.#bytes = 0;
    return messages;
  }

  #add(frame: ResponseFrame, batch: EncodedEvents, from: number, to: number, eventBytes: number): void {
    const getDeleteInfo = (index: number): DeleteInfo | undefined => batch.events[from + index]?.deleteInfo;
    const causes = frame.withCauses === true ? runToCompletion(encodeCauses(to - from, getDeleteInfo)) : noCauses;
    this.#pending.push({ frame, batch, from, to, causes });
    this.#bytes += grpcPrefixBytes + frameSize(frame) + causes.length + eventBytes;
    if (to < batch.pieces.length) this.#bytes += fragmentField.length;
  }
}

export function frameSize({ header, watchId }: ResponseFrame): number {
  return header.length + watchId.length;
}

/** Returns the events of a response as one shared buffer, if sending that is cheaper than copying it. */
function sharedEvents({ batch, from, to }: PendingResponse): Uint8Array | undefined {
  return batch.size >= sharedBytesMin && to - from === batch.pieces.length ? batch.joined : undefined;
}

function putResponse(messages: FramedMessages, response: PendingResponse): void {
  const { frame, batch, from, to, causes } = response;
  const { bytes } = messages;
  let offset = putCopy(bytes, messages.offset, frame.header);
  offset = putCopy(bytes, offset, frame.watchId);
  if (to < batch.pieces.length) offset = putCopy(bytes, offset, fragmentField);
  offset = putCopy(bytes, offset, causes);
  const shared = sharedEvents(response);
  if (shared !== undefined) messages.endMessageWith(offset, shared);
  else messages.endMessage(batch.put(bytes, offset, from, to));
}
