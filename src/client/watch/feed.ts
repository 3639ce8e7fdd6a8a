/**
 * Buffers events between a stream and a slower reader. It accepts every event, but reports when it is full; the watch then leaves the
 * stream until the buffer is low again.
 */
import type { LeaseError } from '../errors.ts';

/** The feed is full beyond either limit, and low at half of both. */
const eventsMax = 8_192;
const bytesMax = 8 * 1024 * 1024;

interface Entry<E> {
  readonly event: E;
  readonly bytes: number;
}

export class Feed<E> {
  /** Entries before `#at` have been read and are undefined. */
  #entries: (Entry<E> | undefined)[] = [];
  #at = 0;
  #bytes = 0;
  #ended: { readonly error: LeaseError | undefined } | undefined;
  #waiting: (() => void)[] = [];

  get full(): boolean {
    return this.#size() > eventsMax || this.#bytes > bytesMax;
  }

  get low(): boolean {
    return this.#size() <= eventsMax / 2 && this.#bytes <= bytesMax / 2;
  }

  push(event: E, bytes: number): void {
    if (this.#ended !== undefined) return;
    this.#entries.push({ event, bytes });
    this.#bytes += bytes;
    this.#wake();
  }

  /** Adds no more events. Unread ones can still be read, unless `now` drops them; then readers get the error, or undefined. */
  end(error: LeaseError | undefined, now: boolean): void {
    if (this.#ended !== undefined) return;
    this.#ended = { error };
    if (now) this.#clear();
    this.#wake();
  }

  /** Waits for the next event; undefined at the end. */
  async shift(): Promise<E | undefined> {
    await this.#some();
    const entry = this.#entries[this.#at];
    if (entry === undefined) return undefined;
    this.#entries[this.#at++] = undefined;
    this.#bytes -= entry.bytes;
    if (this.#at === this.#entries.length) this.#clear();
    else if (this.#at >= eventsMax) {
      this.#entries = this.#entries.slice(this.#at);
      this.#at = 0;
    }
    return entry.event;
  }

  /** Waits for an event, and returns all buffered ones; undefined at the end. */
  async drain(): Promise<readonly E[] | undefined> {
    await this.#some();
    const events = this.#entries.slice(this.#at).flatMap((entry) => (entry === undefined ? [] : [entry.event]));
    this.#clear();
    return events.length === 0 ? undefined : events;
  }

  #size(): number {
    return this.#entries.length - this.#at;
  }

  /** Resolves when there is an event, or at a normal end; rejects with the feed's error. */
  async #some(): Promise<void> {
    while (this.#size() === 0) {
      if (this.#ended?.error !== undefined) throw this.#ended.error;
      if (this.#ended !== undefined) return;
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  #clear(): void {
    this.#entries = [];
    this.#at = 0;
    this.#bytes = 0;
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}
