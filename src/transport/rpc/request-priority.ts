/**
 * Gives small requests priority over large responses. A write or renewal needs several turns (iterations of the Raft loop) on several
 * members. In each turn it would wait for a chunk of the large response, and also for a CPU if the members run on one small host. Large
 * responses therefore pause until such requests complete, for at most half of the time. If requests are still pending when a pause ends,
 * the next pause requires a moment without any: under constant load, pauses would slow the large responses for little gain.
 */

const pauseMsMax = 8;
const creditMsMax = 4 * pauseMsMax;

export class RequestPriority {
  /** Whether any request is waiting for the disk or for other members. */
  hasPendingRequests: () => boolean = () => false;
  /** The available pause time. It accrues while running and is spent while paused. */
  #creditMs = 0;
  #creditUpdatedMs = 0;
  /** Whether requests have been pending ever since the last pause ended. */
  #isBusySinceLastPause = false;
  #pause: Promise<void> | undefined;
  #endPause: (() => void) | undefined;

  /** Returns a promise to wait for if large responses must pause now. */
  pause(): Promise<void> | undefined {
    if (this.#pause !== undefined) return this.#pause;
    if (!this.hasPendingRequests()) this.#isBusySinceLastPause = false;
    else if (!this.#isBusySinceLastPause) this.#startPause(performance.now());
    return this.#pause;
  }

  /** Call after each turn of the node. Ends the pause once the turn's responses are sent, unless other requests are pending by then. */
  afterTurn(): void {
    if (this.#pause !== undefined && !this.hasPendingRequests())
      setImmediate(() => this.hasPendingRequests() || this.#endPause?.());
  }

  #startPause(nowMs: number): void {
    this.#creditMs = Math.min(creditMsMax, this.#creditMs + nowMs - this.#creditUpdatedMs);
    this.#creditUpdatedMs = nowMs;
    if (this.#creditMs < pauseMsMax) return;
    this.#pause = new Promise((resolve) => {
      const timer = setTimeout(() => this.#endPause?.(), pauseMsMax);
      this.#endPause = () => {
        clearTimeout(timer);
        this.#creditUpdatedMs = performance.now();
        this.#isBusySinceLastPause = this.hasPendingRequests();
        this.#creditMs -= this.#creditUpdatedMs - nowMs;
        this.#pause = undefined;
        this.#endPause = undefined;
        resolve();
      };
    });
  }
}
