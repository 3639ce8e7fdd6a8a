/**
 * Writes the output of a connection's streams round-robin, a few frames each. When the connection window reopens,
 * streams with the least to send go first, so that small responses do not wait behind large ones. Now and then,
 * the stream that has waited longest goes first instead.
 */

import type { FrameWriter } from './frame-writer.ts';
import { HpackEncoder } from './hpack/encoder.ts';
import type { Stream } from './stream.ts';

/** Consumed elements are removed from the queue in batches of this size. */
const consumedMax = 256;
/** How many streams may overtake the one that has waited longest for the window. */
const overtakingMax = 8;
/** A few overtaking streams can fill the window, so at every this many openings, none overtakes. */
const strictOpeningInterval = 4;
/** How many closed streams may stay in the queue without a cleanup. */
const closedMax = 256;

export class SendQueue {
  readonly encoder = new HpackEncoder();
  #ready: Stream[] = [];
  /** Index of the next stream in `#ready`. */
  #next = 0;
  /** Streams that wait for the connection window. */
  #blocked: Stream[] = [];
  /** How often the window has opened for waiting streams. */
  #openings = 0;
  /** Streams closed while queued, since the last cleanup. */
  #closedCount = 0;

  /** Queued streams, including closed ones. */
  get size(): number {
    return this.#ready.length - this.#next + this.#blocked.length;
  }

  add(stream: Stream): void {
    stream.queued = true;
    stream.waitingSinceOpening = this.#openings;
    this.#ready.push(stream);
  }

  /**
   * Counts a stream that closed while queued. Such a stream is never dequeued if the client neither reads nor opens the
   * window, so closed streams are removed once they may fill half of the queue.
   */
  onStreamClosed(): void {
    if (++this.#closedCount <= closedMax || 2 * this.#closedCount <= this.size) return;
    this.#closedCount = 0;
    // The stream at `#next` may be writing.
    const after = this.#next + 1;
    this.#ready = [...this.#ready.slice(0, after), ...this.#ready.slice(after).filter(isOpen)];
    this.#blocked = this.#blocked.filter(isOpen);
  }

  /** Queues the streams that waited for the connection's window. Returns whether there were any. */
  unblock(): boolean {
    if (this.#blocked.length === 0) return false;
    const oldest = this.#blocked.reduce((a, b) => (b.waitingSinceOpening < a.waitingSinceOpening ? b : a));
    const waiting = this.#blocked.sort((a, b) => a.unsentBytes - b.unsentBytes);
    const index = waiting.indexOf(oldest);
    const indexMax = ++this.#openings % strictOpeningInterval === 0 ? 0 : overtakingMax;
    if (index > indexMax) {
      waiting.copyWithin(indexMax + 1, indexMax, index);
      waiting[indexMax] = oldest;
    }
    for (const stream of waiting) this.#ready.push(stream);
    this.#blocked = [];
    return true;
  }

  /** Lets streams write until the writer is full. Returns whether more is left to write. */
  write(out: FrameWriter): boolean {
    while (this.#next < this.#ready.length) {
      const stream = this.#ready[this.#next] as Stream;
      const { unsentBytes } = stream;
      const reason = stream.closed ? 'idle' : stream.write(out, this.encoder);
      if (stream.unsentBytes < unsentBytes) stream.waitingSinceOpening = this.#openings;
      if (reason === 'full') return true;
      this.#next++;
      if (reason === 'yield') this.#ready.push(stream);
      else if (reason === 'connection') this.#blocked.push(stream);
      else {
        stream.queued = false;
        if (!stream.closed && stream.sendable) this.add(stream);
      }
      if (this.#next === consumedMax) {
        this.#ready.splice(0, consumedMax);
        this.#next = 0;
      }
    }
    this.#ready = [];
    this.#next = 0;
    return false;
  }
}

function isOpen(stream: Stream): boolean {
  return !stream.closed;
}
