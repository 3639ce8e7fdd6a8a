/**
 * Remembers when a member last sent its clients away. It does so when it stops serving new requests, and again when it
 * is cut off, which also ends the keep-alive streams. `delayPreface` is brief while that is recent.
 */

export class LastServing {
  /** Undefined until the member has served and stopped. Before that, it has sent no client away. */
  #stoppedMs: number | undefined;
  #wasCutOff = false;

  elapsedMs(nowMs: number): number {
    return this.#stoppedMs === undefined ? Number.POSITIVE_INFINITY : nowMs - this.#stoppedMs;
  }

  recordStop(nowMs: number): void {
    this.#stoppedMs = nowMs;
  }

  /** Call regularly. Only the start of a period in which the member is cut off counts. */
  observeCutOff(isCutOff: boolean, nowMs: number): void {
    if (isCutOff && !this.#wasCutOff && this.#stoppedMs !== undefined) this.recordStop(nowMs);
    this.#wasCutOff = isCutOff;
  }
}
