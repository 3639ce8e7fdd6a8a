import { expect, test } from 'vitest';
import { QueryQueue } from '../../../../src/core/lessor/primary/query-queue.ts';

test('the queries that wait for a read index are bounded, although it is never committed', () => {
  const queue = new QueryQueue();
  const query = { key: 0, kind: 'timeToLive', id: 1n, ticket: 1, receiptMs: 0, readIndex: 5 } as const;
  for (let n = 0; n < 500_000; n++) queue.defer(query);
  expect(queue.waiting).toBe(400_000);
});
