/**
 * An independent model of each member's lessor clock (L12), computed from its monotonic clock and the times of its
 * turns. Grants and renewals are timed by `nowMs`, and deadlines are compared with `dueMs`. Of a longer gap between two
 * turns, `dueMs` counts 250 ms at once. It counts the rest when the member has run for a quarter of the gap, or for 1 s
 * if that is less. Load has no effect on it (L4).
 */
import type { MemberId } from '../../../../src/core/raft/entry.ts';

export interface LessorTime {
  readonly nowMs: number;
  readonly dueMs: number;
}

interface Clock {
  /** Reads the host's monotonic clock. */
  readonly read: () => number;
  /** The reading at the last turn. */
  monoMs: number | undefined;
  nowMs: number;
  dueMs: number;
  /** The time that `dueMs` has yet to count, each part with the running time that must pass first. */
  withheld: { readonly ms: number; waitMs: number }[];
  /** Whether leases were frozen at the end of the last turn, which pauses this clock (L17). */
  isFrozen: boolean;
}

const stallMs = 250;
const waitMsMax = 1_000;

export class LessorTimes {
  readonly #clocks = new Map<MemberId, Clock>();

  /** Lessor time continues from the previous boot, so that all times of one member are comparable. */
  booted(id: MemberId, read: () => number): void {
    const { nowMs } = this.of(id);
    this.#clocks.set(id, { read, monoMs: undefined, nowMs, dueMs: nowMs, withheld: [], isFrozen: false });
  }

  /** Whether the member has had a turn since it booted. */
  hasStarted(id: MemberId): boolean {
    return this.#clocks.get(id)?.monoMs !== undefined;
  }

  /** Advances the clock for the current turn. */
  turn(id: MemberId): void {
    const clock = this.#clocks.get(id);
    if (clock === undefined) return;
    const monoMs = clock.read();
    const passedMs = monoMs - (clock.monoMs ?? monoMs);
    clock.monoMs = monoMs;
    for (const part of clock.withheld) part.waitMs -= Math.min(passedMs, stallMs);
    if (clock.isFrozen) return;
    clock.nowMs += passedMs;
    if (passedMs > stallMs) clock.withheld.push({ ms: passedMs - stallMs, waitMs: Math.min(passedMs / 4, waitMsMax) });
    clock.withheld = clock.withheld.filter(({ waitMs }) => waitMs > 0);
    clock.dueMs = clock.withheld.reduce((dueMs, { ms }) => dueMs - ms, clock.nowMs);
  }

  /** Called at boot and after each turn. */
  setFrozen(id: MemberId, isFrozen: boolean): void {
    const clock = this.#clocks.get(id);
    if (clock !== undefined) clock.isFrozen = isFrozen;
  }

  /** Returns the `nowMs` that a turn starting now would use. */
  currentMs(id: MemberId): number {
    const clock = this.#clocks.get(id);
    if (clock?.isFrozen === true) return clock.nowMs;
    return clock === undefined ? 0 : clock.nowMs + clock.read() - (clock.monoMs ?? clock.read());
  }

  /** Returns the time as of the member's last turn. */
  of(id: MemberId): LessorTime {
    const { nowMs = 0, dueMs = 0 } = this.#clocks.get(id) ?? {};
    return { nowMs, dueMs };
  }
}

/** Adds the server's margin for clocks that run up to 1/500 fast. */
export function withDriftMargin(ttlMs: number): number {
  return ttlMs + Math.ceil(ttlMs / 500);
}
