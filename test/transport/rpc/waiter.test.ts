import { expect, test } from 'vitest';
import { AfterTurn } from '../../../src/server/after-turn.ts';
import { ChainedWaiter, type MaybePromise, toPromise, type Waiter } from '../../../src/transport/rpc/waiter.ts';

/** Returns a waiter that records its result. */
function recordingWaiter(results: unknown[]): Waiter<unknown> {
  return { done: (value) => results.push(value), failed: (error) => results.push(`failed: ${String(error)}`) };
}

function throwing(): never {
  throw new Error('thrown');
}

test.each<[string, (value: number) => MaybePromise<number>, unknown[], unknown]>([
  ['a value, at once', (value) => value + 1, [2], 2],
  ['what is thrown, at once', throwing, ['failed: Error: thrown'], 'failed: Error: thrown'],
  ['the value of a promise', (value) => Promise.resolve(value + 1), [], 2],
  ['a rejection', () => Promise.reject(new Error('late')), [], 'failed: Error: late'],
])('ChainedWaiter forwards %s', async (_what, next, immediate, eventual) => {
  const results: unknown[] = [];
  new ChainedWaiter(recordingWaiter(results), next).done(1);
  expect(results).toEqual(immediate);
  await new Promise(setImmediate);
  expect(results).toEqual([eventual]);
});

test('a failure skips the step', () => {
  const results: unknown[] = [];
  new ChainedWaiter(recordingWaiter(results), throwing).failed('before');
  expect(results).toEqual(['failed: before']);
});

test('toPromise rejects if its callback throws', async () => {
  await expect(toPromise(throwing)).rejects.toThrow('thrown');
});

test('waiters are notified in order after the turn, including those added meanwhile', async () => {
  const after = new AfterTurn();
  const results: unknown[] = [];
  after.resolve(recordingWaiter(results), 1);
  after.resolve({ done: () => after.resolve(recordingWaiter(results), 4), failed: throwing }, undefined);
  after.reject(recordingWaiter(results), 2);
  after.resolve(recordingWaiter(results), 3);
  expect(results).toEqual([]);
  await new Promise(setImmediate);
  expect(results).toEqual([1, 'failed: 2', 3, 4]);
});
