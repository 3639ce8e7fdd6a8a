/**
 * Tracks the deadlines of all RPCs with a single timer, which runs only while there are any. A deadline never fires
 * early, and at most one tick late.
 */
import { TimingWheel } from '../../base/collections/timing-wheel.ts';

export interface DeadlineListener {
  onDeadline(): void;
}

const tickMs = 5;
/** How many deadlines the wheel may move between its buckets in one tick. Any others are moved in the next. */
const movesPerTickMax = 100_000;

export class Deadlines {
  readonly #wheel = new TimingWheel(performance.now());
  /** Indexed by slot, which is the number that identifies a deadline in the wheel. Slots in `#free` are reused. */
  readonly #calls: (DeadlineListener | undefined)[] = [];
  readonly #free: number[] = [];
  #timer: NodeJS.Timeout | undefined;

  /** `dueMs` is a `performance.now()` time. Returns the slot for `remove`. */
  add(call: DeadlineListener, dueMs: number): number {
    const slot = this.#free.pop() ?? this.#calls.length;
    this.#calls[slot] = call;
    this.#wheel.set(slot, dueMs);
    this.#timer ??= setInterval(() => this.#tick(performance.now()), tickMs).unref();
    return slot;
  }

  remove(slot: number): void {
    this.#wheel.remove(slot);
    this.#calls[slot] = undefined;
    this.#free.push(slot);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #tick(nowMs: number): void {
    this.#wheel.advance(nowMs, movesPerTickMax);
    for (let slot = this.#wheel.peekDue(nowMs); slot !== -1; slot = this.#wheel.peekDue(nowMs)) {
      const call = this.#calls[slot];
      this.remove(slot);
      call?.onDeadline();
    }
    if (this.#free.length === this.#calls.length) this.close();
  }
}
