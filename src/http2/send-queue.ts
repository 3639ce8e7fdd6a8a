/**
 * Schedules the output of a connection's streams round-robin, a few frames each. When the connection window reopens,
 * streams with the least to send go first, so that small responses do not wait behind large ones.
 */

import type { FrameWriter } from './frame-writer.ts';
import { HpackEncoder } from './hpack/encoder.ts';
import type { Stream } from './stream.ts';

/** Consumed elements are removed from the queue in batches of this size. */
const consumedMax = 256;
/** How many streams may overtake the one that has waited longest for the window. */
const overtakingMax = 8;
/** How many closed streams may stay in the queue without a cleanup. */
const closedMax = 256;

export class SendQueue {
  readonly encoder = new HpackEncoder();
  #ready: Stream[] = [];
  /** Index of the next stream in `#ready`. */
  #next = 0;
  /** Streams that wait for the connection window, oldest first. */
  #blocked: Stream[] = [];
  /** Streams closed while queued, since the last cleanup. */
  #closedCount = 0;

  /** Queued streams, including closed ones. */
  get size(): number {
    return this.#ready.length - this.#next + this.#blocked.length;
  }

  add(stream: Stream): void {
    stream.queued = true;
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
    const [oldest] = this.#blocked;
    if (oldest === undefined) return false;
    const waiting = this.#blocked.sort((a, b) => a.unsentBytes - b.unsentBytes);
    const index = waiting.indexOf(oldest);
    if (index > overtakingMax) {
      waiting.copyWithin(overtakingMax + 1, overtakingMax, index);
      waiting[overtakingMax] = oldest;
    }
    for (const stream of waiting) this.#ready.push(stream);
    this.#blocked = [];
    return true;
  }

  /** Lets streams write until the writer is full. Returns whether more is left to write. */
  write(out: FrameWriter): boolean {
    while (this.#next < this.#ready.length) {
      const stream = this.#ready[this.#next] as Stream;
      const reason = stream.closed ? 'idle' : stream.write(out, this.encoder);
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
