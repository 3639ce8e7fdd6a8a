/**
 * One process on its own host, a member's or a client's: its clocks, its timers, and its incoming messages, which wait during a pause.
 * Decides whether and when a step of the process runs, not what it does.
 */
import type { Prng } from '../base/prng.ts';
import type { Clock, Timer } from '../client/clock.ts';
import type { Step, Timeline } from './timeline.ts';

/** What a process handles first after a pause: due timers or received messages. Node may do either. */
export type ResumeOrder = 'timers' | 'messages';

/** Start of all wall clocks, about 2026-01-01. */
const wallStartMs = 1_767_225_600_000;

/** Maximum number of cancelled timers in the list; most are cancelled, so they are removed in batches. */
const cancelledKeptMax = 64;

interface Waiting {
  /** In ms of the monotonic clock. */
  readonly dueMs: number;
  step: (() => void) | undefined;
}

export class Host implements Clock {
  /** Set for the hosts of clients, so that `client.close()` also completes while the test does not advance time. */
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
  #wallOffMs = 0;
  #stands = false;
  #suspended = false;
  #gone = false;
  /** Earliest first. */
  #timers: Waiting[] = [];
  /** Approximate number of cancelled timers still in the list. */
  #cancelled = 0;
  #alarm: Step | undefined;
  #held: (() => void)[] = [];

  /** `rate`: milliseconds on its clocks per millisecond of virtual time. */
  constructor(name: string, timeline: Timeline, prng: Prng, rate = 1, startMs = 0) {
    this.name = name;
    this.timeline = timeline;
    this.#prng = prng;
    this.#rate = rate;
    this.#baseMs = startMs;
    this.#floorMs = startMs;
    this.#sinceMs = timeline.nowMs;
  }

  // ── its clocks ───────────────────────────────────────────────────────────────────────────────────────────────────────

  monotonicMs(): number {
    const passedMs = this.#suspended ? 0 : (this.timeline.nowMs - this.#sinceMs) * this.#rate;
    return Math.max(this.#floorMs, this.#baseMs + passedMs);
  }

  /** Continues while the host is suspended. */
  wallMs(): number {
    return Math.floor(wallStartMs + this.timeline.nowMs * this.#rate + this.#wallOffMs);
  }

  random(): number {
    return this.#prng.unit();
  }

  after(delayMs: number, step: () => void): Timer {
    // Whole milliseconds and at least one, as in Node.
    const waitMs = Number.isFinite(delayMs) ? Math.max(1, Math.ceil(delayMs)) : Number.MAX_SAFE_INTEGER;
    const waiting: Waiting = { dueMs: this.monotonicMs() + waitMs, step };
    if (!this.#gone) {
      const at = this.#timers.findLastIndex(({ dueMs }) => dueMs <= waiting.dueMs) + 1;
      this.#timers.splice(at, 0, waiting);
      if (at === 0) this.#arm();
    }
    return {
      cancel: () => {
        if (waiting.step === undefined) return;
        waiting.step = undefined;
        this.#cancelled++;
        if (this.#cancelled > cancelledKeptMax && this.#cancelled > this.#timers.length / 2) this.#tidy();
      },
    };
  }

  /** Number of timers that will run. */
  get pending(): number {
    return this.#timers.filter(({ step }) => step !== undefined).length;
  }

  /** Like `setInterval`. */
  every(periodMs: number, step: () => void): Timer {
    let timer: Timer;
    const again = (): void => {
      timer = this.after(periodMs, again);
      step();
    };
    timer = this.after(periodMs, again);
    return { cancel: () => timer.cancel() };
  }

  jumpWall(byMs: number): void {
    this.#wallOffMs += byMs;
  }

  // ── standing still ───────────────────────────────────────────────────────────────────────────────────────────────────

  get stands(): boolean {
    return this.#stands;
  }

  /** True if the process has ended or has not started. */
  get gone(): boolean {
    return this.#gone;
  }

  /** Delivers a message: at once, or after a pause. Dropped if the process is gone. */
  receive(step: () => void): void {
    if (this.#gone) return;
    if (this.#stands) this.#held.push(step);
    else step();
  }

  /** Pauses the process; its clocks continue. */
  pause(): void {
    this.#stands = true;
    this.#arm();
  }

  /** Pauses the process and its monotonic clock, as when the machine sleeps. */
  suspend(): void {
    if (!this.#suspended) this.#rebase(true);
    this.pause();
  }

  /** Ends a pause. Due timers and received messages are handled now, one step after the other. */
  resume(first: ResumeOrder): void {
    if (!this.#stands) return;
    if (this.#suspended) this.#rebase(false);
    this.#stands = false;
    const held = this.#held;
    this.#held = [];
    const nowMs = this.monotonicMs();
    const due = first === 'timers' ? this.#timers.filter(({ dueMs }) => dueMs <= nowMs) : [];
    this.#timers = this.#timers.slice(due.length);
    for (const waiting of due) this.timeline.after(0, () => this.receive(() => this.#run(waiting)));
    for (const step of held) this.timeline.after(0, () => this.receive(step));
    this.#arm();
  }

  /** Ends the process: no timer runs and no message arrives until `begin`. */
  end(): void {
    if (this.#suspended) this.#rebase(false);
    this.#gone = true;
    this.#stands = false;
    this.#timers = [];
    this.#held = [];
    this.#alarm?.cancel();
  }

  begin(): void {
    this.#gone = false;
  }

  #rebase(suspended: boolean): void {
    this.#baseMs = this.monotonicMs();
    this.#sinceMs = this.timeline.nowMs;
    this.#suspended = suspended;
  }

  #tidy(): void {
    this.#timers = this.#timers.filter(({ step }) => step !== undefined);
    this.#cancelled = 0;
    this.#arm();
  }

  /** Sets the alarm for the earliest timer. */
  #arm(): void {
    this.#alarm?.cancel();
    this.#alarm = undefined;
    const [first] = this.#timers;
    if (first === undefined || this.#stands) return;
    const inMs = (first.dueMs - this.monotonicMs()) / this.#rate;
    if (inMs < Number.MAX_SAFE_INTEGER / 2) this.#alarm = this.timeline.after(inMs, () => this.#ring());
  }

  #ring(): void {
    const first = this.#timers.shift();
    this.#arm();
    if (first !== undefined) this.#run(first);
  }

  #run(waiting: Waiting): void {
    // Rates are fractions, so the clock may read slightly less than the timer's due time.
    this.#floorMs = Math.max(this.#floorMs, waiting.dueMs);
    const { step } = waiting;
    waiting.step = undefined;
    step?.();
  }
}
