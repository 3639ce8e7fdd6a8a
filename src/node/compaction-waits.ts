/**
 * Clients that wait for a physical compaction (`CompactionRequest.physical`): until this member's memory holds no obsolete versions, and
 * its image on disk is written without them. Other members may be behind, and LevelDB shrinks its files later. Keeps V3.
 */
import { waitingRequestsMax } from '../base/limits.ts';
import type { Machine } from '../state/machine.ts';
import type { Index } from '../store/entry.ts';
import type { BarrierAnswer, Refusing } from './answer.ts';

interface Waiter {
  readonly revision: number;
  deadlineMs: number;
  readonly reply: (answer: BarrierAnswer) => void;
  /** Applied index when memory was found swept; the image must reach it. */
  index: Index | undefined;
}

export class CompactionWaits {
  #waiting: Waiter[] = [];

  get count(): number {
    return this.#waiting.length;
  }

  submit(revision: number, timeoutMs: number, reply: (answer: BarrierAnswer) => void, nowMs: number): void {
    if (this.#waiting.length >= waitingRequestsMax) reply({ type: 'unavailable', why: 'overloaded' });
    else this.#waiting.push({ revision, deadlineMs: nowMs + timeoutMs, reply, index: undefined });
  }

  /** Answers clients whose compaction is complete; `imageIndex`: that of the image on disk. */
  look(machine: Machine, imageIndex: Index): void {
    this.#end((waiter) => {
      if (waiter.index === undefined && machine.compaction.isSwept(waiter.revision))
        waiter.index = machine.appliedIndex;
      return waiter.index !== undefined && waiter.index <= imageIndex ? { type: 'reached' } : undefined;
    });
  }

  postpone(ms: number): void {
    for (const waiter of this.#waiting) waiter.deadlineMs += ms;
  }

  expire(nowMs: number): void {
    this.#end(({ deadlineMs }) => (nowMs < deadlineMs ? undefined : { type: 'unavailable', why: 'timedOut' }));
  }

  end(why: Refusing): void {
    this.#end(() => ({ type: 'unavailable', why }));
  }

  #end(answerOf: (waiter: Waiter) => BarrierAnswer | undefined): void {
    if (this.#waiting.length === 0) return;
    this.#waiting = this.#waiting.filter((waiter) => {
      const answer = answerOf(waiter);
      if (answer !== undefined) waiter.reply(answer);
      return answer === undefined;
    });
  }
}
