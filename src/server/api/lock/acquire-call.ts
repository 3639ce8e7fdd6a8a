/**
 * Takes one Lock, Campaign or Acquire RPC through the lock's wait queue: it joins with its `QueueKey`, and waits until
 * that is first.
 *
 * This member's state may be stale, so a call succeeds in one of three ways (F3):
 * 1. The write with which it joins finds the key first.
 * 2. It sees the key first, passes a read barrier, and still sees it first.
 * 3. It sees the key first, but another call with the same lease wrote it last, and that call's cleanup could delete
 *    it. So this call rewrites the key, and that write finds it first.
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

export class AcquireCall {
  readonly #member: Member;
  readonly #lagMonitor: LagMonitor;
  readonly #key: QueueKey;
  readonly #ctx: CallContext;
  readonly #result: Waiter<AcquireResult>;
  /** Whether no check is under way. One that is reads everything anew, so it needs no wake-up. */
  #isIdle = false;
  /** A lagging member would not notice that the key is first. */
  #memberLags = false;
  #isWaitOver = false;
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
      this.#memberLags = true;
      this.#wake();
    });
    const { clock } = this.#member;
    const { waitUntilMs } = this.#key.request;
    if (waitUntilMs !== undefined) {
      this.#waitTimer = clock.after(Math.max(0, waitUntilMs - clock.nowMs()), () => {
        this.#isWaitOver = true;
        this.#wake();
      });
    }
    this.#scheduleCheck();
  }

  readonly #wake = (): void => {
    if (this.#isIdle) this.#scheduleCheck();
  };

  /** Uses the scheduler, because one log entry may wake thousands of waiters while it is applied. */
  #scheduleCheck(hasPassedBarrier = false): void {
    this.#isIdle = false;
    const check = (): void => this.#checkPosition(hasPassedBarrier);
    this.#member.scheduler.runSoon('request', check, this.#ctx.peer).catch(this.#fail);
  }

  /** What this throws fails the call. */
  #checkPosition(hasPassedBarrier: boolean): void {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    const { state, catchUp } = this.#member;
    if (catchUp.phase === 'outOfSpace') throw rpcError('memberLacksSpace');
    if (this.#memberLags) throw rpcError('memberLags');
    if (state.authorizer.enabled) this.#checkPermissions();
    // After 'waiting', the waiter calls `#wake` when this key or the one before it is deleted.
    const position = (this.#queueWaiter as QueueWaiter).check(state);
    if (position === 'first') this.#onFirst(hasPassedBarrier);
    else if (position === 'gone') this.#end('gone');
    else if (this.#isWaitOver) throw rpcError('lockHeld');
    else this.#isIdle = true;
  }

  #onFirst(hasPassedBarrier: boolean): void {
    const key = this.#key;
    if (!key.isLastWriter()) {
      this.#becomeLastWriter();
    } else if (hasPassedBarrier) {
      this.#end(key.toAcquisition(this.#member.state.revision));
    } else {
      this.#tryBarrier().then((hasPassed) => this.#scheduleCheck(hasPassed), this.#fail);
    }
  }

  /** The other call may have won an election and proclaimed a new value, so the rewrite keeps the value. */
  #becomeLastWriter(): void {
    const key = this.#key;
    key.rewrite(/* value */ undefined).then((position) => {
      if (position === 'first') this.#end(key.toAcquisition(key.writeRevision));
      else this.#scheduleCheck();
    }, this.#fail);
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
