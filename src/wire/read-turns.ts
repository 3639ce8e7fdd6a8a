/**
 * Decides when large reads run: at once while there are few, otherwise some at a time, with callers in turn and other work in between.
 * Without this, a thousand reads of a megabyte released by one quorum round would all be encoded before a heartbeat or the first answer
 * leaves. Counts bytes of answers; knows no service.
 */
import { answerBytesPerTurnMax, readsPerTurnMax } from '../base/limits.ts';
import { type Steps, stepsMsMax } from '../base/steps.ts';
import { RightOfWay } from './right-of-way.ts';
import type { Soon } from './waiter.ts';

/** A step takes about a millisecond, as encoding so many bytes does. */
const stepBytes = answerBytesPerTurnMax / 4;

/** A caller's reads go in runs, whose answers share one write of its socket, but a turn has room for so many callers. */
const callersPerTurnMin = 8;

const now = Promise.resolve();

export class ReadTurns {
  readonly rightOfWay = new RightOfWay();
  /** Waiting reads by caller; the first caller is next. */
  readonly #waiting = new Map<string, (() => void)[]>();
  readonly #bytesMax: number;
  #spentBytes = 0;
  #taken = 0;
  /** Largest recent answer, halved in each turn. */
  #largestBytes = 0;
  #due = false;
  /** When this turn's first reads were let go. */
  #beganMs = 0;

  constructor(bytesMax = answerBytesPerTurnMax) {
    this.#bytesMax = bytesMax;
  }

  /** Resolves when it is the caller's turn. `caller` may be any name. */
  take(caller: string): Promise<void> {
    if (this.#takesNow()) return now;
    return new Promise<void>((resolve) => {
      const before = this.#waiting.get(caller);
      if (before === undefined) this.#waiting.set(caller, [resolve]);
      else before.push(resolve);
      this.#schedule();
    });
  }

  /** Runs `read` in the caller's turn: at once, if that is now. */
  inTurn<T>(caller: string, read: () => Soon<T>): Soon<T> {
    return this.#takesNow() ? read() : this.take(caller).then(read);
  }

  /** Resolves when the caller may do the next step of long work, which counts like encoding some bytes. */
  async step(caller: string): Promise<void> {
    this.spent(stepBytes);
    await this.goOn(caller);
    // A last step asks for no further one. Unnoticed, twice as many of them would go in each turn.
    this.#largestBytes = Math.max(this.#largestBytes, stepBytes);
  }

  /** Resolves when the caller may go on with a long answer, behind small calls. */
  goOn(caller: string): Promise<void> {
    return this.rightOfWay.pause()?.then(() => this.take(caller)) ?? this.take(caller);
  }

  /** Does long work, in turns with other callers. */
  async work<T>(steps: Steps<T>, caller: string): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      await this.step(caller);
    }
  }

  /** Counts an answer of `bytes`. A large one ends a turn that has had its time. */
  spent(bytes: number): void {
    this.#spentBytes += bytes;
    if (bytes >= stepBytes && this.#isLong()) this.#spentBytes = this.#bytesMax;
    this.#largestBytes = Math.max(this.#largestBytes, bytes);
    this.#schedule();
  }

  #takesNow(): boolean {
    if (this.#spentBytes >= this.#bytesMax || this.#taken >= readsPerTurnMax || this.#waiting.size > 0) return false;
    // Counted at once, as many reads may ask before the first answer is made.
    if (this.#taken++ === 0) this.#beganMs = performance.now();
    this.#schedule();
    return true;
  }

  #isLong(): boolean {
    return this.#taken > 0 && performance.now() - this.#beganMs > stepsMsMax;
  }

  #schedule(): void {
    if (this.#due) return;
    this.#due = true;
    setImmediate(() => this.#run());
  }

  /** Releases as many reads as fit if all are like the largest recent answer. They run after this returns. */
  #run(): void {
    this.#due = false;
    this.#spentBytes = 0;
    this.#taken = 0;
    this.#beganMs = performance.now();
    const fit = Math.floor(this.#bytesMax / Math.max(1, this.#largestBytes));
    let left = Math.min(readsPerTurnMax, Math.max(1, fit));
    const runMax = Math.ceil(left / callersPerTurnMin);
    this.#largestBytes = Math.floor(this.#largestBytes / 2);
    // A caller with more reads goes behind all others.
    for (const [caller, waiters] of this.#waiting) {
      this.#waiting.delete(caller);
      const run = waiters.splice(0, Math.min(left, runMax));
      if (waiters.length > 0) this.#waiting.set(caller, waiters);
      for (const next of run) next();
      this.#taken += run.length;
      left -= run.length;
      if (left === 0) break;
    }
    if (this.#waiting.size > 0) this.#schedule();
  }
}

/** Shared by all, like the event loop. */
export const readTurns = new ReadTurns();
