/**
 * Takes one Lock, Campaign or Acquire RPC through the lock's wait queue: it joins with its `QueueKey`, and waits until
 * that is first.
 *
 * The result of a write is never stale, so a call whose write finds the key first succeeds at once. A waiting call
 * reads this member's state, which may be stale, so it succeeds only after a read barrier (F3).
 *
 * The wait uses callbacks, because thousands of calls may wait, and a suspended async function costs a kilobyte.
 * Invariants: A1 (roles limit access), F3 (one owner per lock), F10 (cleanup releases no lock), V14
 * (unused locks are granted).
 */

import { leaveCommand, oldestKeyRange, QueueWaiter } from '../../../core/state/lock/queue.ts';
import { hasCallEnded, onCallEnd } from '../../../transport/rpc/service.ts';
import type { Waiter } from '../../../transport/rpc/waiter.ts';
import type { CallContext } from '../call-context.ts';
import type { HostTimer } from '../host-clock.ts';
import type { Member } from '../member.ts';
import { isNoLeaderOrTimeout, rpcError, throwIfDenied } from '../wire/errors.ts';
import type { LagMonitor } from './lag-monitor.ts';
import type { Acquisition, QueueKey } from './queue-key.ts';

/** 'gone' means that the key was deleted while it waited. */
export type AcquireResult = Acquisition | 'gone';

/**
 * - `idle`: the key is behind another, and nothing happens until `#wake`.
 * - `checking`: `#checkPosition` is scheduled, or will be after a barrier or rewrite. It reads everything anew, so the
 *   call needs no wake-up meanwhile.
 * - `confirming`: the same, and a barrier has passed since the key was found to be first.
 */
type WaitState = 'idle' | 'checking' | 'confirming';

export class AcquireCall {
  readonly #member: Member;
  readonly #lagMonitor: LagMonitor;
  readonly #key: QueueKey;
  readonly #ctx: CallContext;
  readonly #result: Waiter<AcquireResult>;
  #state: WaitState = 'checking';
  /** A lagging member would not notice that the key is first. The end of the wait spares a key that is first. */
  #stopReason: 'memberLags' | 'waitIsOver' | undefined;
  #queueWaiter: QueueWaiter | undefined;
  #unsubscribe: (() => void) | undefined;
  #waitTimer: HostTimer | undefined;

  constructor(member: Member, lagMonitor: LagMonitor, key: QueueKey, ctx: CallContext, result: Waiter<AcquireResult>) {
    this.#member = member;
    this.#lagMonitor = lagMonitor;
    this.#key = key;
    this.#ctx = ctx;
    this.#result = result;
  }

  /** Resolves once the key is in the queue. If it rejects, `result` is not notified. */
  async start(): Promise<void> {
    const joined = await this.#key.join();
    if (joined === 'waiting') this.#wait();
    else this.#end(joined);
  }

  #wait(): void {
    this.#queueWaiter = new QueueWaiter(this.#member.hub, this.#key.candidate, this.#wake);
    onCallEnd(this.#ctx, this.#wake);
    this.#unsubscribe = this.#lagMonitor.onLag(() => {
      this.#stopReason = 'memberLags';
      this.#wake();
    });
    const { clock } = this.#member;
    const { waitUntilMs } = this.#key.request;
    if (waitUntilMs !== undefined) {
      this.#waitTimer = clock.after(Math.max(0, waitUntilMs - clock.nowMs()), () => {
        this.#stopReason ??= 'waitIsOver';
        this.#wake();
      });
    }
    this.#scheduleCheck('checking');
  }

  readonly #wake = (): void => {
    if (this.#state === 'idle') this.#scheduleCheck('checking');
  };

  /** Uses the scheduler, because one log entry may wake thousands of waiters while it is applied. */
  #scheduleCheck(state: 'checking' | 'confirming'): void {
    this.#state = state;
    this.#member.scheduler.runSoon('request', () => this.#checkPosition(), this.#ctx.peer).catch(this.#fail);
  }

  /** What this throws fails the call. */
  #checkPosition(): void {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    const { state, catchUp } = this.#member;
    if (catchUp.phase === 'outOfSpace') throw rpcError('memberLacksSpace');
    if (this.#stopReason === 'memberLags') throw rpcError('memberLags');
    if (state.authorizer.enabled) this.#checkPermissions();
    // After 'waiting', the waiter calls `#wake` when this key or the one before it is deleted.
    const position = (this.#queueWaiter as QueueWaiter).check(state);
    if (position === 'first') this.#onFirst();
    else if (position === 'gone') this.#end('gone');
    else if (this.#stopReason === 'waitIsOver') throw rpcError('lockHeld');
    else this.#state = 'idle';
  }

  /** The key is first in this member's state. A write or a barrier must confirm that. */
  #onFirst(): void {
    const key = this.#key;
    if (!key.isLastWriter()) {
      // The last writer may have won an election and proclaimed a new value, so the rewrite keeps the value.
      key.rewrite(undefined).then((position) => {
        if (position === 'first') this.#end(key.toAcquisition(key.writeRevision));
        else this.#scheduleCheck('checking');
      }, this.#fail);
    } else if (this.#state === 'confirming') {
      this.#end(key.toAcquisition(this.#member.state.revision));
    } else {
      this.#tryBarrier().then((hasPassed) => this.#scheduleCheck(hasPassed ? 'confirming' : 'checking'), this.#fail);
    }
  }

  /**
   * The caller may have lost a permission while it waited. It must still be allowed to read the queue and to write its
   * key (A1).
   */
  #checkPermissions(): void {
    const { prefix, key, createRevision } = this.#key.candidate;
    const { authorizer } = this.#member.state;
    throwIfDenied(authorizer.checkRead(this.#ctx.caller, oldestKeyRange(prefix)));
    throwIfDenied(authorizer.checkTxn(this.#ctx.caller, leaveCommand(key, createRevision)));
  }

  /** Waits for a read barrier. Returns false without a leader or on a timeout. `LagMonitor` ends the retries. */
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
