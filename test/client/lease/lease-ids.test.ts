/** Tests the generation of lease IDs. */
import { expect, test } from 'vitest';
import { LeaseIds } from '../../../src/client/lease/lease-ids.ts';
import { FakeTime } from './fake-time.ts';

const createIds = (random: number) => new LeaseIds(Object.assign(new FakeTime(), { randomValue: random }));

test.each([0, 0.3, 1 - 2 ** -53])('with the random value %d, IDs are distinct, positive and recognized', (random) => {
  const [ids, others] = [createIds(random), createIds(0.7)];
  const generated = Array.from({ length: 1_000 }, () => ids.next());
  expect(new Set(generated).size).toBe(1_000);
  expect(generated.filter((id) => id <= 0n || id >= 2n ** 63n || !ids.includes(id))).toEqual([]);
  const foreign = generated.flatMap((id) => [id + 1n, id - 2n ** 63n, others.next()]);
  expect([7n, ...foreign].filter((id) => ids.includes(id))).toEqual([]);
});
