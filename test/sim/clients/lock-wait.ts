/**
 * The server side of a wait in a lock queue. It follows `server/api/lock/queues.ts` without promises, and uses the real
 * `QueueWaiter`. It sleeps until the candidate is first, and then confirms that after a read barrier. A wait also ends
 * at its deadline, or when its member crashes.
 */

import type { Node } from '../../../src/core/node/node.ts';
import { type Candidate, type QueuePosition, QueueWaiter } from '../../../src/core/state/lock/queue.ts';
import type { SimMember } from '../cluster/member.ts';
import { Violation } from '../violation.ts';

export type LockWaitResult =
  /**
   * The candidate was first at `foundRevision`. `barrierRevision` is the highest revision applied anywhere when the
   * barrier was requested.
   */
  | { readonly type: 'first'; readonly foundRevision: number; readonly barrierRevision: number }
  | { readonly type: 'gone' }
  | { readonly type: 'unavailable' };

export class LockWait {
  readonly #member: SimMember;
  readonly #node: Node;
  readonly #boot: number;
  readonly #candidate: Candidate;
  readonly #onResult: (result: LockWaitResult) => void;
  readonly #waiter: QueueWaiter;
  readonly #deadlineMs: number;
  /** True while it waits for a wake-up. */
  #isSleeping = false;
  #isDone = false;

  /** `onResult` is called once, unless the member crashes first. */
  constructor(
    member: SimMember,
    node: Node,
    candidate: Candidate,
    waitMs: number,
    result: (result: LockWaitResult) => void,
  ) {
    this.#member = member;
    this.#node = node;
    this.#boot = member.boot;
    this.#candidate = candidate;
    this.#onResult = result;
    this.#deadlineMs = member.nowMs + waitMs;
    member.sim.waits.add(this);
    this.#waiter = new QueueWaiter(node.watchHub, candidate, () => this.#onWake());
    member.later(this.#boot, waitMs, () => member.post(() => this.#onTimeout()));
    this.#check(undefined);
  }

  get member(): SimMember {
    return this.#member;
  }

  /** Discards the wait without a result. */
  discard(): void {
    this.#isDone = true;
    this.#member.sim.waits.delete(this);
  }

  /** `barrierRevision` is set if this check follows a completed read barrier. */
  #check(barrierRevision: number | undefined): void {
    if (this.#isDone) return;
    const position = this.#waiter.check(this.#node.machine);
    this.#isSleeping = position === 'waiting';
    if (position === 'gone') {
      this.#end({ type: 'gone' });
    } else if (position === 'first' && barrierRevision === undefined) {
      this.#confirm();
    } else if (position === 'first') {
      this.#end({
        type: 'first',
        foundRevision: this.#node.machine.revision,
        barrierRevision: barrierRevision as number,
      });
    }
  }

  #confirm(): void {
    const { sim } = this.#member;
    const barrierRevision = sim.newestRevision;
    this.#node.enqueue({
      type: 'barrier',
      timeoutMs: Math.max(1, this.#deadlineMs - this.#member.nowMs),
      reply: (result) =>
        this.#defer(() =>
          result.type === 'reached' ? this.#check(barrierRevision) : this.#end({ type: 'unavailable' }),
        ),
    });
  }

  #onWake(): void {
    this.#isSleeping = false;
    this.#defer(() => this.#check(undefined));
  }

  /** Defers `step` until after the current turn. */
  #defer(step: () => void): void {
    this.#member.later(this.#boot, 0.05, () => this.#member.post(step));
  }

  #onTimeout(): void {
    if (this.#isDone) return;
    this.#checkNoLostWakeup();
    this.#end({ type: 'unavailable' });
  }

  /** V3: a sleeping candidate must have an older key ahead of it in the member's current state. */
  #checkNoLostWakeup(): void {
    // Waiters are woken in the last steps of an entry.
    if (!this.#isSleeping || !this.#node.machine.isBetweenEntries || this.#member.applyStepMs > 0) return;
    const probe = new QueueWaiter(this.#node.watchHub, this.#candidate, () => {});
    const position: QueuePosition = probe.check(this.#node.machine);
    probe.close();
    if (position !== 'waiting') {
      throw new Violation('V3', `${this.#member.name} did not wake a candidate that is ${position}`);
    }
  }

  #end(result: LockWaitResult): void {
    if (this.#isDone) return;
    this.discard();
    this.#waiter.close();
    this.#onResult(result);
  }
}
