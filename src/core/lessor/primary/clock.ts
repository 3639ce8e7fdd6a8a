/**
 * Derives three clocks from one reading of the host's monotonic clock per turn. They differ in how they treat a stall
 * of this process, which is the part of a gap between two readings that exceeds `lessorClockStepMsMax`. `time.ts`
 * defines them.
 *
 * `dueMs` is `leaseMs` less the stalls that do not count yet. Each counts after at most `stallGraceMsMax` on the
 * `nowMs` clock, so the lag does not accumulate, however often the process stalls (L4). A freeze stops `leaseMs` and
 * `dueMs`, so every lease keeps its remaining TTL. That is equivalent to a slow clock, which cannot expire a lease
 * early (L1).
 * Invariants: L1 (no early expiry), L4 (timely expiry), L12 (renewed leases survive leader pauses).
 */

import { lessorClockStepMsMax } from '../../../base/limits.ts';
import { type ActiveTime, addMs, type DueTime, type LeaseTime, TIME_ZERO } from './time.ts';

/** A stall counts towards expiry after this fraction of its gap, but after `stallGraceMsMax` at the latest. */
const stallGraceRatio = 1 / 4;
const stallGraceMsMax = 1_000;

interface Stall {
  readonly ms: number;
  /** The `nowMs` from which it counts towards expiry. */
  readonly graceEndMs: ActiveTime;
}

/** One per node; advanced once at the beginning of every turn, before any input is handled. */
export class LessorClock {
  #lastMonoMs: number | undefined;
  #hostMs = 0;
  #nowMs: ActiveTime = TIME_ZERO;
  #leaseMs: LeaseTime = TIME_ZERO;
  #dueMs: DueTime = TIME_ZERO;
  /** The stalls not yet in `dueMs`. There are at most four, as each advances `nowMs` by `lessorClockStepMsMax`. */
  #stalls: Stall[] = [];
  /** The remaining duration of the freeze in the replicated state, and when this member first saw that value. */
  #freezeRemainingMs = 0;
  #freezeUpdatedAtMs = 0;
  /** The `hostMs` at which this member first saw the current freeze. */
  #frozenAtMs = 0;

  /**
   * Advances to a reading of the monotonic clock, in fractional milliseconds, and returns `nowMs`. `frozenMs` is the
   * replicated remaining duration of a freeze.
   */
  advance(monoMs: number, frozenMs = 0): ActiveTime {
    // A clock that goes back (it must not) only delays deadlines.
    const elapsedMs = this.#lastMonoMs === undefined ? 0 : Math.max(0, monoMs - this.#lastMonoMs);
    this.#lastMonoMs = monoMs;
    this.#hostMs += elapsedMs;
    this.#nowMs = addMs(this.#nowMs, Math.min(elapsedMs, lessorClockStepMsMax));
    if (frozenMs !== this.#freezeRemainingMs) this.#updateFreeze(frozenMs);
    if (frozenMs > 0) return this.#nowMs;
    this.#leaseMs = addMs(this.#leaseMs, elapsedMs);
    if (elapsedMs > lessorClockStepMsMax) this.#recordStall(elapsedMs);
    this.#dueMs = Math.max(this.#dueMs, this.#leaseMs - this.#uncountedStallsMs()) as DueTime;
    return this.#nowMs;
  }

  #recordStall(gapMs: number): void {
    const graceMs = Math.min(gapMs * stallGraceRatio, stallGraceMsMax);
    this.#stalls.push({ ms: gapMs - lessorClockStepMsMax, graceEndMs: addMs(this.#nowMs, graceMs) });
  }

  /** Forgets the stalls whose grace period has ended, and returns the total duration of the others. */
  #uncountedStallsMs(): number {
    if (this.#stalls.length === 0) return 0;
    this.#stalls = this.#stalls.filter(({ graceEndMs }) => graceEndMs > this.#nowMs);
    return this.#stalls.reduce((sum, { ms }) => sum + ms, 0);
  }

  #updateFreeze(frozenMs: number): void {
    if (this.#freezeRemainingMs === 0) this.#frozenAtMs = this.#hostMs;
    this.#freezeRemainingMs = frozenMs;
    this.#freezeUpdatedAtMs = this.#hostMs;
  }

  /** The time since the first reading, including stalls and freezes. */
  get hostMs(): number {
    return this.#hostMs;
  }

  get nowMs(): ActiveTime {
    return this.#nowMs;
  }

  get leaseMs(): LeaseTime {
    return this.#leaseMs;
  }

  get dueMs(): DueTime {
    return this.#dueMs;
  }

  /** The total duration of this process's stalls. */
  get stalledMs(): number {
    return this.#hostMs - this.#nowMs;
  }

  /** The remaining duration of the freeze, or 0 if there is none or it is due to end. */
  get frozenLeftMs(): number {
    return Math.max(0, this.#freezeRemainingMs - (this.#hostMs - this.#freezeUpdatedAtMs));
  }

  /** How long the current freeze has lasted on this member. */
  get frozenForMs(): number {
    return this.#freezeRemainingMs === 0 ? 0 : this.#hostMs - this.#frozenAtMs;
  }
}
