import { expect, test } from 'vitest';
import { waitingRequestsMax } from '../../../../src/base/limits.ts';
import { LeaseQueries } from '../../../../src/core/node/requests/lease-queries.ts';
import type { ClientLeaseResponse } from '../../../../src/core/node/requests/response.ts';

const electionTimeoutMs = 1_000;

function submit(queries: LeaseQueries, id: bigint, timeoutMs = 5_000, nowMs = 0): ClientLeaseResponse[] {
  const responses: ClientLeaseResponse[] = [];
  queries.submit(
    { type: 'leaseQuery', kind: 'keepAlive', id, timeoutMs, reply: (each) => responses.push(each) },
    nowMs,
  );
  return responses;
}
const takeUnsentIds = (queries: LeaseQueries, term: number, nowMs = 0): bigint[] =>
  queries.takeUnsent(term, nowMs).map(({ id }) => id);

test('V3: a query fails at its deadline or after an election timeout without a leader, and the others keep their order', () => {
  const queries = new LeaseQueries(electionTimeoutMs);
  const early = submit(queries, 1n, 100);
  const late = submit(queries, 2n, 5_000, 500);
  const later = submit(queries, 3n, 5_000, 600);
  queries.expire(100, true, true);
  expect(early).toEqual([{ type: 'unavailable', reason: 'timedOut' }]);
  queries.expire(1_499, false, true);
  expect([...late, ...later]).toEqual([]);
  queries.expire(1_500, false, true);
  expect(late).toEqual([{ type: 'unavailable', reason: 'noLeader' }]);
  expect(takeUnsentIds(queries, 5)).toEqual([3n]);
  expect(queries.count).toBe(1);
});

test('a forwarded query without a response is resent after a quarter of an election timeout, in its original order', () => {
  const queries = new LeaseQueries(electionTimeoutMs);
  submit(queries, 1n);
  expect(takeUnsentIds(queries, 5)).toEqual([1n]);
  submit(queries, 2n, 5_000, 200);
  queries.expire(249, true, true);
  expect(queries.unsentCount).toBe(1);
  queries.expire(250, true, false);
  expect(queries.unsentCount).toBe(1);
  queries.expire(250, true, true);
  expect(takeUnsentIds(queries, 5)).toEqual([1n, 2n]);
});

test('under load, queries are resent only after a whole election timeout', () => {
  const queries = new LeaseQueries(electionTimeoutMs);
  for (let id = 1n; id <= 1_000n; id++) submit(queries, id);
  takeUnsentIds(queries, 5);
  queries.expire(999, true, true);
  expect(queries.unsentCount).toBe(0);
  queries.expire(1_000, true, true);
  expect(queries.unsentCount).toBe(1_000);
});

test('duplicate responses are ignored, and a rejected query goes to the next leader immediately', () => {
  const queries = new LeaseQueries(electionTimeoutMs);
  const responses = submit(queries, 1n);
  takeUnsentIds(queries, 5);
  queries.onResponse({ seq: 1, type: 'unavailable' }, 10);
  queries.onResponse({ seq: 1, type: 'unavailable' }, 10);
  queries.onLeaderChanged(6, 10);
  expect(takeUnsentIds(queries, 6)).toEqual([1n]);
  queries.onResponse({ seq: 1, type: 'gone' }, 20);
  queries.onResponse({ seq: 1, type: 'alive', grantedMs: 1, remainingMs: 1 }, 20);
  expect(responses).toEqual([{ type: 'gone' }]);
});

test('queries beyond the limit are rejected immediately', () => {
  const queries = new LeaseQueries(electionTimeoutMs);
  for (let i = 0; i < waitingRequestsMax; i++) submit(queries, 1n);
  expect(submit(queries, 2n)).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
});

test('a rejected query is retried once per tick, however many rejections arrive', () => {
  const queries = new LeaseQueries(electionTimeoutMs);
  const responses = submit(queries, 7n);
  for (let tick = 0; tick < 5; tick++) {
    expect(queries.takeUnsent(4, tick * 100)).toHaveLength(1);
    for (let copy = 0; copy < 3; copy++) queries.onResponse({ seq: 1, type: 'unavailable' }, tick * 100 + 1);
    expect(queries.unsentCount).toBe(0);
    queries.expire(tick * 100 + 100, true, true);
    expect(queries.unsentCount).toBe(1);
  }
  queries.takeUnsent(4, 600);
  queries.onResponse({ seq: 1, type: 'alive', grantedMs: 5, remainingMs: 5 }, 601);
  expect(responses).toEqual([{ type: 'alive', grantedMs: 5, remainingMs: 5 }]);
  expect(queries.count).toBe(0);
});

test('V3: rejected queries also fail at their deadline and at shutdown', () => {
  const late = new LeaseQueries(electionTimeoutMs);
  const lateResponses = submit(late, 7n);
  late.takeUnsent(4, 0);
  late.onResponse({ seq: 1, type: 'unavailable' }, 1);
  late.expire(5_000, true, true);
  expect(lateResponses).toEqual([{ type: 'unavailable', reason: 'timedOut' }]);
  const stopped = new LeaseQueries(electionTimeoutMs);
  const stoppedResponses = submit(stopped, 7n);
  stopped.takeUnsent(4, 0);
  stopped.onResponse({ seq: 1, type: 'unavailable' }, 1);
  stopped.failAll('stopped');
  expect(stoppedResponses).toEqual([{ type: 'unavailable', reason: 'stopped' }]);
  expect(stopped.unsentCount).toBe(0);
});

test('queries are queued in order and complete individually, once', () => {
  const queries = new LeaseQueries(electionTimeoutMs);
  const responses = [5n, 6n, 7n].map((id) => submit(queries, id));
  expect(takeUnsentIds(queries, 4)).toEqual([5n, 6n, 7n]);
  queries.resolve(2, { type: 'gone' });
  queries.resolve(2, { type: 'gone' });
  queries.expire(5_000, true, false);
  const late: ClientLeaseResponse = { type: 'unavailable', reason: 'timedOut' };
  expect(responses).toEqual([[late], [{ type: 'gone' }], [late]]);
});
