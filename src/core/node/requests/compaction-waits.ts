/**
 * Holds requests with etcd's `CompactionRequest.physical` until the compacted versions are gone from this member's
 * memory and backend. Other members may lag, and LevelDB shrinks its files later. Invariants: V3 (every call ends).
 */

import { waitingRequestsMax } from '../../../base/limits.ts';
import { type ActiveTime, addMs } from '../../lessor/primary/time.ts';
import type { Index } from '../../raft/entry.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { BarrierResponse, RejectReason } from './response.ts';

interface Waiter {
  readonly revision: number;
  deadlineMs: ActiveTime;
  readonly reply: (response: BarrierResponse) => void;
  /** The applied index at which the versions were gone from memory. The backend must reach it. */
  index: Index | undefined;
}

export class CompactionWaits {
  #waiting: Waiter[] = [];

  get count(): number {
    return this.#waiting.length;
  }

  submit(revision: number, timeoutMs: number, reply: (response: BarrierResponse) => void, nowMs: ActiveTime): void {
    if (this.#waiting.length >= waitingRequestsMax) reply({ type: 'unavailable', reason: 'overloaded' });
    else this.#waiting.push({ revision, deadlineMs: addMs(nowMs, timeoutMs), reply, index: undefined });
  }

  /** Responds to the requests whose compaction is complete. */
  poll(machine: StateMachine, backendIndex: Index): void {
    this.#complete((waiter) => {
      if (waiter.index === undefined && machine.compaction.isSwept(waiter.revision)) {
        waiter.index = machine.appliedIndex;
      }
      return waiter.index !== undefined && waiter.index <= backendIndex ? { type: 'reached' } : undefined;
    });
  }

  extendDeadlines(ms: number): void {
    for (const waiter of this.#waiting) waiter.deadlineMs = addMs(waiter.deadlineMs, ms);
  }

  expire(nowMs: ActiveTime): void {
    this.#complete(({ deadlineMs }) => (nowMs < deadlineMs ? undefined : { type: 'unavailable', reason: 'timedOut' }));
  }

  failAll(reason: RejectReason): void {
    this.#complete(() => ({ type: 'unavailable', reason }));
  }

  #complete(responseFor: (waiter: Waiter) => BarrierResponse | undefined): void {
    if (this.#waiting.length === 0) return;
    const remaining: Waiter[] = [];
    for (const waiter of this.#waiting) {
      const response = responseFor(waiter);
      if (response === undefined) remaining.push(waiter);
      else waiter.reply(response);
    }
    this.#waiting = remaining;
  }
}
