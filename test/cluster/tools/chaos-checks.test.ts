/** The expiry checks of `npm run chaos`, on scripted reads of a lease of 5 s that is granted at time 0. */
import { expect, test } from 'vitest';
import { checkElections, checkExpiries, checkLeasedKeys } from '../../../cluster/chaos/checks.ts';
import { LeaderChanges } from '../../../cluster/chaos/leader-changes.ts';
import { ExpiringLeases, RenewedLeases } from '../../../cluster/chaos/workload.ts';

const present = (sentMs, term = 2) => ({ keys: new Set(['a']), sentMs, term });
const absent = (sentMs, term = 2) => ({ keys: new Set(), sentMs, term });

function check(reads, faults = []) {
  const expiring = new ExpiringLeases(undefined, 1, () => 5);
  const times = { sentMs: 0, visibleMs: 0, renewedMs: 0, lastSeenMs: 0, earliestExpiryMs: 5_000 };
  expiring.leases.push({ key: 'a', ttlSeconds: 5, ...times });
  const changes = new LeaderChanges(1_000);
  const violations = [];
  for (const { atMs, leaderlessMs, endMs } of faults) changes.addFault(atMs, leaderlessMs, endMs);
  for (const { keys, sentMs, term } of reads) {
    changes.addRead(term, sentMs, sentMs + 10);
    checkLeasedKeys(keys, sentMs, sentMs + 10, new RenewedLeases(), expiring, violations);
  }
  checkExpiries(expiring, changes.all, violations);
  return { violations, unplanned: changes.unplanned.length };
}

test('a lease is early if a read misses its key within the TTL', () => {
  expect(check([absent(4_000)]).violations).toEqual(['L1: a (TTL 5 s) expired 990 ms early']);
});

test('a lease is late if a read that is sent after the bound returns its key', () => {
  expect(check([present(7_110), absent(7_200)]).violations).toEqual([
    expect.stringMatching(/^L4.* 100 ms late; requested .*: none$/),
  ]);
});

test('a lease is not late because the next read is', () => {
  expect(check([present(4_000), absent(11_000)]).violations).toEqual([]);
});

test('a lease whose key no read misses has not expired', () => {
  expect(check([present(4_000)]).violations).toEqual(['L4/L7: a (TTL 5 s) never expired']);
});

test('an election without a fault may restart the TTL once, and is reported', () => {
  const election = [present(2_000), present(4_000, 3)];
  expect(check([...election, present(9_400, 3), absent(9_500, 3)])).toEqual({ violations: [], unplanned: 1 });
  expect(check([...election, present(16_000, 3), absent(16_100, 3)]).violations).toHaveLength(1);
});

test('an election after the bound does not excuse a late lease', () => {
  expect(check([present(8_000), absent(9_000, 3)]).violations).toHaveLength(1);
});

test.each([
  [2, 0],
  [3, 1],
])('one fault with %i elections gives %i violations', (elections, count) => {
  const changes = new LeaderChanges(1_000);
  changes.addFault(500, 1_000, 1_500);
  for (let n = 0; n <= elections; n++) changes.addRead(2 + n, 2_000 * n, 2_000 * n + 10);
  const violations = [];
  checkElections(changes, violations);
  expect(violations).toHaveLength(count);
});

test('a fault and its election count as one leader change, and a second election as another', () => {
  const faults = [{ atMs: 2_020, leaderlessMs: 1_000, endMs: 7_000 }];
  const election = [present(2_000), present(3_000, 3), present(5_000, 3)];
  expect(check([...election, present(15_000, 3), absent(15_100, 3)], faults)).toEqual({
    violations: [expect.stringMatching(/^L4.* 990 ms late; .*changes: \S+ for 1000 ms$/)],
    unplanned: 0,
  });
  expect(check([...election, present(6_000, 4), absent(9_000, 4)], faults).unplanned).toBe(1);
});

test('a fault counts until its election is seen, even if a write and the grant succeeded before that', () => {
  const faults = [{ atMs: -400, leaderlessMs: 300, endMs: 6_000 }];
  const reads = [absent(-450), present(3_000, 4), present(8_300, 4), absent(8_400, 4)];
  expect(check(reads, faults)).toEqual({ violations: [], unplanned: 0 });
});
