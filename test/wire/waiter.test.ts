import { expect, test } from 'vitest';
import { AfterTurn } from '../../src/server/after-turn.ts';
import { Before, promised, type Soon, type Waiter } from '../../src/wire/waiter.ts';

/** Notes what it hears. */
function noting(heard: unknown[]): Waiter<unknown> {
  return { done: (value) => heard.push(value), failed: (error) => heard.push(`failed: ${String(error)}`) };
}

function throwing(): never {
  throw new Error('thrown');
}

test.each<[string, (value: number) => Soon<number>, unknown[], unknown]>([
  ['a value, at once', (value) => value + 1, [2], 2],
  ['what is thrown, at once', throwing, ['failed: Error: thrown'], 'failed: Error: thrown'],
  ['the value of a promise', (value) => Promise.resolve(value + 1), [], 2],
  ['a rejection', () => Promise.reject(new Error('late')), [], 'failed: Error: late'],
])('a step passes on %s', async (_what, next, atOnce, inTheEnd) => {
  const heard: unknown[] = [];
  new Before(noting(heard), next).done(1);
  expect(heard).toEqual(atOnce);
  await new Promise(setImmediate);
  expect(heard).toEqual([inTheEnd]);
});

test('a failure skips the step', () => {
  const heard: unknown[] = [];
  new Before(noting(heard), throwing).failed('before');
  expect(heard).toEqual(['failed: before']);
});

test('to throw instead of telling a waiter rejects the promise', async () => {
  await expect(promised(throwing)).rejects.toThrow('thrown');
});

test('waiters hear after the turn and in order, also those that come meanwhile', async () => {
  const after = new AfterTurn();
  const heard: unknown[] = [];
  after.tell(noting(heard), 1);
  after.tell({ done: () => after.tell(noting(heard), 4), failed: throwing }, undefined);
  after.fail(noting(heard), 2);
  after.tell(noting(heard), 3);
  expect(heard).toEqual([]);
  await new Promise(setImmediate);
  expect(heard).toEqual([1, 'failed: 2', 3, 4]);
});
