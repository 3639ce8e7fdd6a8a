/** What a chaos run sees over time: faults, who leads, how long puts take, how late leases end. Times are ms since its start. */

import { median, quantile } from '../../src/base/quantile.ts';
import { nowMs, type SilentLease } from './workload.ts';

/** One fault, from the blow to the repair. */
export interface Strike {
  readonly fault: string;
  /** Whom, in words: a member's name, or `all`. */
  readonly hurt: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** From the fault to the next acknowledged put. */
  readonly awayMs: number;
}

/** What a member says of itself; `silent` if it does not answer. */
export type Role = 'leads' | 'follows' | 'leaderless' | 'silent';

export interface Span {
  readonly role: Role;
  readonly fromMs: number;
  toMs: number;
}

/** The values of one second. */
export interface Step {
  readonly atMs: number;
  readonly count: number;
  readonly median: number;
  readonly most: number;
}

export interface Found {
  readonly atMs: number;
  readonly text: string;
}

export interface Timeline {
  readonly strikes: readonly Strike[];
  readonly members: readonly { readonly name: string; readonly spans: readonly Span[] }[];
  /** Milliseconds until a put was acknowledged. */
  readonly puts: readonly Step[];
  /** Milliseconds between the end of a lease's TTL and that of its key. */
  readonly lags: readonly Step[];
  readonly violations: readonly Found[];
}

const stepMs = 1_000;

/** Sums up values by the second. They must come in the order of their times. */
export class Steps {
  readonly #steps: Step[] = [];
  #atMs = 0;
  #values: number[] = [];

  add(atMs: number, value: number): void {
    const startMs = Math.floor(atMs / stepMs) * stepMs;
    if (startMs !== this.#atMs) this.#close();
    this.#atMs = startMs;
    this.#values.push(value);
  }

  all(): readonly Step[] {
    this.#close();
    return this.#steps;
  }

  #close(): void {
    const values = this.#values;
    if (values.length > 0)
      this.#steps.push({ atMs: this.#atMs, count: values.length, median: median(values), most: quantile(values, 1) });
    this.#values = [];
  }
}

/** Violations with the time of the first sight of each. */
export class Violations {
  readonly all: Found[] = [];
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

/** How late leases ended that were never renewed. */
export function lagsOf(leases: readonly SilentLease[], startedMs: number): readonly Step[] {
  const lags = new Steps();
  const ended = leases.flatMap(({ endedMs, renewedMs, thereMs, ttlSeconds }) =>
    endedMs === undefined || renewedMs > thereMs ? [] : [{ endedMs, lateMs: endedMs - renewedMs - 1_000 * ttlSeconds }],
  );
  for (const { endedMs, lateMs } of ended.sort((a, b) => a.endedMs - b.endedMs))
    lags.add(endedMs - startedMs, Math.max(0, lateMs));
  return lags.all();
}

/** Minutes and seconds: `1:05`. */
export function clock(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}
