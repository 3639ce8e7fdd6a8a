/**
 * Buffers events between a stream and a slower reader. It accepts every event, but reports when it is full; the watch
 * is then cancelled on the member, and created again once the buffer is half empty.
 */
import type { LeaseError } from '../errors.ts';

/** The buffer is full above either limit, and low at half of both. */
const eventsMax = 8_192;
const bytesMax = 8 * 1024 * 1024;

interface Entry<E> {
  readonly event: E;
  readonly sizeBytes: number;
}

export class EventBuffer<E> {
  /** Entries before `#head` have been read and are undefined. */
  #entries: (Entry<E> | undefined)[] = [];
  #head = 0;
  #totalBytes = 0;
  #ended: { readonly error: LeaseError | undefined } | undefined;
  #waiters: (() => void)[] = [];

  get full(): boolean {
    return this.#size() > eventsMax || this.#totalBytes > bytesMax;
  }

  get low(): boolean {
    return this.#size() <= eventsMax / 2 && this.#totalBytes <= bytesMax / 2;
  }

  push(event: E, sizeBytes: number): void {
    if (this.#ended !== undefined) return;
    this.#entries.push({ event, sizeBytes });
    this.#totalBytes += sizeBytes;
    this.#wake();
  }

  /** Closes the buffer. With `keepUnread`, readers first get the unread events. Then comes the error, or undefined. */
  end(error: LeaseError | undefined, unread: 'keepUnread' | 'discardUnread'): void {
    if (this.#ended !== undefined) return;
    this.#ended = { error };
    if (unread === 'discardUnread') this.#clear();
    this.#wake();
  }

  /** Waits for the next event; undefined at the end. */
  async shift(): Promise<E | undefined> {
    while (this.#size() === 0) if (!(await this.#waitForChange())) return undefined;
    const entry = this.#entries[this.#head] as Entry<E>;
    this.#entries[this.#head++] = undefined;
    this.#totalBytes -= entry.sizeBytes;
    if (this.#head === this.#entries.length) this.#clear();
    else if (this.#head >= eventsMax) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
    return entry.event;
  }

  /** Waits for an event, and returns all buffered ones; undefined at the end. */
  async drain(): Promise<readonly E[] | undefined> {
    while (this.#size() === 0) if (!(await this.#waitForChange())) return undefined;
    const events = this.#entries.slice(this.#head).flatMap((entry) => (entry === undefined ? [] : [entry.event]));
    this.#clear();
    return events;
  }

  #size(): number {
    return this.#entries.length - this.#head;
  }

  /**
   * Returns false at a normal end, and throws the error passed to `end`. Another reader may take the event that ends
   * the wait.
   */
  #waitForChange(): Promise<boolean> | false {
    if (this.#ended?.error !== undefined) throw this.#ended.error;
    return this.#ended === undefined && new Promise((resolve) => this.#waiters.push(() => resolve(true)));
  }

  #clear(): void {
    this.#entries = [];
    this.#head = 0;
    this.#totalBytes = 0;
  }

  #wake(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}
