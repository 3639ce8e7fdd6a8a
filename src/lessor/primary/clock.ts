/**
 * Derives three clocks from one reading of the host's monotonic clock per iteration (turn) of the Raft loop. They differ in how they treat
 * a stall of this process, which is the part of a gap between two readings that exceeds `lessorClockStepMsMax`:
 *
 * - `leaseMs` follows the host's clock. It timestamps grants and renewals, so no deadline is ever early.
 * - `dueMs` decides which deadlines have passed. It pauses in a stall, so that renewals waiting in sockets are read first (L12).
 * - `nowMs` excludes stalls, and is used for timeouts.
 *
 * After a stall, `dueMs` runs `catchUpFactor` times as fast until it reaches `leaseMs`, which it never exceeds (L4). A freeze, in which an
 * operator suspends expiry, stops `leaseMs` and `dueMs`, so every lease keeps its remaining TTL. That is equivalent to a slow clock, which
 * cannot expire a lease early (L1).
 * Invariants (docs/internals/invariants.md): L1 (no early expiry), L4 (timely expiry), L12 (renewed leases survive leader pauses).
 */
import { lessorClockStepMsMax } from '../../base/limits.ts';

/** With this factor, `dueMs` keeps up with `leaseMs` even if the process is stalled three quarters of the time. */
const catchUpFactor = 5;

/** One per node; advanced once at the beginning of every turn, before any input is handled. */
export class LessorClock {
  #lastMonoMs: number | undefined;
  #hostMs = 0;
  #nowMs = 0;
  #leaseMs = 0;
  #dueMs = 0;
  /** The remaining duration of the freeze in the replicated state, and when this member first saw that value. */
  #freezeRemainingMs = 0;
  #freezeUpdatedAtMs = 0;
  /** The `hostMs` at which this member first saw the current freeze. */
  #frozenAtMs = 0;

  /**
   * Advances to a reading of the monotonic clock, in fractional milliseconds, and returns `nowMs`. `holdExpiry` pauses `dueMs` while
   * renewals wait for a command that takes several turns to apply. `frozenMs` is the replicated remaining duration of a freeze.
   */
  advance(monoMs: number, holdExpiry = false, frozenMs = 0): number {
    // A clock that goes back (it must not) only delays deadlines.
    const elapsedMs = this.#lastMonoMs === undefined ? 0 : Math.max(0, monoMs - this.#lastMonoMs);
    this.#lastMonoMs = monoMs;
    this.#hostMs += elapsedMs;
    const stalled = elapsedMs > lessorClockStepMsMax;
    this.#nowMs += stalled ? lessorClockStepMsMax : elapsedMs;
    if (frozenMs !== this.#freezeRemainingMs) this.#updateFreeze(frozenMs);
    if (frozenMs > 0) return this.#nowMs;
    this.#leaseMs += elapsedMs;
    if (holdExpiry) return this.#nowMs;
    this.#dueMs = Math.min(this.#leaseMs, this.#dueMs + (stalled ? lessorClockStepMsMax : elapsedMs * catchUpFactor));
    return this.#nowMs;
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

  get nowMs(): number {
    return this.#nowMs;
  }

  get leaseMs(): number {
    return this.#leaseMs;
  }

  get dueMs(): number {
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
