/** Simulates HTTP/2 flow control for one direction of a stream. It counts unread bytes and applies backpressure to the sender. */

/** The receiver reports its reads in units of at least this size. */
const updateBytesMin = 16 * 1024;

export class Window {
  readonly #bytesMax: number;
  #bytes = 0;
  #unreported = 0;
  #closed = false;
  #waiters: (() => void)[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Counts sent bytes. Returns false if the sender should wait for `whenWritable`. */
  recordSent(bytes: number): boolean {
    this.#bytes += bytes;
    return this.#bytes < this.#bytesMax;
  }

  whenWritable(): Promise<void> {
    if (this.#closed || this.#bytes < this.#bytesMax / 2) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Counts read bytes at the receiver. Returns how many to report to the sender now, or 0. */
  recordRead(bytes: number): number {
    this.#unreported += bytes;
    if (this.#unreported < updateBytesMin) return 0;
    const increment = this.#unreported;
    this.#unreported = 0;
    return increment;
  }

  /** Applies the receiver's report on the sending side. */
  applyUpdate(bytes: number): void {
    this.#bytes -= bytes;
    if (this.#bytes < this.#bytesMax / 2) this.#wake();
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
