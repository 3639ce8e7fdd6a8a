/** Tests that the abort utilities share one listener per signal and remove it when unused. */
import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { checkOnRead, onAbort, unlessAborted } from '../../src/client/abort.ts';

const listeners = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length;

test('calls each callback once on abort, unless it was unsubscribed', () => {
  const controller = new AbortController();
  const received: number[] = [];
  const callback = (): void => {
    received.push(0);
  };
  const unsubscribe = [onAbort(controller.signal, callback), onAbort(controller.signal, callback)];
  onAbort(controller.signal, () => unsubscribe[1]?.());
  onAbort(controller.signal, () => received.push(controller.signal.reason));
  expect(listeners(controller.signal)).toBe(1);
  unsubscribe[0]?.();
  controller.abort(1);
  expect(received).toEqual([0, 1]);
  unsubscribe[1]?.();
  onAbort(controller.signal, () => received.push(2));
  expect(received).toEqual([0, 1, 2]);
});

test('leaves no listener after the last unsubscribe', async () => {
  const { signal } = new AbortController();
  const unsubscribe = Array.from({ length: 20 }, () => onAbort(signal, () => {}));
  expect(listeners(signal)).toBe(1);
  for (const each of unsubscribe) each();
  expect(listeners(signal)).toBe(0);
  expect(await unlessAborted(Promise.resolve(1), signal)).toBe(1);
  await expect(unlessAborted(Promise.reject(new Error('2')), signal)).rejects.toThrow('2');
  expect(listeners(signal)).toBe(0);
});

test('unlessAborted rejects with the abort reason and ignores a later rejection', async () => {
  const controller = new AbortController();
  const reason = new Error('enough');
  let fail = (_: Error): void => {};
  const waited = unlessAborted(
    new Promise((_, reject) => {
      fail = reject;
    }),
    controller.signal,
  );
  controller.abort(reason);
  await expect(waited).rejects.toBe(reason);
  fail(new Error('late'));
  await expect(unlessAborted(new Promise(() => {}), controller.signal)).rejects.toBe(reason);
});

test('each read of a checked signal runs its own check once, also through a proxy', () => {
  const [late, other] = [new AbortController(), new AbortController()];
  let checks = 0;
  checkOnRead(late.signal, () => ++checks === 2 && !late.signal.aborted && late.abort('late'));
  checkOnRead(other.signal, () => {});
  expect([late.signal.aborted, other.signal.aborted, checks]).toEqual([false, false, 1]);
  expect([new Proxy(late.signal, {}).reason, other.signal.aborted, checks]).toEqual(['late', false, 2]);
  expect(() => late.signal.throwIfAborted()).toThrow('late');
});
