/** Simulates HTTP/2 flow control for one direction of a stream. It counts unread bytes and applies backpressure. */

/** The receiver reports its reads in units of at least this size. */
const updateBytesMin = 16 * 1024;

/** The sender's side. */
export class SendWindow {
  readonly #bytesMax: number;
  #unreadBytes = 0;
  #closed = false;
  #waiters: (() => void)[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Counts sent bytes. Returns false if the sender should wait for `whenWritable`. */
  recordSent(bytes: number): boolean {
    this.#unreadBytes += bytes;
    return this.#unreadBytes < this.#bytesMax;
  }

  whenWritable(): Promise<void> {
    if (this.#closed || this.#unreadBytes < this.#bytesMax / 2) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Applies the receiver's report of the bytes that it has read. */
  applyUpdate(bytes: number): void {
    this.#unreadBytes -= bytes;
    if (this.#unreadBytes < this.#bytesMax / 2) this.#wake();
  }

  /** Releases all waiting senders. */
  end(): void {
    this.#closed = true;
    this.#wake();
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}

/** The receiver's side. */
export class ReadCounter {
  #unreportedBytes = 0;

  /** Counts read bytes. Returns how many to report to the sender now, or 0. */
  recordRead(bytes: number): number {
    this.#unreportedBytes += bytes;
    if (this.#unreportedBytes < updateBytesMin) return 0;
    const increment = this.#unreportedBytes;
    this.#unreportedBytes = 0;
    return increment;
  }
}
