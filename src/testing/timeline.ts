/**
 * Virtual time: a queue of steps (scheduled callbacks), ordered by time and then by insertion. It keeps a fingerprint of all steps that
 * have run, so that tests can check that two runs were identical.
 */
import { hashBytes } from '../base/binary/hash.ts';

export interface Step {
  readonly atMs: number;
  /** The order of insertion. */
  readonly seq: number;
  /** Undefined once the step is cancelled. */
  run: (() => void) | undefined;
}

export class Timeline {
  #nowMs = 0;
  #seq = 0;
  #quiet = false;
  /** A binary heap: each step is due before the two at 2i + 1 and 2i + 2. */
  #heap: Step[] = [];
  readonly #hashInput = new Float64Array(4);
  readonly #hashInputBytes = new Uint8Array(this.#hashInput.buffer);
  readonly #hash = new Uint32Array(4);

  get nowMs(): number {
    return this.#nowMs;
  }

  at(atMs: number, run: () => void): Step {
    const step: Step = { atMs: Math.max(atMs, this.#nowMs), seq: this.#seq++, run };
    this.#push(step);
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
    while (this.#heap[0] !== undefined && this.#heap[0].run === undefined) this.#pop();
    return this.#heap[0]?.atMs;
  }

  /**
   * Marks the running step as quiet: it settled no promise and started no asynchronous work, so `Driver` (testing/driver.ts) can run the
   * next step without yielding to the event loop.
   */
  markQuiet(): void {
    this.#quiet = true;
  }

  /** Moves time to the next step and runs it. Returns true if the step was quiet. */
  runNext(): boolean {
    if (this.nextMs === undefined) return false;
    const step = this.#pop() as Step;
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

  #push(step: Step): void {
    const heap = this.#heap;
    let index = heap.length;
    heap.push(step);
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!isBefore(step, heap[parent] as Step)) break;
      heap[index] = heap[parent] as Step;
      index = parent;
    }
    heap[index] = step;
  }

  #pop(): Step | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || last === first) return first;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Step, heap[child] as Step)) child++;
      if (!isBefore(heap[child] as Step, last)) break;
      heap[index] = heap[child] as Step;
      index = child;
    }
    heap[index] = last;
    return first;
  }
}

function isBefore(a: Step, b: Step): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.seq < b.seq);
}
