/**
 * The time series of a chaos run: faults, member roles, put latency and expiry lag. Times are in ms since the start of
 * the run.
 */

import { median, quantile } from '../../src/base/quantile.ts';
import { nowMs } from './now.ts';
import type { ExpiringLease } from './workload.ts';

/** One fault, from its injection until it is undone. */
export interface FaultEvent {
  readonly fault: string;
  /** The affected member's name, or `all`. */
  readonly hurt: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** The duration of the write outage, from the fault to the next acknowledged put. */
  readonly awayMs: number;
}

/** The role that a member reports, or `silent` if it does not respond. */
export type Role = 'leads' | 'follows' | 'leaderless' | 'silent';

export interface Span {
  readonly role: Role;
  readonly fromMs: number;
  toMs: number;
}

/** Summarizes the values of one second. `most` is their maximum. */
export interface Sample {
  readonly atMs: number;
  readonly count: number;
  readonly median: number;
  readonly most: number;
}

export interface Violation {
  readonly atMs: number;
  readonly text: string;
}

export interface Timeline {
  readonly strikes: readonly FaultEvent[];
  readonly members: readonly { readonly name: string; readonly spans: readonly Span[] }[];
  /** Milliseconds until a put was acknowledged. */
  readonly puts: readonly Sample[];
  /** Milliseconds from the end of a lease's TTL to the deletion of its key. */
  readonly lags: readonly Sample[];
  readonly violations: readonly Violation[];
}

const sampleMs = 1_000;

/** Aggregates values per second. They must be added in time order. */
export class TimeSeries {
  readonly #samples: Sample[] = [];
  #atMs = 0;
  #values: number[] = [];

  add(atMs: number, value: number): void {
    const startMs = Math.floor(atMs / sampleMs) * sampleMs;
    if (startMs !== this.#atMs) this.#flush();
    this.#atMs = startMs;
    this.#values.push(value);
  }

  all(): readonly Sample[] {
    this.#flush();
    return this.#samples;
  }

  #flush(): void {
    const values = this.#values;
    if (values.length > 0) {
      this.#samples.push({ atMs: this.#atMs, count: values.length, median: median(values), most: quantile(values, 1) });
    }
    this.#values = [];
  }
}

/** Collects distinct violations with the time at which each was first seen. */
export class Violations {
  readonly all: Violation[] = [];
  readonly #startedMs: number;
  readonly #known = new Set<string>();

  constructor(startedMs: number) {
    this.#startedMs = startedMs;
  }

  push(text: string): void {
    if (this.#known.has(text)) return;
    this.#known.add(text);
    this.all.push({ atMs: nowMs() - this.#startedMs, text });
  }
}

/** Returns the expiry lag of the leases that were never renewed. */
export function expiryLags(leases: readonly ExpiringLease[], startedMs: number): readonly Sample[] {
  const lags = new TimeSeries();
  const expired = leases.flatMap(({ expiredMs, renewedMs, visibleMs, ttlSeconds }) =>
    expiredMs === undefined || renewedMs > visibleMs
      ? []
      : [{ endedMs: expiredMs, lagMs: expiredMs - renewedMs - 1_000 * ttlSeconds }],
  );
  for (const { endedMs, lagMs } of expired.sort((a, b) => a.endedMs - b.endedMs)) {
    lags.add(endedMs - startedMs, Math.max(0, lagMs));
  }
  return lags.all();
}

/** Minutes and seconds: `1:05`. */
export function formatClock(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}
