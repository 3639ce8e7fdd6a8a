/**
 * Lets small calls pass long answers. A write or a renewal needs several turns of this member and of others, and would wait for a part of
 * the answer in each, and for a processor where they share few. So long answers pause until it is answered, for half of their time at most.
 * Calls that follow each other without a gap get one pause: more would slow the answers and help few.
 */

/** A pause ends after this long. */
const pauseMsMax = 8;

export class RightOfWay {
  /** Whether calls wait for the disk or for other members. */
  callsWait: () => boolean = () => false;
  /** Time without a pause that no pause has used up. */
  #earnedMs = 0;
  #countedMs = 0;
  /** Those that wait now have had their pause. */
  #hasPaused = false;
  #pause: Promise<void> | undefined;
  #end: (() => void) | undefined;

  /** Returns the pause that a long answer has to make now, if any. */
  pause(): Promise<void> | undefined {
    if (this.#pause !== undefined) return this.#pause;
    if (!this.callsWait()) this.#hasPaused = false;
    else if (!this.#hasPaused) this.#begin(performance.now());
    return this.#pause;
  }

  /** Call after each turn of the node. A pause ends once the turn's answers have left, unless other calls wait by then. */
  turned(): void {
    if (this.#pause !== undefined && !this.callsWait()) setImmediate(() => this.callsWait() || this.#end?.());
  }

  #begin(nowMs: number): void {
    this.#earnedMs = Math.min(4 * pauseMsMax, this.#earnedMs + nowMs - this.#countedMs);
    this.#countedMs = nowMs;
    if (this.#earnedMs < pauseMsMax) return;
    this.#pause = new Promise((resolve) => {
      const limit = setTimeout(() => this.#end?.(), pauseMsMax);
      this.#end = () => {
        clearTimeout(limit);
        this.#countedMs = performance.now();
        this.#hasPaused = this.callsWait();
        this.#earnedMs -= this.#countedMs - nowMs;
        this.#pause = undefined;
        this.#end = undefined;
        resolve();
      };
    });
  }
}
