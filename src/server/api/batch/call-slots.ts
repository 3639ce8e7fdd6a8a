/**
 * Bounds the batched calls that one connection has in progress. HTTP/2 limits and paces its RPCs, but each batch holds
 * many calls, and so many reads could end at once that the member would stall.
 */
import { type Linked, LinkedQueue } from '../../../base/collections/linked-queue.ts';
import { batchedCallsPerConnectionMax } from '../../../base/limits.ts';
import { batchCallsMax } from '../../../proto/batch-limits.ts';
import type { CallContext } from '../call-context.ts';

/** Returns slots. The sum of the counts must be `batchCallsMax`. */
export type ReleaseSlots = (count: number) => void;

interface WaitingBatch extends Linked<WaitingBatch> {
  start(release: ReleaseSlots): void;
}

export class CallSlots {
  readonly #byConnection = new Map<unknown, { used: number; readonly waiting: LinkedQueue<WaitingBatch> }>();

  /** Takes the slots for a full batch, in order of arrival. */
  take(ctx: CallContext): Promise<ReleaseSlots> {
    const key = ctx.connection?.liveness ?? ctx.peer;
    const slots = this.#byConnection.get(key) ?? { used: 0, waiting: new LinkedQueue<WaitingBatch>() };
    this.#byConnection.set(key, slots);
    const release: ReleaseSlots = (count) => {
      slots.used -= count;
      while (!slots.waiting.isEmpty && slots.used + batchCallsMax <= batchedCallsPerConnectionMax) {
        slots.used += batchCallsMax;
        slots.waiting.take()?.start(release);
      }
      if (slots.used === 0 && count > 0) this.#byConnection.delete(key);
    };
    return new Promise((start) => {
      slots.waiting.add({ start });
      release(0);
    });
  }
}
