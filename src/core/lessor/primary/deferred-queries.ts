/** Holds the queries that wait until their read index is applied. A lease's renewals can be *resumed* before that. */
import { inputsPerTurnMax, waitingRequestsMax } from '../../../base/limits.ts';
import type { Index } from '../../raft/entry.ts';
import type { LeaseId } from '../../store/commands/command.ts';
import { isCaughtUp, type ReceivedQuery } from './received-query.ts';

/**
 * A read index may stay uncommitted while queries keep arriving, so the deferred ones need a limit. This one is more
 * than the clients of three members can have waiting.
 */
const deferredMax = 4 * waitingRequestsMax;

export class DeferredQueries<Key> {
  /**
   * Taken from the front. Read indexes mostly ascend, but a follower's query can get ahead of one whose round began
   * earlier. That one then waits for the higher index too.
   */
  readonly #queries: ReceivedQuery<Key>[] = [];
  /** The last renewal of each lease in `#queries`. The key is the id, because an unknown lease has no slot. */
  readonly #lastRenewals = new Map<LeaseId, ReceivedQuery<Key>>();
  /** Finding a lease's renewals takes a scan of `#queries`. So resumed leases are collected, and share one scan. */
  readonly #resumed = new Set<LeaseId>();

  get length(): number {
    return this.#queries.length;
  }

  /** Beyond the limit the query is dropped, and its member resends it or lets it time out (V6). */
  add(query: ReceivedQuery<Key>): void {
    if (this.#queries.length >= deferredMax) return;
    this.#queries.push(query);
    if (query.kind === 'keepAlive') this.#lastRenewals.set(query.id, query);
  }

  /** A resumed renewal counts until `moveResumedTo` has removed it. */
  hasRenewal(id: LeaseId): boolean {
    return this.#lastRenewals.size > 0 && this.#lastRenewals.has(id);
  }

  hasCaughtUp(applied: Index): boolean {
    const first = this.#queries[0];
    return first !== undefined && isCaughtUp(first, applied);
  }

  /** Takes a bounded number of the queries whose read index is applied. */
  takeCaughtUp(applied: Index): ReceivedQuery<Key>[] {
    let count = 0;
    for (const query of this.#queries) {
      if (count === inputsPerTurnMax || !isCaughtUp(query, applied)) break;
      if (this.#lastRenewals.get(query.id) === query) this.#lastRenewals.delete(query.id);
      count++;
    }
    return this.#queries.splice(0, count);
  }

  resumeRenewals(id: LeaseId): void {
    if (this.hasRenewal(id)) this.#resumed.add(id);
  }

  /** Moves all renewals of the resumed leases to the end of `target`, in order. */
  moveResumedTo(target: ReceivedQuery<Key>[]): void {
    if (this.#resumed.size === 0) return;
    for (const query of this.#queries.splice(0)) {
      const isResumed = query.kind === 'keepAlive' && this.#resumed.has(query.id);
      (isResumed ? target : this.#queries).push(query);
    }
    for (const id of this.#resumed) this.#lastRenewals.delete(id);
    this.#resumed.clear();
  }

  takeAll(): ReceivedQuery<Key>[] {
    this.#lastRenewals.clear();
    this.#resumed.clear();
    return this.#queries.splice(0);
  }
}
