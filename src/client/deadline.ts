/** The time limit and the signal of one operation, which all its RPCs and waits share. */
import type { Clock } from './clock.ts';
import type { WaitLimit } from './transport/wait-limit.ts';
import { type Duration, durationMs } from './values.ts';

/** What a deadline needs of `CallSettings`. */
interface Limits {
  readonly signal?: AbortSignal | undefined;
  readonly timeout?: Duration | undefined;
  readonly deadline?: Deadline | undefined;
}

export class Deadline implements WaitLimit {
  readonly signal: AbortSignal | undefined;
  /** May be infinite. */
  readonly totalMs: number;
  /** The caller chose the timeout, so it also runs while the operation waits behind others that get responses. */
  readonly isChosenByCaller: boolean;
  /** In monotonic ms. */
  atMs: number;
  readonly #clock: Clock;

  constructor(clock: Clock, totalMs: number, signal: AbortSignal | undefined, isChosenByCaller = true) {
    this.signal = signal;
    this.totalMs = totalMs;
    this.isChosenByCaller = isChosenByCaller;
    this.atMs = clock.monotonicMs() + totalMs;
    this.#clock = clock;
  }

  /** Returns the deadline of the operation that these settings belong to, or starts one. */
  static of({ clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number }, settings: Limits): Deadline {
    const { deadline, signal, timeout } = settings;
    const isChosenByCaller = timeout !== undefined;
    return (
      deadline ??
      new Deadline(clock, isChosenByCaller ? durationMs(timeout, 'timeout') : timeoutMs, signal, isChosenByCaller)
    );
  }

  /** The time that is left. */
  get timeoutMs(): number {
    return Math.max(0, this.atMs - this.#clock.monotonicMs());
  }
}
