/**
 * Holds each of the primary's queries until nothing in the log can make its response wrong. Every query first waits for
 * a round, in which a quorum confirms the leader. After that, it may have to wait in two more ways:
 *
 *     state      if                 until
 *     deferred   `needsReadIndex`   its read index is applied, or the grant or write that concerns its lease
 *     blocked    `findObstacle`     the revoke or decision is applied or dropped, or the clear is committed
 *
 * The end of a wait permits nothing by itself: `takeReady` returns the query again, and both tests are repeated.
 * Invariants: L1 (no early expiry), L2 (ended leases stay ended), L14 (a waiting query delays no other lease), L19
 * (unrelated entries never delay renewals).
 */

import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { Index, Term } from '../../raft/entry.ts';
import type { Command, LeaseId } from '../../store/commands/command.ts';
import { type PendingDecisions, PendingRevokes } from './decisions.ts';
import { hasCheckpoint, type LeaseTable } from './lease-table.ts';
import { PendingWrites } from './pending-writes.ts';
import { QueryQueue } from './query-queue.ts';
import { isCaughtUp, type ReceivedQuery } from './received-query.ts';

/** A blocked renewal of the same lease, a client's revoke, the primary's own expire or clear, or a checkpoint. */
type Obstacle = 'earlierRenewal' | 'revoke' | 'decision' | 'checkpoint';

const keysExaminedMax = 8;

export class RenewalGate<Key> {
  readonly #table: LeaseTable;
  readonly #queries = new QueryQueue<Key>();
  readonly #revokes = new PendingRevokes();
  /** The keys that this leader's unapplied entries may put or delete. */
  #writes = new PendingWrites();
  /** The leases with a renewal that was deferred for such a write, or behind an earlier renewal. */
  readonly #awaitingWrites = new Set<LeaseId>();
  #applied: Index = 0;

  constructor(table: LeaseTable) {
    this.#table = table;
  }

  // ── the wait for a round ──

  push(query: ReceivedQuery<Key>): void {
    this.#queries.push(query);
  }

  confirmRound(upTo: number, index: Index): void {
    this.#queries.confirmRound(upTo, index);
  }

  /** Takes the queries whose wait has ended. Each must get a response, or be deferred or blocked. */
  takeReady(): ReceivedQuery<Key>[] {
    return this.#queries.takeReady(this.#applied);
  }

  // ── the wait for the read index ──

  /**
   * Whether the query must wait, as a linearizable read does, until all that was committed before it is applied. The
   * wait can take seconds behind a large write, so most renewals skip it (L19).
   */
  needsReadIndex(query: ReceivedQuery<Key>, slot: number): boolean {
    if (isCaughtUp(query, this.#applied)) return false;
    const { kind, id } = query;
    if (kind === 'timeToLive') return true;
    // The client may know the lease from a follower that has applied the grant first.
    if (slot === NO_SLOT) return true;
    // The responses for one lease keep their order.
    if (this.#queries.hasDeferredRenewal(id)) return true;
    return this.#mayLoseLastKey(id, slot);
  }

  /**
   * A key-bound lease ends with its last key, so it is in danger if unapplied entries may put or delete all its keys.
   * To bound the cost, only a few are examined. If another key would keep the lease, the renewal waits needlessly.
   */
  #mayLoseLastKey(id: LeaseId, slot: number): boolean {
    if (!this.#table.isKeyBoundAt(slot)) return false;
    return this.#table.newestKeysOf(id, keysExaminedMax).every(({ key }) => this.#writes.mayWrite(key));
  }

  defer(query: ReceivedQuery<Key>, slot: number): void {
    this.#queries.defer(query);
    if (query.kind === 'keepAlive' && slot !== NO_SLOT) this.#awaitingWrites.add(query.id);
  }

  /** A long command may lie between the grant and a renewal's read index, so the applied grant resumes it (L19). */
  onGranted(slot: number): void {
    if (this.#queries.waiting > 0) this.#queries.resumeRenewals(this.#table.idAt(slot));
  }

  onWriteProposed(command: Command, index: Index): void {
    this.#writes.onProposed(command, index);
  }

  /** Resumes the renewals whose lease is gone or no longer in danger. Too early is safe: each is tested again. */
  appliedTo(index: Index): void {
    const hasAdvanced = index > this.#applied;
    this.#applied = index;
    this.#writes.appliedTo(index);
    if (!hasAdvanced || this.#awaitingWrites.size === 0) return;
    for (const id of this.#awaitingWrites) {
      const slot = this.#table.slotOf(id);
      const isWaiting = slot !== NO_SLOT && this.#queries.hasDeferredRenewal(id);
      if (isWaiting && this.#mayLoseLastKey(id, slot)) continue;
      this.#awaitingWrites.delete(id);
      this.#queries.resumeRenewals(id);
    }
  }

  // ── the wait for an obstacle ──

  /** Returns what keeps the query from its response. For a renewal, that is whatever could end the lease in its TTL. */
  findObstacle(query: ReceivedQuery<Key>, slot: number, decisions: PendingDecisions): Obstacle | undefined {
    // The responses for one lease keep their order.
    if (this.isBlocked(slot)) return 'earlierRenewal';
    if (query.kind === 'timeToLive') return undefined;
    // Followers can apply a revoke before the leader does, so a client may know already that this lease has ended (L2).
    // A revoke that was proposed after the renewal's arrival cannot be known to its sender, and does not count.
    if (this.#revokes.precedes(query.id, query.arrivalNumber)) return 'revoke';
    const pending = decisions.pendingAt(slot);
    // An expire that is on its way cannot be taken back, and a clear may yet be lost with this leader.
    if (pending === 'expire' || pending === 'clear') return 'decision';
    // The table shows a checkpoint until its clear is applied, which can be long after the commit. The commit is
    // enough, because a successor applies all committed entries before it sets a deadline (L19).
    if (pending === 'committedClear') return undefined;
    // A checkpoint tells a successor that less than a TTL is left, which would be false after this renewal (L6).
    if (pending === 'checkpoint' || hasCheckpoint(this.#table, slot)) return 'checkpoint';
    return undefined;
  }

  blockOnObstacle(query: ReceivedQuery<Key>, slot: number): void {
    this.#queries.block(slot, query);
  }

  readonly isBlocked = (slot: number): boolean => this.#queries.isBlocked(slot);

  /** Call when the lease has ended, or a decision about it is applied, dropped or, for a clear, committed. */
  readonly unblock = (slot: number): void => this.#queries.unblock(slot);

  /** Forgets the revokes that were proposed in other terms. */
  beginTerm(term: Term): void {
    this.#revokes.beginTerm(term);
  }

  onRevokeProposed(id: LeaseId, term: Term): void {
    this.#revokes.onProposed(id, term, this.#queries.arrivals);
  }

  onRevokeApplied(id: LeaseId): void {
    this.#revokes.onApplied(id);
    const slot = this.#table.slotOf(id);
    if (slot !== NO_SLOT) this.unblock(slot);
  }

  // ── all waits ──

  /** A time-to-live query is blocked only behind a renewal, so a blocked lease always has one. */
  readonly hasWaitingRenewal = (slot: number): boolean =>
    this.isBlocked(slot) || this.#queries.hasDeferredRenewal(this.#table.idAt(slot));

  /** Whether `takeReady` has left queries for the next turn. */
  get hasReady(): boolean {
    return this.#queries.hasReady(this.#applied);
  }

  stats(): { readonly queriesWaiting: number; readonly blockedLeases: number } {
    return { queriesWaiting: this.#queries.waiting, blockedLeases: this.#queries.blockedLeases };
  }

  /** Forgets all proposed commands, and removes and returns every query. */
  reset(): ReceivedQuery<Key>[] {
    this.#revokes.clear();
    this.#writes = new PendingWrites();
    this.#awaitingWrites.clear();
    return this.#queries.takeAll();
  }
}
