/**
 * Bounds the reads in flight by the bytes that they will return. The size of a response is not known in advance, so the
 * capacity follows the size of recent responses.
 */
import type { Clock } from '../clock.ts';
import { Limiter } from '../limiter.ts';

const readsInFlightMin = 16;
/** Until responses have arrived, one is assumed to be this many times as large as `bytesPerCall`. */
const initialWeight = 8;
/** The expected size shrinks by this factor with each smaller response. */
const decay = 0.75;

export class ReadLimiter {
  readonly limiter: Limiter;
  readonly #callsMax: number;
  readonly #bytesPerCall: number;
  /** The size of the largest recent response. */
  #expectedBytes: number;

  /** It allows `callsMax` reads with responses of up to `bytesPerCall`, and fewer larger ones. */
  constructor(clock: Clock, callsMax: number, bytesPerCall: number) {
    this.#callsMax = callsMax;
    this.#bytesPerCall = bytesPerCall;
    this.#expectedBytes = initialWeight * bytesPerCall;
    this.limiter = new Limiter(clock, this.#capacity());
  }

  get areResponsesLarge(): boolean {
    return this.#expectedBytes > this.#bytesPerCall;
  }

  onResponse(bytes: number): void {
    this.#expectedBytes = Math.max(bytes, decay * this.#expectedBytes);
    this.limiter.capacity = this.#capacity();
  }

  #capacity(): number {
    const fitting = (this.#callsMax * this.#bytesPerCall) / this.#expectedBytes;
    return Math.max(readsInFlightMin, Math.min(this.#callsMax, fitting));
  }
}
