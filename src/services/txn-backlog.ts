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
import { WaitingBytes } from './waiting-bytes.ts';

export class TxnBacklog {
  readonly #waiting = new WaitingBytes(waitingBytesMax);

  /** Work of one step always passes. Any other throws if there is no room for it, and ends with its call. */
  work<T>(steps: Steps<T>, ctx: CallContext, requestBytes: number): Soon<T> {
    const first = steps.next();
    return first.done === true ? first.value : goOn(steps, ctx, this.#waiting.enter(ctx.peer, requestBytes));
  }
}

async function goOn<T>(steps: Steps<T>, ctx: CallContext, leave: () => void): Promise<T> {
  try {
    for (;;) {
      await readTurns.step(ctx.peer);
      if (ctx.over ?? ctx.signal.aborted) throw rpcError('callOver');
      const step = steps.next();
      if (step.done === true) return step.value;
    }
  } finally {
    leave();
  }
}
