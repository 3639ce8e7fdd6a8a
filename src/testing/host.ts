/**
 * A simulated process on its own machine, for a member or a client. It provides clocks and timers, and delivers
 * incoming messages, which are queued while the process is paused.
 *
 * All hosts share the virtual time of one `Timeline`, but each has its own clocks, which may drift. A host keeps its
 * timers in its own list, and puts only the earliest on the timeline, so that a pause can hold them all back.
 */
import type { Prng } from '../base/prng.ts';
import type { Clock, Timer } from '../client/clock.ts';
import type { Step, Timeline } from './timeline.ts';

/** What a process handles first after a pause: due timers or received messages. Node may do either. */
export type ResumeOrder = 'timers' | 'messages';

/** Start of all wall clocks, about 2026-01-01. */
const wallStartMs = 1_767_225_600_000;

/** Up to this many cancelled timers always stay in the list. Most are cancelled, so they are removed in batches. */
const cancelledKeptMax = 64;

interface PendingTimer {
  /** In ms of the monotonic clock. */
  readonly dueMs: number;
  callback: (() => void) | undefined;
}

export class Host implements Clock {
  /**
   * Set for the hosts of clients, because `client.close()` may send requests. Virtual time must then pass, even if the
   * test does not advance it.
   */
  advanceUntil?: (work: Promise<void>, withinMs: number) => Promise<void>;
  readonly name: string;
  readonly timeline: Timeline;
  readonly #prng: Prng;
  readonly #rate: number;
  /** The monotonic clock showed `#baseMs` at `#sinceMs` of virtual time. */
  #baseMs: number;
  #sinceMs: number;
  /** Lower bound of the monotonic clock: the due time of the last timer that ran. */
  #floorMs: number;
  #wallOffsetMs = 0;
  #paused = false;
  #suspended = false;
  #stopped = false;
  /** Counts the calls of `stop`. */
  #stops = 0;
  /** Earliest first. */
  #timers: PendingTimer[] = [];
  /** Approximate number of cancelled timers still in the list. */
  #cancelledCount = 0;
  /** The callback on the timeline that will run the earliest timer. */
  #nextStep: Step | undefined;
  #inbox: (() => void)[] = [];

  /** `rate`: milliseconds on its clocks per millisecond of virtual time. */
  constructor(name: string, timeline: Timeline, prng: Prng, rate: number, startMs: number) {
    this.name = name;
    this.timeline = timeline;
    this.#prng = prng;
    this.#rate = rate;
    this.#baseMs = startMs;
    this.#floorMs = startMs;
    this.#sinceMs = timeline.nowMs;
  }

  monotonicMs(): number {
    const elapsedMs = this.#suspended ? 0 : (this.timeline.nowMs - this.#sinceMs) * this.#rate;
    return Math.max(this.#floorMs, this.#baseMs + elapsedMs);
  }

  /** Continues while the host is suspended. */
  wallMs(): number {
    return Math.floor(wallStartMs + this.timeline.wallOffsetMs + this.timeline.nowMs * this.#rate + this.#wallOffsetMs);
  }

  random(): number {
    return this.#prng.unit();
  }

  after(delayMs: number, callback: () => void): Timer {
    // Whole milliseconds and at least one, as in Node.
    const waitMs = Number.isFinite(delayMs) ? Math.max(1, Math.ceil(delayMs)) : Number.MAX_SAFE_INTEGER;
    const timer: PendingTimer = { dueMs: this.monotonicMs() + waitMs, callback };
    if (!this.#stopped) {
      const index = this.#countDueBy(timer.dueMs);
      this.#timers.splice(index, 0, timer);
      if (index === 0) this.#scheduleNextStep();
    }
    return {
      cancel: () => {
        if (timer.callback === undefined) return;
        timer.callback = undefined;
        this.#cancelledCount++;
        if (this.#cancelledCount > cancelledKeptMax && this.#cancelledCount > this.#timers.length / 2) {
          this.#removeCancelled();
        }
      },
    };
  }

  /** Number of timers that will run. */
  get pending(): number {
    return this.#timers.filter(({ callback }) => callback !== undefined).length;
  }

  /** Like `setInterval`. */
  every(periodMs: number, callback: () => void): Timer {
    let timer: Timer;
    const repeat = (): void => {
      timer = this.after(periodMs, repeat);
      callback();
    };
    timer = this.after(periodMs, repeat);
    return { cancel: () => timer.cancel() };
  }

  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** True from `stop` until `start`. */
  get stopped(): boolean {
    return this.#stopped;
  }

  /** Delivers a message, or queues it while the process is paused. Drops it if the process is stopped. */
  receive(callback: () => void): void {
    if (this.#stopped) return;
    if (this.#paused) this.#inbox.push(callback);
    else callback();
  }

  /** Pauses the process; its clocks continue. */
  pause(): void {
    this.#paused = true;
    this.#scheduleNextStep();
  }

  /** Pauses the process and its monotonic clock, as when the machine sleeps. */
  suspend(): void {
    if (!this.#suspended) this.#setSuspended(true);
    this.pause();
  }

  /** Ends a pause. Due timers and received messages are handled now, one step after the other. */
  resume(first: ResumeOrder): void {
    if (!this.#paused) return;
    if (this.#suspended) this.#setSuspended(false);
    this.#paused = false;
    const inbox = this.#inbox.splice(0);
    const nowMs = this.monotonicMs();
    // With `messages` first, the due timers stay in the list, and `#scheduleNextStep` runs them after the messages.
    const due = first === 'timers' ? this.#timers.filter(({ dueMs }) => dueMs <= nowMs) : [];
    this.#timers = this.#timers.slice(due.length);
    // The process may be stopped and started before these steps run. They belong to the earlier process.
    const stops = this.#stops;
    for (const callback of [...due.map((timer) => () => this.#run(timer)), ...inbox]) {
      this.timeline.after(0, () => {
        if (this.#stops === stops) this.receive(callback);
      });
    }
    this.#scheduleNextStep();
  }

  /** Stops the process: no timer runs and no message arrives until `start`. */
  stop(): void {
    if (this.#suspended) this.#setSuspended(false);
    this.#stopped = true;
    this.#stops++;
    this.#paused = false;
    this.#timers = [];
    this.#inbox = [];
    this.timeline.cancel(this.#nextStep);
  }

  start(): void {
    this.#stopped = false;
  }

  /** Stops or restarts the monotonic clock at its current reading. */
  #setSuspended(suspended: boolean): void {
    this.#baseMs = this.monotonicMs();
    this.#sinceMs = this.timeline.nowMs;
    this.#suspended = suspended;
  }

  /** Counts the timers that are due at or before `timeMs`, by binary search. */
  #countDueBy(timeMs: number): number {
    let [low, high] = [0, this.#timers.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#timers[middle] as PendingTimer).dueMs <= timeMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #removeCancelled(): void {
    this.#timers = this.#timers.filter(({ callback }) => callback !== undefined);
    this.#cancelledCount = 0;
    this.#scheduleNextStep();
  }

  /** Schedules a timeline step for the earliest timer. */
  #scheduleNextStep(): void {
    this.timeline.cancel(this.#nextStep);
    this.#nextStep = undefined;
    const [first] = this.#timers;
    if (first === undefined || this.#paused) return;
    const delayMs = (first.dueMs - this.monotonicMs()) / this.#rate;
    // A timer with an infinite delay (see `after`) never runs.
    if (delayMs < Number.MAX_SAFE_INTEGER / 2) this.#nextStep = this.timeline.after(delayMs, () => this.#fireNext());
  }

  #fireNext(): void {
    const first = this.#timers.shift();
    this.#scheduleNextStep();
    if (first !== undefined) this.#run(first);
  }

  #run(timer: PendingTimer): void {
    // With clock drift there are rounding errors, so the clock may read slightly less than the timer's due time.
    this.#floorMs = Math.max(this.#floorMs, timer.dueMs);
    const { callback } = timer;
    timer.callback = undefined;
    callback?.();
  }
}
