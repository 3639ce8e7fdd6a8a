/** V6: a shared limit rejects its heaviest clients first. */
import { expect, test } from 'vitest';
import { SharedLimit } from '../../src/base/shared-limit.ts';

function fill(account) {
  while (account.acquire());
  return account.used;
}

test('one connection gets 80 %, is reported when rejected, and is admitted again after a release', () => {
  const rejected = [];
  const account = new SharedLimit(1_000, (name) => rejected.push(name)).account('a');
  expect([fill(account), rejected]).toEqual([800, ['a']]);
  account.release(5);
  expect(fill(account)).toBe(800);
});

test('a thousand greedy connections leave capacity for another one of their group', () => {
  const limit = new SharedLimit(250_000);
  for (let n = 0; n < 1_000; n++) fill(limit.account('a'));
  expect(limit.account('a').acquire()).toBe(true);
});

test('no number of connections takes the last tenth from other groups, and no number of groups exceeds the capacity', () => {
  const limit = new SharedLimit(1_000);
  for (let n = 0; n < 2_000; n++) fill(limit.account('a'));
  expect(limit.used).toBe(900);
  expect(fill(limit.account('b'))).toBeGreaterThanOrEqual(20);
  for (let n = 0; n < 2_000; n++) fill(limit.account(`${n}`));
  expect(limit.used).toBe(1_000);
});

test('inactive groups do not affect admission', () => {
  const [fresh, afterChurn] = [0, 5_000].map((visitors) => {
    const limit = new SharedLimit(1_000);
    fill(limit.account('a'));
    for (let n = 0; n < visitors; n++) {
      const account = limit.account(`${n}`);
      account.release(fill(account));
    }
    return [fill(limit.account('a')), fill(limit.account('b'))];
  });
  expect(afterChurn).toEqual(fresh);
});
