/** Follows who believes to hold one lock, and checks that it does not stay unused while a client waits for it (V14). */
import { Violation } from '../../violation.ts';
import type { Cluster } from '../cluster.ts';

/** The margin that docs/develop/locks.md states. */
export const marginMs = 15_000;

interface Holder {
  readonly isExclusive: boolean;
  /** Whether its client still believes that it holds the lock. */
  held(): boolean;
}

export class LockUsage {
  readonly name: string;
  holds = 0;
  /** Set while the client on the healthy members waits. */
  isAwaited = false;
  readonly #cluster: Cluster;
  readonly #ttlMs: number;
  readonly #holders = new Set<Holder>();
  /** The last time at which the lock was held, or not awaited. */
  #usedMs: number;

  constructor(cluster: Cluster, name: string, ttlMs: number) {
    this.#cluster = cluster;
    this.name = name;
    this.#ttlMs = ttlMs;
    this.#usedMs = cluster.nowMs;
  }

  /** Counts the lock as held for `ms`, or until `holder` finds it lost. */
  async hold(holder: Holder, ms: number): Promise<void> {
    if (!holder.held()) return;
    if ([...this.#holders].some((other) => other.held() && (other.isExclusive || holder.isExclusive))) {
      throw new Violation('F6', `two clients believe that they hold ${this.name} at ${this.#now()}`);
    }
    this.holds++;
    this.#usedMs = this.#cluster.nowMs;
    this.#holders.add(holder);
    await this.#cluster.sleep(ms);
    this.#holders.delete(holder);
  }

  /** Call at short intervals. */
  check(): void {
    const { nowMs } = this.#cluster;
    if (!this.isAwaited || [...this.#holders].some((holder) => holder.held())) this.#usedMs = nowMs;
    if (nowMs - this.#usedMs <= this.#ttlMs + marginMs) return;
    throw new Violation(
      'V14',
      `nobody has held ${this.name} for ${Math.round(nowMs - this.#usedMs)} ms at ${this.#now()}, although a client waits for it, and the TTL is ${this.#ttlMs} ms`,
    );
  }

  #now(): string {
    return `${(this.#cluster.nowMs / 1_000).toFixed(3)} s`;
  }
}
