/**
 * Runs the steps in which long txns are read and prepared, and limits those that wait for their next one. Sockets bring requests faster
 * than that, and one of tiny operations takes over twenty times its size.
 */
import { waitingBytesMax } from '../base/limits.ts';
import type { Steps } from '../base/steps.ts';
import { rpcError } from '../wire/errors.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import type { Soon } from '../wire/waiter.ts';

/** A connection with less than this waiting is refused only at twice the limit, so that one client cannot shut others out. */
export const modestBytesMax = 1024 * 1024;

export class TxnBacklog {
  #bytes = 0;
  /** By the address of a connection, while some of its txns wait. */
  readonly #bytesOf = new Map<string, number>();

  /** Work of one step always passes. Any other throws if there is no room for it, and ends with its call. */
  work<T>(steps: Steps<T>, ctx: CallContext, requestBytes: number): Soon<T> {
    const first = steps.next();
    if (first.done === true) return first.value;
    const isModest = (this.#bytesOf.get(ctx.peer) ?? 0) < modestBytesMax;
    if (this.#bytes >= (isModest ? 2 : 1) * waitingBytesMax) throw rpcError('tooManyRequests');
    return this.#goOn(steps, ctx, Math.min(requestBytes, waitingBytesMax / 4));
  }

  async #goOn<T>(steps: Steps<T>, ctx: CallContext, bytes: number): Promise<T> {
    const { peer } = ctx;
    this.#count(peer, bytes);
    try {
      for (;;) {
        await readTurns.step(peer);
        if (ctx.over ?? ctx.signal.aborted) throw rpcError('callOver');
        const step = steps.next();
        if (step.done === true) return step.value;
      }
    } finally {
      this.#count(peer, -bytes);
    }
  }

  #count(peer: string, more: number): void {
    const bytes = (this.#bytesOf.get(peer) ?? 0) + more;
    if (bytes === 0) this.#bytesOf.delete(peer);
    else this.#bytesOf.set(peer, bytes);
    this.#bytes += more;
  }
}
