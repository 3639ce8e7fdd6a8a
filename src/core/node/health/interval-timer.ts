/**
 * Times the intervals between health reports. Silence is counted in intervals, so they must keep pace with the clock
 * even if a busy host delivers ticks late. If one of 200 ms is due at 200 and ends at 230, the next still ends at 400.
 * But if it ends at 900, the next ends at 1,050. The missed intervals are not made up for, because the peers would seem
 * to have been silent in all of them.
 */
import { reportsPerTimeout } from './peer-health.ts';

export class IntervalTimer {
  readonly #intervalMs: number;
  /** How much of an interval's lateness the next one makes up for. */
  readonly #latenessMsMax: number;
  #endMs = 0;

  constructor(ticksPerTimeout: number, tickMs: number) {
    this.#intervalMs = (ticksPerTimeout * tickMs) / reportsPerTimeout;
    // An interval ends only on a tick. Unless it is a whole number of ticks, even an idle member can be a tick late.
    const isWholeTicks = ticksPerTimeout % reportsPerTimeout === 0;
    this.#latenessMsMax = Math.max(this.#intervalMs / 4, isWholeTicks ? 0 : tickMs);
  }

  get endMs(): number {
    return this.#endMs;
  }

  beginNext(hostMs: number): void {
    this.#endMs = Math.max(this.#endMs, hostMs - this.#latenessMsMax) + this.#intervalMs;
  }
}
