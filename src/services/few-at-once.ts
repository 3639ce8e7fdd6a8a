/**
 * Starts a few tasks at a time, in order. Whatever thousands of tasks hold while they run outlives the garbage collector's quick rounds; of
 * a few it is gone at once. A task that takes long keeps the others waiting for a moment only.
 */
import type { HostClock } from './host-clock.ts';

export interface Task {
  /** Resolves once it has ended; never rejects. */
  start(): Promise<void>;
}

/** The number grows from this one, as the first tasks run code that V8 has yet to compile. */
export const atOnceFirst = 4;
export const atOnceMax = 24;
/** After so long as many more are started, whatever became of the others. */
const patienceMs = 100;

export class FewAtOnce {
  readonly #clock: HostClock;
  #waiting: (Task | undefined)[] = [];
  /** The next of them to start. */
  #next = 0;
  #running = 0;
  #atOnce = atOnceFirst;
  #hurries = false;

  constructor(clock: HostClock) {
    this.#clock = clock;
  }

  add(task: Task): void {
    const isFirst = this.#waiting.length === 0;
    if (isFirst && this.#running < this.#atOnce) this.#start(task);
    else {
      if (isFirst) this.#hurry();
      this.#waiting.push(task);
    }
  }

  #start(task: Task): void {
    this.#running++;
    void task.start().then(this.#over);
  }

  readonly #over = (): void => {
    this.#running--;
    this.#allowMore(1);
    if (this.#running < this.#atOnce) this.#startNext(this.#atOnce - this.#running);
  };

  #allowMore(count: number): void {
    this.#atOnce = Math.min(this.#atOnce + count, atOnceMax);
  }

  #hurry(): void {
    if (this.#hurries) return;
    this.#hurries = true;
    this.#clock.after(patienceMs, () => {
      this.#hurries = false;
      this.#startNext(this.#atOnce);
      this.#allowMore(this.#atOnce);
      if (this.#waiting.length > 0) this.#hurry();
    });
  }

  #startNext(count: number): void {
    for (const end = Math.min(this.#next + count, this.#waiting.length); this.#next < end; ) {
      const task = this.#waiting[this.#next] as Task;
      this.#waiting[this.#next++] = undefined;
      this.#start(task);
    }
    if (this.#next < this.#waiting.length) return;
    this.#waiting = [];
    this.#next = 0;
  }
}
