import { expect, test } from 'vitest';
import { QueryQueue } from '../../../../src/core/lessor/primary/query-queue.ts';
import { PrimaryHarness } from './harness.ts';

test('the queries that wait for a read index are bounded, although it is never committed', () => {
  const queue = new QueryQueue();
  const query = { key: 0, kind: 'timeToLive', id: 1n, ticket: 1, receiptMs: 0, readIndex: 5 } as const;
  for (let n = 0; n < 500_000; n++) queue.defer(query);
  expect(queue.waiting).toBe(400_000);
});

test.each([
  ['in its read index', 0],
  ['only in that of a query ahead of it', 1],
])('L19: a renewal that waits for a write to its key does not wait for a later entry %s', (_, lag) => {
  const harness = new PrimaryHarness().lead().grant(1n, 5_000);
  Object.assign(harness.table, { isKeyBoundAt: () => true, newestKeysOf: () => [{ key: 'k' }] });
  const put = { type: 'put', key: Buffer.from('k') };
  const { index, primary } = harness;
  primary.onProposed(put, index + 2, harness.term);
  harness.query('ttl', 1n, 'timeToLive').confirm(harness.ticket, index + 3);
  harness.query('renewal', 1n).confirm(harness.ticket, index + 3 - lag);
  expect(harness.takeResults()).toEqual([]);
  expect(harness.apply().takeResults()).toEqual([]);
  expect(harness.apply().takeResults()).toEqual(['renewal=5000']);
  expect(harness.apply().takeResults()).toEqual(['ttl=5000']);
});
