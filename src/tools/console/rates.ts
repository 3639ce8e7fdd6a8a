/** Converts the members' cumulative counters into rates. It uses neither the DOM nor a clock. */
import type { ClusterStatus, Report, Totals } from './api.ts';

/** The activity between two readings of the counters. */
export interface Rates {
  readonly atMs: number;
  /** Renewals per second, summed over all responding members. */
  readonly renewals: number;
  /** The number of leases that expired. */
  readonly expired: number;
  /** The average delay between the deadline and the expiry of a lease, or 0 if none expired. */
  readonly lagMs: number;
}

export const retentionMs = 5 * 60_000;
/** The interval at which each member appends a sample of its counters to `Report.history`. */
const sampleIntervalMs = 5_000;

export class RateHistory {
  /** Oldest first. */
  readonly rates: Rates[] = [];
  #last = new Map<string, Report>();

  /** Records a poll. */
  add({ members }: ClusterStatus, atMs: number): void {
    const before = this.#last;
    this.#last = new Map(members.flatMap(({ id, report }) => (report === undefined ? [] : [[id, report]])));
    if (this.rates.length === 0) this.rates.push(...backfill([...this.#last.values()], atMs));
    const sum = new IntervalSum();
    for (const [id, report] of this.#last) {
      const previous = before.get(id);
      // A member seen for the first time has no baseline.
      if (previous !== undefined) sum.add(previous, report);
    }
    // The server collects reports at most once a second, so a poll may repeat the previous counters.
    if (sum.hasAdvanced) this.rates.push(sum.toRates(atMs));
    while (this.rates[0] !== undefined && this.rates[0].atMs < atMs - retentionMs) this.rates.shift();
  }
}

/** Computes rates from the samples that members took before the first poll. */
function backfill(reports: readonly Report[], atMs: number): readonly Rates[] {
  const sums = new Map<number, IntervalSum>();
  for (const { history = [] } of reports) {
    history.forEach((totals, at) => {
      const previous = history[at - 1];
      if (previous === undefined) return;
      // Align samples by position, because members take them at slightly different times.
      const age = history.length - 1 - at;
      const sum = sums.get(age) ?? new IntervalSum();
      sums.set(age, sum);
      sum.add(previous, totals);
    });
  }
  return [...sums].sort(([a], [b]) => b - a).map(([age, sum]) => sum.toRates(atMs - age * sampleIntervalMs));
}

/** Sums the activity of all members during one interval. */
class IntervalSum {
  hasAdvanced = false;
  #renewals = 0;
  #expired = 0;
  #lagMs = 0;

  add(previous: Totals, now: Totals): void {
    const seconds = increase(previous, now, 'up_ms') / 1000;
    this.hasAdvanced ||= seconds > 0;
    if (seconds > 0) this.#renewals += increase(previous, now, 'renewals') / seconds;
    this.#expired += increase(previous, now, 'expiries');
    this.#lagMs += increase(previous, now, 'expiry_lag_ms');
  }

  toRates(atMs: number): Rates {
    const [expired, lagMs] = [this.#expired, this.#lagMs];
    return { atMs, renewals: this.#renewals, expired, lagMs: expired === 0 ? 0 : lagMs / expired };
  }
}

/** A counter that decreased was reset by a restart. */
function increase(before: Totals, now: Totals, counter: keyof Totals): number {
  const [previous, current] = [Number(before[counter] ?? 0), Number(now[counter] ?? 0)];
  return current < previous ? current : current - previous;
}
