/**
 * Encodes watch responses with events by hand. An event is encoded once and all its watchers share the bytes; a header is made once a
 * revision, a watch id once a watcher. All responses of a stream and turn leave together. `wire.WatchResponse` encodes responses without
 * events. A property test holds the bytes to those of protobufjs. Keeps W12: bytes kept for sharing are bounded.
 */
import { watchEventBytesKeptMax, watchRunBytesMax } from '../base/limits.ts';
import { finish } from '../base/steps.ts';
import type { Ending } from '../state/cause.ts';
import type { EventView } from '../state/events.ts';
import { FramedMessages } from './framed-messages.ts';
import { eventField, sharedBytesMin } from './key-value-encode.ts';
import { halvesFieldSize, halvesOf, putCopy, putHalvesField, putNumberField } from './proto-fields.ts';
import { grpcHeadBytes } from './transport.ts';
import { causeBytesMax, encodingCauses, noCauses } from './watch-causes.ts';

/** Events of one pull, encoded as WatchResponse's fields `events`, with tags and lengths. */
export class EventRun {
  readonly events: readonly EventView[];
  /** One for each event. */
  readonly pieces: readonly Uint8Array[];
  /** Size of all events. */
  readonly bytes: number;
  /** All events in one piece, once a second watcher gets them. */
  whole: Uint8Array | undefined;

  constructor(pieces: readonly Uint8Array[], events: readonly EventView[]) {
    this.pieces = pieces;
    this.events = events;
    let bytes = 0;
    for (const { length } of pieces) bytes += length;
    this.bytes = bytes;
  }

  /** Joins the events into one piece when a second watcher gets them, as one piece is copied faster. */
  join(): void {
    if (this.whole !== undefined) return;
    if (this.pieces.length === 1) {
      this.whole = this.pieces[0];
      return;
    }
    const whole = Buffer.allocUnsafe(this.bytes);
    this.#copy(whole, 0, 0, this.pieces.length);
    this.whole = whole;
  }

  /** Writes the events from index `from` up to, not including, `to`; returns where they end. */
  put(bytes: Uint8Array, at: number, from: number, to: number): number {
    const { whole } = this;
    if (whole === undefined || to - from < this.pieces.length) return this.#copy(bytes, at, from, to);
    return putCopy(bytes, at, whole);
  }

  #copy(bytes: Uint8Array, start: number, from: number, to: number): number {
    let at = start;
    for (let index = from; index < to; index++) at = putCopy(bytes, at, this.pieces[index] as Uint8Array);
    return at;
  }
}

const noEvents = new EventRun([], []);
/** More would outlive V8's young generation. */
const keptEventsMax = 4_096;

/** Encoded events, kept for other watchers. One for all streams of a member. */
export class EventBytes {
  readonly #keptMax: number;
  #kept = new WeakMap<EventView, Uint8Array>();
  #keptBytes = 0;
  #encoded = 0;
  #lastEvents: readonly EventView[] | undefined;
  #lastRun = noEvents;

  constructor(keptMax = watchEventBytesKeptMax) {
    this.#keptMax = keptMax;
  }

  /** Number of events encoded so far. */
  get encoded(): number {
    return this.#encoded;
  }

  /** Bytes kept for other watchers. */
  get keptBytes(): number {
    return this.#keptBytes;
  }

  /** Encodes the events of a pull. Watchers that got the same list from the hub share the result. */
  run(events: readonly EventView[]): EventRun {
    if (events === this.#lastEvents) {
      this.#lastRun.join();
      return this.#lastRun;
    }
    const run = new EventRun(
      events.map((event) => this.#of(event)),
      events,
    );
    const keeps = run.bytes <= watchRunBytesMax;
    this.#lastEvents = keeps ? events : undefined;
    this.#lastRun = keeps ? run : noEvents;
    return run;
  }

  #of(event: EventView): Uint8Array {
    const known = this.#kept.get(event);
    if (known !== undefined) return known;
    const bytes = eventField(eventsNumber, event);
    this.#encoded++;
    if (this.#keptBytes + bytes.length > this.#keptMax || this.#encoded % keptEventsMax === 0) {
      // Old events are not needed again, and any others are soon encoded again.
      this.#kept = new WeakMap();
      this.#keptBytes = 0;
    }
    if (bytes.length > this.#keptMax) return bytes;
    this.#kept.set(event, bytes);
    this.#keptBytes += bytes.length;
    return bytes;
  }
}

/** An encoded field that many responses share. */
export type FieldBytes = Uint8Array;

/** The field `watch_id` of a response; empty for id 0. */
export function watchIdField(id: bigint): FieldBytes {
  const { hi, lo } = halvesOf(id);
  const bytes = new Uint8Array(halvesFieldSize(hi, lo));
  putHalvesField(bytes, 0, watchIdNumber, hi, lo);
  return bytes;
}

/** All of a response but its events. */
export interface ResponseFrame {
  /** From `Headers.field`. */
  readonly header: FieldBytes;
  /** From `watchIdField`. */
  readonly watchId: FieldBytes;
  /** With the fields of `watch-causes.ts`. */
  readonly withCauses?: boolean;
}

/** A response that is not yet written: events `from` up to, not including, `to` of a run. */
interface Part {
  readonly frame: ResponseFrame;
  readonly run: EventRun;
  readonly from: number;
  readonly to: number;
  readonly fragment: boolean;
  readonly causes: FieldBytes;
}

const watchIdNumber = 2;
export const fragmentNumber = 7;
export const eventsNumber = 11;

/** Responses of one stream that go out together. */
export class WatchResponses {
  #parts: Part[] = [];
  #bytes = 0;

  /** Size of the waiting responses, heads included. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Adds one response with all events of the run. */
  add(frame: ResponseFrame, run: EventRun): void {
    this.#add(frame, run, 0, run.pieces.length, false, run.bytes);
  }

  /**
   * Adds the response split as in etcd (v3rpc/watch.go): whole if it is smaller than `bytesMax` or has one event. Otherwise each part takes
   * events while it stays below, at least one, and all but the last are marked.
   */
  addFragmented(frame: ResponseFrame, run: EventRun, bytesMax: number): void {
    const { pieces } = run;
    const besides = frame.withCauses === true ? causeBytesMax : 0;
    if (frameSize(frame, false) + run.bytes + besides * pieces.length < bytesMax || pieces.length < 2) {
      this.add(frame, run);
      return;
    }
    const frameBytes = frameSize(frame, true);
    let from = 0;
    let partBytes = 0;
    for (const [at, { length }] of pieces.entries()) {
      if (at > from && frameBytes + partBytes + length + besides * (at + 1 - from) >= bytesMax) {
        this.#add(frame, run, from, at, true, partBytes);
        from = at;
        partBytes = 0;
      }
      partBytes += length;
    }
    this.#add(frame, run, from, pieces.length, false, partBytes);
  }

  /** Writes all responses; undefined if there are none. */
  take(): FramedMessages | undefined {
    if (this.#parts.length === 0) return undefined;
    let sharedBytes = 0;
    for (const part of this.#parts) sharedBytes += sharedOf(part)?.length ?? 0;
    const messages = new FramedMessages(this.#bytes - sharedBytes);
    for (const part of this.#parts) putResponse(messages, part);
    this.#parts = [];
    this.#bytes = 0;
    return messages;
  }

  #add(frame: ResponseFrame, run: EventRun, from: number, to: number, fragment: boolean, eventBytes: number): void {
    const endingAt = (index: number): Ending | undefined => run.events[from + index]?.ending;
    const causes = frame.withCauses === true ? finish(encodingCauses(to - from, endingAt)) : noCauses;
    this.#parts.push({ frame, run, from, to, fragment, causes });
    this.#bytes += grpcHeadBytes + frameSize(frame, fragment) + causes.length + eventBytes;
  }
}

export function frameSize({ header, watchId }: ResponseFrame, fragment: boolean): number {
  return header.length + watchId.length + (fragment ? 2 : 0);
}

/** Events of a response in one shared piece, if sending that beats a copy. */
function sharedOf({ run, from, to }: Part): Uint8Array | undefined {
  return run.bytes >= sharedBytesMin && to - from === run.pieces.length ? run.whole : undefined;
}

function putResponse(messages: FramedMessages, part: Part): void {
  const { frame, run, from, to, fragment, causes } = part;
  const { bytes } = messages;
  let at = putCopy(bytes, messages.at, frame.header);
  at = putCopy(bytes, at, frame.watchId);
  if (fragment) at = putNumberField(bytes, at, fragmentNumber, 1);
  at = putCopy(bytes, at, causes);
  const shared = sharedOf(part);
  if (shared !== undefined) messages.closeWith(at, shared);
  else messages.close(run.put(bytes, at, from, to));
}
