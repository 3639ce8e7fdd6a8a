/**
 * Writes the key of one Lock, Campaign or Acquire RPC into the lock's wait queue. As in etcd, the queue consists of the
 * keys `NAME/LEASE`, ordered by create revision, and the first one holds the lock.
 *
 * Calls with the same lease share a key, even on different members. Suppose that a call times out, and the client's
 * retry gets the lock. The late cleanup of the first call must not delete that key. So the *last writer* owns the key:
 *
 * 1. The key of a failed call is deleted only if that call wrote it last (queues.ts).
 * 2. A call succeeds only as the last writer. To become that, it *rewrites* the key, which keeps its position.
 * 3. A call whose rewrite finds the key first must succeed, even if its client has gone. Another call may hold the lock
 *    already, and by rule 1 a failure would take it away.
 *
 * docs/decisions/0016 has the alternatives. Invariants: F10 (cleanup releases no lock).
 */
import {
  type Candidate,
  grantAndJoinCommand,
  isFirstAfter,
  joinCommand,
  modRevisionOf,
  parseJoinResult,
  predecessorOf,
  type QueuePosition,
  queuePrefix,
  rewriteCommand,
} from '../../../core/state/lock/queue.ts';
import type { LeaseId, Txn } from '../../../core/store/commands/command.ts';
import { hasCallEnded } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import { type WriteResult, write } from '../method.ts';
import { rpcError } from '../wire/errors.ts';

export interface AcquireRequest {
  readonly name: Uint8Array;
  /** With NO_LEASE, `LockQueues` grants a lease, and passes that on instead. */
  readonly lease: LeaseId;
  /** The value of a Campaign. A Lock has none, and keeps the value of a key that is already in the queue. */
  readonly value: Uint8Array | undefined;
  readonly requestBytes: number;
  /** If set, the write that joins the queue also grants `lease`, with this TTL. */
  readonly grantTtlMs?: number;
  /** From this time on the member's clock, the call fails with `lockHeld` instead of waiting. */
  readonly waitUntilMs?: number;
}

/** Describes a key that has reached the front of its queue. */
export interface Acquisition {
  readonly key: Uint8Array;
  /** The fencing token: the create revision of the key. */
  readonly token: number;
  readonly lease: LeaseId;
  /** Revision of the store when the key entered the queue, or was found in it. */
  readonly joinRevision: number;
  /** Revision of the store at which the key was found to be first. */
  readonly acquireRevision: number;
}

export class QueueKey {
  readonly request: AcquireRequest;
  readonly #member: Member;
  readonly #ctx: CallContext;
  #candidate: Candidate | undefined;
  #joinRevision = 0;
  #writeRevision = 0;

  constructor(member: Member, request: AcquireRequest, ctx: CallContext) {
    this.#member = member;
    this.request = request;
    this.#ctx = ctx;
  }

  /** Available once `join` has resolved. */
  get candidate(): Candidate {
    return this.#candidate as Candidate;
  }

  /**
   * The revision of this call's latest write that is known to be applied, or 0. If a write times out but is applied,
   * the cleanup deletes nothing, and the key stays until it is unlocked or its lease ends.
   */
  get writeRevision(): number {
    return this.#writeRevision;
  }

  isLastWriter(): boolean {
    return modRevisionOf(this.#member.state, this.candidate) === this.#writeRevision;
  }

  /** Creates the key, or rewrites that of an earlier call with this lease. */
  async join(): Promise<Acquisition | 'waiting'> {
    const { name, lease, value, grantTtlMs } = this.request;
    const prefix = queuePrefix(name);
    const command =
      grantTtlMs === undefined
        ? joinCommand(prefix, lease, value)
        : grantAndJoinCommand(prefix, { id: lease, ttlMs: grantTtlMs }, value);
    for (;;) {
      const { result, revision } = await this.#write(command);
      const { candidate, created, first: wasFirstAtJoin } = parseJoinResult(prefix, lease, result, revision);
      this.#candidate = candidate;
      this.#joinRevision = revision;
      if (created) {
        this.#writeRevision = revision;
        // No other call has got the lock through this new key, so rule 3 does not apply.
        if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
        return wasFirstAtJoin ? this.toAcquisition(revision) : 'waiting';
      }
      const position = await this.rewrite(value);
      if (position === 'waiting') return 'waiting';
      if (position === 'first') {
        const firstSeenAtRevision = wasFirstAtJoin ? revision : this.#writeRevision;
        return this.toAcquisition(firstSeenAtRevision);
      }
      // The cleanup of the earlier call has deleted the key before the rewrite, so this call joins again.
    }
  }

  /** Makes this call the last writer. Without `value`, the key keeps its own. After 'first', rule 3 applies. */
  async rewrite(value: Uint8Array | undefined): Promise<QueuePosition> {
    const { candidate } = this;
    const { result, revision } = await this.#write(rewriteCommand(candidate, this.request.lease, value));
    if (!result.succeeded) return 'gone';
    this.#writeRevision = revision;
    if (isFirstAfter(result, candidate.createRevision)) return 'first';
    // If another call has written the key since, this call's cleanup cannot delete it, so it may safely wait.
    if (!this.isLastWriter()) return 'waiting';
    // The txn has seen an older key under the prefix. That may be an application's key, such as `NAME/config`, which is
    // not in the queue. The state tells them apart, and is recent enough because it includes this write.
    return predecessorOf(this.#member.state, candidate) === undefined ? 'first' : 'waiting';
  }

  toAcquisition(acquireRevision: number): Acquisition {
    const { key, createRevision: token } = this.candidate;
    return { key, token, lease: this.request.lease, joinRevision: this.#joinRevision, acquireRevision };
  }

  #write(command: Txn): Promise<WriteResult<'txn'>> {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    return write(this.#member, command, 'txn', this.#ctx, this.request.requestBytes);
  }
}
