import { expect, test } from 'vitest';
import { RecentIds } from '../../../src/base/collections/recent-ids.ts';

test('finds the newest index of a recent id, and forgets overwritten ids', () => {
  const ids = new RecentIds(3);
  expect(ids.indexOf(0n)).toBe(-1);
  expect([7n, -8n, 7n].map((id) => ids.add(id))).toEqual([0, 1, 2]);
  expect([ids.indexOf(7n), ids.indexOf(-8n), ids.at(1)]).toEqual([2, 1, -8n]);
  expect(ids.add(9n)).toBe(0);
  expect([ids.indexOf(7n), ids.indexOf(-8n), ids.indexOf(9n), ids.count]).toEqual([2, 1, 0, 4]);
  ids.add(10n);
  expect(ids.indexOf(-8n)).toBe(-1);
});
