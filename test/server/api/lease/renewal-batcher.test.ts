import { expect, test } from 'vitest';
import { ClientLeaseQuery, LeaseQueryBatch } from '../../../../src/core/node/requests/lease-query.ts';
import { RenewalBatcher } from '../../../../src/server/api/lease/renewal-batcher.ts';
import type { RequestContext } from '../../../../src/server/api/member.ts';

/** Creates a batcher that records its batches as timeouts and lease ids. */
function createBatcher() {
  const batches: LeaseQueryBatch[] = [];
  const batcher = new RenewalBatcher({
    leaseQueries: ({ timeoutMs }: RequestContext) => {
      const batch = new LeaseQueryBatch(timeoutMs ?? 7_000);
      batches.push(batch);
      return batch;
    },
  });
  const { signal } = new AbortController();
  const submit = (id: number, timeoutMs?: number) =>
    batcher.submit(new ClientLeaseQuery('keepAlive', BigInt(id), { onResponse: () => undefined }), {
      timeoutMs,
      signal,
    });
  const takeBatches = () =>
    batches.splice(0).map((batch) => [batch.timeoutMs, batch.take().map(({ id }) => Number(id))]);
  return { submit, takeBatches };
}

test('callers share a batch until a turn takes it', () => {
  const { submit, takeBatches } = createBatcher();
  for (const id of [1, 2]) submit(id);
  expect(takeBatches()).toEqual([[7_000, [1, 2]]]);
  submit(3);
  expect(takeBatches()).toEqual([[7_000, [3]]]);
});

test('queries with different timeouts go into separate batches, in order', () => {
  const { submit, takeBatches } = createBatcher();
  submit(1);
  submit(2, 50);
  submit(3);
  expect(takeBatches()).toEqual([
    [7_000, [1]],
    [50, [2]],
    [7_000, [3]],
  ]);
});

test('many renewals are split into bounded batches', () => {
  const { submit, takeBatches } = createBatcher();
  for (let id = 0; id < 600; id++) submit(id);
  expect(takeBatches().map(([, ids]) => (ids as number[]).length)).toEqual([256, 256, 88]);
});
