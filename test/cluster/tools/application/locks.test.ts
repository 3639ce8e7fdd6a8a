/** How the chaos test of an application reads holders, losses and vacancies from the events of keys. */
import { expect, test } from 'vitest';
import { LockTracker } from '../../../../cluster/chaos/application/locks.ts';

const identity = (pid) => JSON.stringify({ client: 'leasehold', host: 'web', pid: Number(pid) });

function createTracker() {
  const events = [];
  const tracker = new LockTracker({
    onAcquired: ({ key }) => events.push(`+${key}`),
    onEnded: ({ key }, cause) => events.push(`-${key}${cause === undefined ? '' : `: ${cause}`}`),
  });
  let revision = 0n;
  const item = (keyText, lease, value = identity(lease)) => {
    return { keyText, lease: BigInt(lease), value: Buffer.from(value), createRevision: ++revision };
  };
  return { tracker, events, item, put: (atMs, ...args) => tracker.put(item(...args), atMs) };
}

test('waiters hold in order, and only a holder can lose', () => {
  const { tracker, events, put } = createTracker();
  for (const lease of [1, 2, 3]) put(0, `a/${lease}`, lease);
  tracker.delete('a/2', 'expired', 10);
  tracker.delete('a/1', 'expired', 20);
  tracker.delete('a/3', 'revoked', 30);
  expect(events).toEqual(['+a/1', '-a/1: its lease expired', '+a/3', '-a/3']);
});

test('readers and the permits of a semaphore hold together', () => {
  const { events, put } = createTracker();
  for (const key of ['r/shared:1', 'r/shared:2', 'r/3', 'r/shared:4']) put(0, key, key.at(-1));
  for (const lease of [1, 2, 3]) put(0, `s/limit:2:${lease}`, lease);
  expect(events).toEqual(['+r/shared:1', '+r/shared:2', '+s/limit:2:1', '+s/limit:2:2']);
});

test('a single key is a lock only if it has a lease and is named like one', () => {
  const { events, put } = createTracker();
  for (const key of ['/locks/job', '/service/db/leader', 'clock', 'services/web/host-1']) put(0, key, 5, 'x');
  put(0, 'locks/config', 0, 'x');
  expect(events).toEqual(['+/locks/job', '+/service/db/leader']);
});

test('after a compaction, keys that are gone have ended, and new ones queue by their revision', () => {
  const { tracker, events, item, put } = createTracker();
  put(0, 'a/1', 1);
  tracker.replace([item('a/3', 3), item('a/2', 2)].reverse(), 10);
  expect(events).toEqual(['+a/1', '-a/1', '+a/3']);
});

test('a lock is vacant if its holder and its waiter lose it and nobody returns', () => {
  const { tracker, put } = createTracker();
  for (const lease of [1, 2]) put(0, `a/${lease}`, lease);
  for (const lease of [1, 2]) tracker.delete(`a/${lease}`, 'expired', 5_000);
  expect(tracker.vacantSince(6_000)).toEqual(['a']);
  put(7_000, 'a/3', 3);
  tracker.delete('a/3', 'deleted', 7_001);
  expect(tracker.vacantSince(6_000)).toEqual([]);
});

test('an election is vacant even if its last leader resigned', () => {
  const { tracker, put } = createTracker();
  for (const lease of [1, 2]) put(0, `e/${lease}`, lease, `candidate ${lease}`);
  for (const lease of [2, 1]) tracker.delete(`e/${lease}`, 'revoked', 100);
  expect(tracker.vacantSince(200)).toEqual(['e']);
});

test('a lock is not vacant if it was released, had no contender, or is seldom used', () => {
  const { tracker, put } = createTracker();
  for (const lease of [1, 2]) put(0, `released/${lease}`, lease);
  for (const lease of [1, 2]) tracker.delete(`released/${lease}`, 'deleted', 9_000);
  put(0, 'alone/1', 1);
  tracker.delete('alone/1', 'expired', 9_000);
  put(0, 'seldom/1', 1);
  tracker.delete('seldom/1', 'deleted', 100);
  put(60_000, 'seldom/2', 2);
  tracker.delete('seldom/2', 'expired', 65_000);
  expect(tracker.vacantSince(70_000)).toEqual([]);
});

test('a lock is vacant if its copies give up during an outage, and delete their keys after it', () => {
  const { tracker, put } = createTracker();
  for (const lease of [1, 2]) put(0, `a/${lease}`, lease);
  tracker.markOutage();
  for (const lease of [1, 2]) tracker.delete(`a/${lease}`, 'revoked', 9_000);
  expect(tracker.vacantSince(10_000)).toEqual(['a']);
});

test("a job's lock is not vacant between its runs", () => {
  const { tracker, put } = createTracker();
  for (const lease of [1, 2]) put(0, `app/once:report/${lease}`, lease);
  tracker.delete('app/once:report/2', 'deleted', 1);
  tracker.delete('app/once:report/1', 'expired', 9_000);
  expect(tracker.vacantSince(10_000)).toEqual([]);
});

test('waiters in the process of the holder end with it, and are no contenders', () => {
  const { tracker, events, put } = createTracker();
  for (const key of ['order/1-1', 'order/1-2']) put(0, key, 1);
  put(0, 'order/2', 2, identity(1));
  for (const key of ['order/1-1', 'order/1-2', 'order/2']) tracker.delete(key, 'expired', 5_000);
  expect(events).not.toContain('+order/1-2');
  expect(tracker.vacantSince(6_000)).toEqual([]);
});

test.each([
  ['are vacant if they were taken all the time', 500, ['a']],
  ['are not vacant if they were taken periodically', 30_000, []],
  ['are not vacant after one burst', 10, []],
])('released locks that nobody takes again %s', (_, intervalMs, vacant) => {
  const { tracker, put } = createTracker();
  for (let lease = 1; lease <= 20; lease++) {
    put(lease * intervalMs, `a/${lease.toString(16)}`, lease);
    tracker.delete(`a/${lease.toString(16)}`, 'deleted', lease * intervalMs + 5);
  }
  expect(tracker.vacantSince(700_000)).toEqual(vacant);
  put(700_001, 'other/1', 1);
  expect(tracker.vacantSince(700_000)).toEqual([]);
});
