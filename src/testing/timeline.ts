/**
 * Virtual time: a queue of steps (scheduled callbacks), ordered by time and then by insertion. It keeps a fingerprint
 * of all steps that have run, so that tests can check that two runs were identical.
 */
import { hashBytes } from '../base/binary/hash.ts';
import { heapPop, heapPush } from '../client/heap.ts';

export interface Step {
  readonly atMs: number;
  /** The order of insertion. */
  readonly seq: number;
  /** Undefined once the step is cancelled. */
  run: (() => void) | undefined;
}

export class Timeline {
  /** Added to the wall clock of every host. */
  wallOffsetMs = 0;
  #nowMs = 0;
  #seq = 0;
  #quiet = false;
  #heap: Step[] = [];
  readonly #hashInput = new Float64Array(4);
  readonly #hashInputBytes = new Uint8Array(this.#hashInput.buffer);
  readonly #hash = new Uint32Array(4);

  get nowMs(): number {
    return this.#nowMs;
  }

  at(atMs: number, run: () => void): Step {
    const step: Step = { atMs: Math.max(atMs, this.#nowMs), seq: this.#seq++, run };
    heapPush(this.#heap, step, isBefore);
    return step;
  }

  after(delayMs: number, run: () => void): Step {
    return this.at(this.#nowMs + Math.max(0, delayMs), run);
  }

  cancel(step: Step | undefined): void {
    if (step !== undefined) step.run = undefined;
  }

  /** When the next step is due; undefined if there is none. */
  get nextMs(): number | undefined {
    while (this.#heap[0] !== undefined && this.#heap[0].run === undefined) heapPop(this.#heap, isBefore);
    return this.#heap[0]?.atMs;
  }

  /**
   * Marks the running step as quiet: it settled no promise and started no asynchronous work, so `Driver` can run the
   * next step without yielding to the event loop.
   */
  markQuiet(): void {
    this.#quiet = true;
  }

  /** Moves time to the next step and runs it. Returns true if the step was quiet. */
  runNext(): boolean {
    if (this.nextMs === undefined) return false;
    const step = heapPop(this.#heap, isBefore) as Step;
    this.#quiet = false;
    this.#nowMs = step.atMs;
    this.#record(step.seq);
    step.run?.();
    return this.#quiet;
  }

  /** Moves time to `atMs`; no step may be due before it. */
  moveTo(atMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, atMs);
  }

  /** Adds a number and the current time to the fingerprint. */
  #record(value: number): void {
    this.#hashInput[0] = this.#nowMs;
    this.#hashInput[1] = value;
    this.#hashInput[2] = this.#hash[0] as number;
    this.#hashInput[3] = this.#hash[1] as number;
    hashBytes(this.#hashInputBytes, 0, 32, this.#hash);
  }

  /** 16 hexadecimal digits; any difference in the times or the order of steps changes them. */
  get fingerprint(): string {
    return [this.#hash[0], this.#hash[1]].map((word) => (word as number).toString(16).padStart(8, '0')).join('');
  }

  clear(): void {
    this.#heap = [];
  }
}

function isBefore(a: Step, b: Step): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.seq < b.seq);
}
