/**
 * An async iterator that can be stopped during a wait. A plain generator handles `return()` only after its pending
 * `next()`, which may never settle.
 */

import { onAbort } from './abort.ts';

/** An iterator for `for await`. Calling `close`, disposing it or leaving the loop stops it, even while it waits. */
export interface Stoppable<T> extends AsyncIterableIterator<T, void, undefined>, AsyncDisposable {
  /** Like `close`; called when a loop is left. */
  return(): Promise<IteratorResult<T, void>>;
  close(): Promise<void>;
}

/** Wraps a generator, whose `stop` signal fires when `signal` does or the iterator is closed. */
export function stoppable<T>(
  signal: AbortSignal | undefined,
  start: (stop: AbortSignal) => AsyncGenerator<T, void, undefined>,
): Stoppable<T> {
  const stop = new AbortController();
  const unsubscribe = onAbort(signal, () => stop.abort(signal?.reason));
  const generator = start(stop.signal);
  const finish = async (): Promise<IteratorResult<T, void>> => {
    unsubscribe();
    stop.abort();
    return await generator.return();
  };
  const close = async (): Promise<void> => {
    await finish();
  };
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    async next() {
      let finished = true;
      try {
        const result = await generator.next();
        finished = result.done === true;
        return result;
      } finally {
        if (finished) unsubscribe();
      }
    },
    return: finish,
    close,
    [Symbol.asyncDispose]: close,
  };
}
