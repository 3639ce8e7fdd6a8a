/**
 * Tells the Lock and Campaign calls that wait on this member when it no longer follows the log, whatever the cause: a
 * partition, a hung disk, a slow link, a shortage or a corrupt state. Their leases may still be renewed, here or on
 * another member, so their keys would reach the front unnoticed. One read barrier per second checks for all calls.
 * Invariants: V14 (unused locks are granted).
 */
import type { HostTimer } from '../host-clock.ts';
import type { Member } from '../member.ts';

const checkIntervalMs = 1_000;
/**
 * Calls are told after this many election timeouts without a barrier, or this many intervals if that is longer. An
 * election takes less, so waits outlast it.
 */
const lagTimeoutsMax = 4;

export class LagMonitor {
  readonly #member: Member;
  readonly #listeners = new Set<() => void>();
  #timer: HostTimer | undefined;
  #isBarrierPending = false;
  /** When the first of the consecutive barriers that failed was requested. */
  #failingSinceMs: number | undefined;

  constructor(member: Member) {
    this.#member = member;
    // The leader may soon stop replicating to a member with a shortage, so its calls end at once.
    member.catchUp.onChange(() => member.catchUp.phase === 'outOfSpace' && this.#notify());
  }

  /** Calls `listener` while the member lags, until the returned function is called. */
  onLag(listener: () => void): () => void {
    this.#listeners.add(listener);
    this.#timer ??= this.#member.clock.every(checkIntervalMs, () => void this.#check());
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
      this.#failingSinceMs = undefined;
    };
  }

  async #check(): Promise<void> {
    if (this.#isBarrierPending) return;
    const { clock, options } = this.#member;
    const lagMsMax = lagTimeoutsMax * Math.max(options.electionTimeoutMs, checkIntervalMs);
    this.#failingSinceMs ??= clock.nowMs();
    this.#isBarrierPending = true;
    const isReached = await this.#member.barrier({ timeoutMs: lagMsMax, signal: new AbortController().signal }).then(
      () => true,
      () => false,
    );
    this.#isBarrierPending = false;
    if (isReached) this.#failingSinceMs = undefined;
    if (this.#failingSinceMs !== undefined && clock.nowMs() - this.#failingSinceMs >= lagMsMax) this.#notify();
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
