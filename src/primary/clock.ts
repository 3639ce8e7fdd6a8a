/**
 * The member's times, all from one reading of the host's monotonic clock per turn. Owns how a stall of this member affects them:
 *
 * - `leaseMs` follows the host's clock. Grants and renewals are dated by it, so that no deadline is ever early.
 * - `dueMs` decides which deadlines have come. A stall holds it back, so that renewals waiting in sockets are read before their leases fall
 *   due (L12); then it runs `catchUpFactor` times as fast until it has caught up (L4). Never ahead of `leaseMs`.
 * - `nowMs` serves timeouts of other members, which do not include our stalls.
 *
 * In a freeze the first two stand still, so that each lease has afterwards what it had before. Time is only ever taken away: that is a slow
 * clock, which ends no lease early (L1).
 */
import { lessorClockStepMsMax } from '../base/limits.ts';

/** At this factor, a host that repeatedly stands still for three quarters of the time still keeps up. */
const catchUpFactor = 5;

/** One per node; advanced once at the beginning of every turn, before any input is handled. */
export class LessorClock {
  #lastMonoMs: number | undefined;
  #hostMs = 0;
  #nowMs = 0;
  #leaseMs = 0;
  #dueMs = 0;
  /** The last record of what is left of a freeze, and when this member saw it. */
  #recordedMs = 0;
  #recordedAtMs = 0;
  #frozenAtMs = 0;

  /**
   * Takes a reading of the monotonic clock, in milliseconds with fractions. Returns `nowMs`. `waits`: a long command is applied, for
   * which some renewals wait, so no deadline comes, as in a stall. `frozenMs`: what the state says is left of a freeze.
   */
  advance(monoMs: number, waits = false, frozenMs = 0): number {
    // A clock that goes back (it must not) only delays deadlines.
    const passedMs = this.#lastMonoMs === undefined ? 0 : Math.max(0, monoMs - this.#lastMonoMs);
    this.#lastMonoMs = monoMs;
    this.#hostMs += passedMs;
    const stalled = passedMs > lessorClockStepMsMax;
    this.#nowMs += stalled ? lessorClockStepMsMax : passedMs;
    if (frozenMs !== this.#recordedMs) this.#recorded(frozenMs);
    if (frozenMs > 0) return this.#nowMs;
    this.#leaseMs += passedMs;
    if (waits) return this.#nowMs;
    this.#dueMs = Math.min(this.#leaseMs, this.#dueMs + (stalled ? lessorClockStepMsMax : passedMs * catchUpFactor));
    return this.#nowMs;
  }

  #recorded(frozenMs: number): void {
    if (this.#recordedMs === 0) this.#frozenAtMs = this.#hostMs;
    this.#recordedMs = frozenMs;
    this.#recordedAtMs = this.#hostMs;
  }

  /** All time since the first reading. */
  get hostMs(): number {
    return this.#hostMs;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  get leaseMs(): number {
    return this.#leaseMs;
  }

  get dueMs(): number {
    return this.#dueMs;
  }

  /** Total milliseconds lost in our stalls. */
  get stalledMs(): number {
    return this.#hostMs - this.#nowMs;
  }

  /** What is left of a freeze; 0 without one, and when it should end. */
  get frozenLeftMs(): number {
    return Math.max(0, this.#recordedMs - (this.#hostMs - this.#recordedAtMs));
  }

  /** How long the freeze that is on has lasted on this member. */
  get frozenForMs(): number {
    return this.#recordedMs === 0 ? 0 : this.#hostMs - this.#frozenAtMs;
  }
}
