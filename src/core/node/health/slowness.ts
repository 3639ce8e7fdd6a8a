/**
 * Distinguishes sustained latency from a spike with a cumulative sum (CUSUM): each sample adds the amount by which it
 * exceeds a threshold, and each sample below the threshold subtracts twice the difference. The higher the latency, the
 * sooner the sum reaches its limit. With the default election timeout, 900 ms is detected in about one second and 200
 * ms in six, while a single delay of 900 ms is ignored.
 */

export class SlownessDetector {
  readonly #timeoutMs: number;
  #sumMs = 0;
  /** Set when the sum reaches its limit, and cleared when it is back at 0. */
  isSlow = false;

  constructor(electionTimeoutMs: number) {
    this.#timeoutMs = electionTimeoutMs;
  }

  /** Adds a latency sample. Called five times per election timeout. */
  add(latencyMs: number, thresholdMs = slowThresholdMs(this.#timeoutMs)): void {
    const limitMs = 3 * this.#timeoutMs;
    const excessMs = Math.min(latencyMs, this.#timeoutMs) - thresholdMs;
    const changeMs = excessMs > 0 ? excessMs : 2 * excessMs;
    this.#sumMs = Math.max(0, Math.min(limitMs, this.#sumMs + changeMs));
    if (this.#sumMs === limitMs) this.isSlow = true;
    else if (this.#sumMs === 0) this.isSlow = false;
  }

  reset(): void {
    this.#sumMs = 0;
    this.isSlow = false;
  }
}

/** A latency up to this value is never considered slow. */
export function slowThresholdMs(electionTimeoutMs: number): number {
  return electionTimeoutMs / 10;
}
