/** Callers that give up on a shared promise leave nothing behind, however long it stays pending. */
import { expect, test } from 'vitest';
import { unlessAborted } from '../../src/client/abort.ts';
import { systemClock } from '../../src/client/clock.ts';
import { waitWithLimit } from '../../src/client/transport/wait-limit.ts';
import { collectGarbage } from '../support/collect-garbage.ts';

type Wait = (shared: Promise<string>, signal: AbortSignal) => Promise<string>;

const waits: readonly (readonly [string, Wait])[] = [
  [
    'waitWithLimit',
    (shared, signal) => waitWithLimit(systemClock, shared, { timeoutMs: 60_000, signal }, () => 'late'),
  ],
  ['unlessAborted', unlessAborted],
];

test.each(waits)('%s releases a cancelled waiter, and other waiters still get the result', async (_name, wait) => {
  let settle = (_value: string): void => {};
  const shared = new Promise<string>((resolve) => {
    settle = resolve;
  });
  const { signal: never } = new AbortController();
  const pending = wait(shared, never);
  const abandoned = ((): WeakRef<object> => {
    const stop = new AbortController();
    const waiting = wait(shared, stop.signal);
    waiting.catch(() => {});
    stop.abort('enough');
    return new WeakRef(waiting);
  })();
  await new Promise(setImmediate);
  collectGarbage();
  expect(abandoned.deref()).toBeUndefined();
  settle('chosen');
  expect([await pending, await wait(shared, never)]).toEqual(['chosen', 'chosen']);
});
