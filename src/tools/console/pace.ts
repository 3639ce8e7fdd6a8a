/** Limits the time for which a repeated read occupies a member. It uses no clock. */

/** In the long run, a repeated read works for at most this part of the time. */
const timeShare = 0.05;
/** Every read is limited in size, so one that takes longer was waiting, as for a leader or a member that is down. */
const workMsMax = 1_000;
/** Time that was not used is saved for this long, so that a few slow reads delay no other. */
const savedMsMax = 60_000;

export class Pace {
  readonly #intervalMs: number;
  /** The time whose share the reads have used up. */
  #usedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Records a read that ended at `nowMs`, and returns when the next one is due. */
  next(nowMs: number, tookMs: number): number {
    this.#usedUntilMs = Math.max(this.#usedUntilMs, nowMs - savedMsMax) + Math.min(tookMs, workMsMax) / timeShare;
    return Math.max(nowMs + this.#intervalMs, this.#usedUntilMs);
  }
}
