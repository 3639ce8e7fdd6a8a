/**
 * What an instance knows about its own fitness for work, which it tells the group in its key. It outlasts a lease.
 * Invariants: V20 (a faulty instance costs at most its share).
 */

import type { Clock } from '../clock.ts';
import type { Identity } from '../listing/identity.ts';
import { type InstanceState, latestFailures } from '../listing/partition-keys.ts';
import { describeForStorage } from '../listing/stored-error.ts';

/** A partition is failing after this many consecutive failures. Fewer are not worth a move. */
const failuresMin = 3;
/** It is longer than the longest backoff plus the longest run that fails, so a failing partition is always reported. */
const failureMemoryMs = 120_000;
/** Each return of its share to a faulty instance interrupts that share, so the time between the returns doubles. */
const avoidedMsMin = 3 * 60_000;
const avoidedMsMax = 24 * 60_000;

export class Health {
  /** When the instance will have run for its TTL. */
  newUntilMs = Number.POSITIVE_INFINITY;
  /** Whether any partition has ever been failing in it. */
  hasFailed = false;
  readonly #clock: Clock;
  readonly #identity: Identity;
  readonly #ttlMs: number;
  readonly #failures = new Map<number, { readonly times: number; readonly untilMs: number }>();
  #error: string | undefined;
  #avoided = { forMs: 0, untilMs: Number.NEGATIVE_INFINITY };
  /** The partitions for which it is avoided: they began to fail here, and have failed nowhere else. */
  readonly #causes = new Set<number>();
  #isAlone = false;

  constructor(clock: Clock, identity: Identity, ttlMs: number) {
    this.#clock = clock;
    this.#identity = identity;
    this.#ttlMs = ttlMs;
  }

  /** Call after the first join. */
  onJoined(): void {
    this.newUntilMs = this.#clock.monotonicMs() + this.#ttlMs;
  }

  /** `times` counts the partition's consecutive failures, including those in its earlier owners. */
  recordFailure(partition: number, times: number, error: unknown): void {
    if (times < failuresMin) return;
    const nowMs = this.#clock.monotonicMs();
    this.hasFailed = true;
    this.#failures.set(partition, { times, untilMs: nowMs + failureMemoryMs });
    this.#error = describeForStorage(error);
    // A partition that was failing before it came here says nothing about this instance.
    if (times > failuresMin) return;
    this.#causes.add(partition);
    if (nowMs < this.#avoided.untilMs) return;
    const isRelapse = nowMs < this.#avoided.untilMs + avoidedMsMax;
    const forMs = isRelapse ? Math.min(avoidedMsMax, 2 * this.#avoided.forMs) : avoidedMsMin;
    this.#avoided = { forMs, untilMs: nowMs + forMs };
  }

  /** A partition that fails in another instance too says nothing about this one. */
  observe(others: readonly InstanceState[]): void {
    this.#isAlone = others.length === 0;
    if (this.#causes.size > 0) for (const partition of latestFailures(others).keys()) this.#causes.delete(partition);
  }

  state(): InstanceState {
    const nowMs = this.#clock.monotonicMs();
    for (const [partition, { untilMs }] of this.#failures) if (untilMs <= nowMs) this.#failures.delete(partition);
    if (nowMs >= this.#avoided.untilMs) this.#causes.clear();
    const isAvoided = this.#causes.size > 0 && !this.#isAlone;
    return {
      ...this.#identity,
      isNew: nowMs < this.newUntilMs,
      isAvoided,
      failures: new Map([...this.#failures].map(([partition, { times }]) => [partition, times])),
      error: isAvoided || this.#failures.size > 0 ? this.#error : undefined,
    };
  }
}
