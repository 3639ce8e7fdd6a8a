/**
 * Flow control for fragments, the pieces in which a large peer message is sent. On a slow link the kernel buffers megabytes, and a
 * heartbeat would wait behind them for seconds. A ping therefore follows each batch of fragments, and its pong acknowledges them.
 * Unacknowledged bytes are limited to what the link has recently delivered.
 */

/** The window is the number of bytes acknowledged in the last `sampleMs`, but at least `windowBytesMin`. */
const windowBytesMin = 512 * 1024;
const sampleMs = 200;

interface Batch {
  /** When its ping was sent or, for an acknowledged batch, when the pong arrived. */
  readonly atMs: number;
  readonly bytes: number;
}

export class FragmentWindow {
  #inFlightBytes = 0;
  readonly #inFlight: Batch[] = [];
  readonly #acknowledged: Batch[] = [];

  canSend(nowMs: number): boolean {
    if (this.#inFlightBytes < windowBytesMin) return true;
    this.#dropOldAcknowledged(nowMs);
    return this.#inFlightBytes < this.#acknowledged.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Records a batch of fragments that was followed by a ping. */
  recordSent(bytes: number, nowMs: number): void {
    this.#inFlightBytes += bytes;
    this.#inFlight.push({ atMs: nowMs, bytes });
  }

  /** Acknowledges all batches up to the ping sent at `sentMs`, because the peer may skip pongs. Returns whether there were any. */
  acknowledge(sentMs: number, nowMs: number): boolean {
    let bytes = 0;
    for (let next = this.#inFlight[0]; next !== undefined && next.atMs <= sentMs; next = this.#inFlight[0]) {
      bytes += next.bytes;
      this.#inFlight.shift();
    }
    if (bytes === 0) return false;
    this.#inFlightBytes -= bytes;
    this.#dropOldAcknowledged(nowMs);
    this.#acknowledged.push({ atMs: nowMs, bytes });
    return true;
  }

  #dropOldAcknowledged(nowMs: number): void {
    const batches = this.#acknowledged;
    while (batches[0] !== undefined && nowMs - batches[0].atMs > sampleMs) batches.shift();
  }
}
