import { expect, test } from 'vitest';
import { ClientLeaseQuery, LeaseQueryBatch } from '../../src/node/lease-query.ts';
import type { Patience } from '../../src/services/member.ts';
import { RenewalTurns } from '../../src/services/renewal-turns.ts';

/** The batches that its member was asked for, as their timeouts and ids. */
function asking() {
  const batches: LeaseQueryBatch[] = [];
  const turns = new RenewalTurns({
    leaseQueries: ({ timeoutMs }: Patience) => {
      const batch = new LeaseQueryBatch(timeoutMs ?? 7_000);
      batches.push(batch);
      return batch;
    },
  });
  const { signal } = new AbortController();
  const ask = (id: number, timeoutMs?: number) =>
    turns.ask(new ClientLeaseQuery('keepAlive', BigInt(id), { answered: () => undefined }), { timeoutMs, signal });
  const taken = () => batches.splice(0).map((batch) => [batch.timeoutMs, batch.take().map(({ id }) => Number(id))]);
  return { ask, taken };
}

test('callers share a batch until a turn takes it', () => {
  const { ask, taken } = asking();
  for (const id of [1, 2]) ask(id);
  expect(taken()).toEqual([[7_000, [1, 2]]]);
  ask(3);
  expect(taken()).toEqual([[7_000, [3]]]);
});

test('no caller gets the deadline of another, and the order stays', () => {
  const { ask, taken } = asking();
  ask(1);
  ask(2, 50);
  ask(3);
  expect(taken()).toEqual([
    [7_000, [1]],
    [50, [2]],
    [7_000, [3]],
  ]);
});

test('many renewals come in several batches, which a turn need not take together', () => {
  const { ask, taken } = asking();
  for (let id = 0; id < 600; id++) ask(id);
  expect(taken().map(([, ids]) => (ids as number[]).length)).toEqual([256, 256, 88]);
});
