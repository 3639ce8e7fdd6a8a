/**
 * Takes one Lock, Campaign or Acquire RPC through the lock's wait queue. As in etcd, the queue consists of the keys
 * `NAME/LEASE`, ordered by create revision, and the first one holds the lock.
 *
 * `start` writes the call's key. If that is first, the call succeeds at once. Otherwise `#checkPosition` runs, and
 * again after each of the first three cases:
 *
 *     the key is                             the call
 *     behind another                         is idle until the key before it, or its own, is deleted
 *     first in this member's state           passes a read barrier, because that state may be stale (F3)
 *     first, but another call wrote it last  rewrites it (see below), and succeeds if it is still first
 *     first after a barrier                  succeeds
 *     deleted                                ends with 'gone'
 *
 * A write passes through the log, so its result is never stale. A key that a write finds to be first needs no barrier.
 *
 * Calls with the same lease share a key, even on different members. Suppose that a call times out, and the client's
 * retry gets the lock. The late cleanup of the first call must not delete that key (F10). So the key of a failed call
 * is deleted only if that call wrote it last (queues.ts), and a call succeeds only if it has written the key last. A
 * call that finds another's write therefore *rewrites* the key, which keeps its position (docs/decisions/0016).
 *
 * The wait uses callbacks, because thousands of calls may wait, and a suspended async function costs a kilobyte.
 * Invariants: A1 (roles limit access), F3 (one owner per lock), F10 (cleanup releases no lock), V14
 * (unused locks are granted).
 */

import {
  type Candidate,
  grantAndJoinCommand,
  isFirstAfter,
  joinCommand,
  leaveCommand,
  modRevisionOf,
  oldestKeyRange,
  parseJoinResult,
  predecessorOf,
  type QueuePosition,
  QueueWaiter,
  queuePrefix,
  rewriteCommand,
} from '../../../core/state/lock/queue.ts';
import type { LeaseId, Txn } from '../../../core/store/commands/command.ts';
import { hasCallEnded, onCallEnd } from '../../../transport/rpc/service.ts';
import type { Waiter } from '../../../transport/rpc/waiter.ts';
import type { CallContext } from '../call-context.ts';
import type { HostTimer } from '../host-clock.ts';
import type { Member } from '../member.ts';
import { type WriteResult, write } from '../method.ts';
import { isNoLeaderOrTimeout, rpcError, throwIfDenied } from '../wire/errors.ts';
import type { LagMonitor } from './lag-monitor.ts';

export interface AcquireRequest {
  readonly name: Uint8Array;
  /** With NO_LEASE, `LockQueues` grants a lease, and passes that on to `AcquireCall`. */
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
interface Acquisition {
  readonly key: Uint8Array;
  /** The fencing token: the create revision of the key. */
  readonly token: number;
  readonly lease: LeaseId;
  /** Revision of the store when the key entered the queue, or was found in it. */
  readonly joinRevision: number;
  /** Revision of the store at which the key was found to be first. */
  readonly acquireRevision: number;
}

/** 'gone' means that the key was deleted while it waited. */
export type AcquireResult = Acquisition | 'gone';

export class AcquireCall {
  readonly #member: Member;
  readonly #lagMonitor: LagMonitor;
  readonly #request: AcquireRequest;
  readonly #ctx: CallContext;
  readonly #result: Waiter<AcquireResult>;
  /** The call's key, once it has joined the queue. */
  #candidate: Candidate | undefined;
  #joinRevision = 0;
  #writeRevision = 0;
  #queueWaiter: QueueWaiter | undefined;
  #unsubscribe: (() => void) | undefined;
  #waitTimer: HostTimer | undefined;
  #isWaitOver = false;
  /** This member no longer follows the log, and would not notice that the key is first. The call then fails. */
  #memberLags = false;
  /** Whether the call waits for `#wake`. Otherwise a check is under way or about to be, so `#wake` does nothing. */
  #isIdle = false;

  constructor(
    member: Member,
    lagMonitor: LagMonitor,
    request: AcquireRequest,
    ctx: CallContext,
    result: Waiter<AcquireResult>,
  ) {
    this.#member = member;
    this.#lagMonitor = lagMonitor;
    this.#request = request;
    this.#ctx = ctx;
    this.#result = result;
  }

  /** The revision at which this call last wrote its key, or 0 if no write is known to have been applied. */
  get writeRevision(): number {
    return this.#writeRevision;
  }

  /**
   * Enters the queue. The write creates the key, or finds that of an earlier call with this lease, which is then
   * rewritten. If that fails, the returned promise rejects and `result` is not notified.
   */
  async start(): Promise<void> {
    const { name, lease, value, grantTtlMs } = this.#request;
    const prefix = queuePrefix(name);
    const join =
      grantTtlMs === undefined
        ? joinCommand(prefix, lease, value)
        : grantAndJoinCommand(prefix, { id: lease, ttlMs: grantTtlMs }, value);
    // Only a write with a known outcome can be undone, so this RPC's writes wait for the member's own timeout instead
    // of the client's. The client's deadline still ends the call, which `hasCallEnded` shows.
    this.#ctx.timeoutMs = undefined;
    // The cleanup of an earlier call may delete an existing key before this call has rewritten it. The call then joins
    // again.
    for (;;) {
      const { result, revision } = await this.#write(join);
      const { candidate, created, first: wasFirstAtJoin } = parseJoinResult(prefix, lease, result, revision);
      this.#candidate = candidate;
      this.#joinRevision = revision;
      if (created) {
        this.#writeRevision = revision;
        if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
        return wasFirstAtJoin ? this.#onAcquired(revision) : this.#wait();
      }
      const position = await this.#rewrite(value);
      // Unlike above, the call succeeds even if it has ended (see `#rewrite`). It reports when the key was first seen
      // at the front, which was at the join or else at the rewrite.
      if (position === 'first') return this.#onAcquired(wasFirstAtJoin ? revision : this.#writeRevision);
      if (position === 'waiting') return this.#wait();
    }
  }

  async #write(command: Txn): Promise<WriteResult<'txn'>> {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    return await write(this.#member, command, 'txn', this.#ctx, this.#request.requestBytes);
  }

  /**
   * Writes a key that another call wrote last, and returns its position. If the key is first, the other call may hold
   * the lock already. This call is now the last writer, so its failure would delete the key, and take the lock from
   * that holder. After 'first', it must therefore succeed, even if its client has gone.
   *
   * If the write times out but is applied, `#writeRevision` is not the key's last write. The cleanup then deletes
   * nothing, and the key stays until it is unlocked or its lease ends.
   */
  async #rewrite(value: Uint8Array | undefined): Promise<QueuePosition> {
    const candidate = this.#candidate as Candidate;
    const { result, revision } = await this.#write(rewriteCommand(candidate, this.#request.lease, value));
    if (!result.succeeded) return 'gone';
    this.#writeRevision = revision;
    if (isFirstAfter(result, candidate.createRevision)) return 'first';
    // The txn has seen an older key under the prefix. That may be an application's key, such as `NAME/config`, which is
    // not in the queue. The state tells them apart, and is recent enough because it includes this write.
    const { state } = this.#member;
    const isLastWriter = modRevisionOf(state, candidate) === revision;
    // If another call has written the key since, this call's cleanup cannot delete it, so it may safely wait.
    return isLastWriter && predecessorOf(state, candidate) === undefined ? 'first' : 'waiting';
  }

  #wait(): void {
    this.#queueWaiter = new QueueWaiter(this.#member.hub, this.#candidate as Candidate, this.#wake);
    onCallEnd(this.#ctx, this.#wake);
    this.#unsubscribe = this.#lagMonitor.onLag(() => {
      this.#memberLags = true;
      this.#wake();
    });
    const { clock } = this.#member;
    const { waitUntilMs } = this.#request;
    if (waitUntilMs !== undefined) {
      this.#waitTimer = clock.after(Math.max(0, waitUntilMs - clock.nowMs()), () => {
        this.#isWaitOver = true;
        this.#wake();
      });
    }
    this.#scheduleCheck();
  }

  /** Called while the node applies entries, so the check is deferred. */
  readonly #wake = (): void => {
    if (!this.#isIdle) return;
    this.#isIdle = false;
    this.#scheduleCheck();
  };

  /**
   * Checks the position through the scheduler, because one log entry may wake thousands of waiters. `confirmed` means
   * that a barrier was passed since the key was found to be first.
   */
  #scheduleCheck(confirmed = false): void {
    this.#member.scheduler.runSoon('request', () => this.#checkPosition(confirmed), this.#ctx.peer).catch(this.#fail);
  }

  /** Handles the cases in the table at the top. What it throws fails the call. */
  #checkPosition(confirmed: boolean): void {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    const { state, catchUp } = this.#member;
    if (catchUp.phase === 'outOfSpace') throw rpcError('memberLacksSpace');
    if (this.#memberLags) throw rpcError('memberLags');
    if (state.authorizer.enabled) this.#checkPermissions();
    // If the key must wait, `check` also arranges for `#wake` to be called.
    const position = (this.#queueWaiter as QueueWaiter).check(state);
    this.#isIdle = position === 'waiting';
    if (position === 'waiting') {
      if (this.#isWaitOver) throw rpcError('lockHeld');
    } else if (position === 'gone') {
      this.#end('gone');
    } else if (modRevisionOf(state, this.#candidate as Candidate) !== this.#writeRevision) {
      // The key is first, but another call wrote it last. That call may have won an election and proclaimed a new
      // value, so the rewrite keeps the value.
      this.#rewrite(undefined).then(
        (after) => (after === 'first' ? this.#onAcquired(this.#writeRevision) : this.#scheduleCheck()),
        this.#fail,
      );
    } else if (confirmed) {
      this.#onAcquired(state.revision);
    } else {
      this.#tryBarrier().then((passed) => this.#scheduleCheck(passed), this.#fail);
    }
  }

  /**
   * The caller may have lost a permission while it waited. It must still be allowed to read the queue and to write its
   * key (A1).
   */
  #checkPermissions(): void {
    const { prefix, key, createRevision } = this.#candidate as Candidate;
    const { authorizer } = this.#member.state;
    throwIfDenied(authorizer.checkRead(this.#ctx.caller, oldestKeyRange(prefix)));
    throwIfDenied(authorizer.checkTxn(this.#ctx.caller, leaveCommand(key, createRevision)));
  }

  /** Waits for a read barrier. Returns false without a leader or on a timeout, and the caller retries. */
  async #tryBarrier(): Promise<boolean> {
    try {
      await this.#member.barrier({ timeoutMs: undefined, signal: this.#ctx.signal });
      return true;
    } catch (error) {
      if (!isNoLeaderOrTimeout(error)) throw error;
      // The barrier has already waited before failing, so one event loop iteration is enough backoff.
      await new Promise((resolve) => setImmediate(resolve));
      return false;
    }
  }

  #onAcquired(acquireRevision: number): void {
    const { key, createRevision: token } = this.#candidate as Candidate;
    this.#end({ key, token, lease: this.#request.lease, joinRevision: this.#joinRevision, acquireRevision });
  }

  #end(result: AcquireResult): void {
    this.#stopWaiting();
    this.#result.done(result);
  }

  readonly #fail = (error: unknown): void => {
    this.#stopWaiting();
    this.#result.failed(error);
  };

  #stopWaiting(): void {
    this.#queueWaiter?.close();
    this.#unsubscribe?.();
    this.#waitTimer?.cancel();
  }
}
