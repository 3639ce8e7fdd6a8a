/** Tests when the leader compares digests and which members it declares corrupt. */
import { expect, test } from 'vitest';
import { digestCompareEveryMs, digestCompareIdleMs, unverifiedSnapshotDelayMs } from '../../../../src/base/limits.ts';
import { compareRetryMs, DigestComparison } from '../../../../src/core/node/corruption/digest-comparison.ts';
import type { Raft } from '../../../../src/core/raft/raft.ts';
import type { FollowerStatus } from '../../../../src/core/raft/status.ts';

const a = 'a'.repeat(32);
const b = 'b'.repeat(32);
const c = 'c'.repeat(32);
const healthy = { needsSnapshot: false, stream: 'none', isHealthy: true, isHealthUnknown: false } as const;

/** Member 1 leads `voters` in term 2; its last entry is 10, of term 2. */
function setup(voters: number, learners: readonly bigint[] = []) {
  const raft = {
    id: 1n,
    role: 'leader',
    term: 2,
    lastIndex: 10,
    ownTermCommitted: true,
    configuration: { voters: Array.from({ length: voters }, (_, i) => BigInt(i + 1)), learners },
    termAt: () => 2,
    followers: Array.from(
      { length: voters - 1 },
      (_, i): Partial<FollowerStatus> => ({ member: BigInt(i + 2), ...healthy }),
    ),
    status: (): unknown => raft,
  };
  const comparison = new DigestComparison(raft as unknown as Raft);
  const report = (member: bigint, digest: string, index = 10, entryTerm = 2) =>
    comparison.record(member, { index, entryTerm, digest }).map((mismatch) => mismatch.member);
  return { raft, comparison, report };
}

test('D6: each member that differs from the majority is reported once, including the leader', () => {
  const { comparison, report } = setup(3);
  expect(comparison.maybeBegin(0)).toBe(10);
  expect([report(1n, a), report(2n, b), report(3n, b), report(3n, b)]).toEqual([[], [], [1n], []]);
  const five = setup(5);
  five.comparison.maybeBegin(0);
  expect([five.report(5n, c), five.report(1n, a), five.report(2n, a), five.report(4n, b)]).toEqual([[], [], [], []]);
  expect(five.report(3n, a).sort()).toEqual([4n, 5n]);
});

test('D6: a mismatch requires a majority of voters, to which learners and non-members do not count', () => {
  const two = setup(2);
  two.comparison.maybeBegin(0);
  expect([two.report(1n, a), two.report(2n, b)]).toEqual([[], []]);
  expect(two.comparison.takeDispute(compareRetryMs - 1)).toBeUndefined();
  expect(two.comparison.takeDispute(compareRetryMs)?.digests.size).toBe(2);
  expect(two.comparison.takeDispute(compareRetryMs + 1)).toBeUndefined();
  const { comparison, report } = setup(3, [4n]);
  comparison.maybeBegin(0);
  // The learner is checked but has no vote. 9 is not a member.
  expect([report(1n, a), report(4n, b), report(9n, b)]).toEqual([[], [], []]);
  expect(report(2n, a)).toEqual([4n]);
  expect(comparison.takeDispute(digestCompareEveryMs)).toBeUndefined();
});

test('D6: reports for another index, entry term or leader term are ignored', () => {
  const { raft, comparison, report } = setup(3);
  comparison.maybeBegin(0);
  expect([report(2n, b, 9), report(3n, b, 10, 1), report(2n, b), report(1n, a)]).toEqual([[], [], [], []]);
  raft.term = 4;
  expect(comparison.maybeBegin(1)).toBe(10);
  expect([report(3n, b), report(1n, a)]).toEqual([[], []]);
  raft.role = 'follower';
  expect(comparison.maybeBegin(2)).toBeUndefined();
  expect(report(2n, b)).toEqual([]);
});

test('digests are compared at the start of a term, often after new entries or missing reports, and rarely when idle', () => {
  const { raft, comparison, report } = setup(3);
  raft.ownTermCommitted = false;
  expect(comparison.maybeBegin(0)).toBeUndefined();
  raft.ownTermCommitted = true;
  expect([comparison.maybeBegin(100), comparison.maybeBegin(200)]).toEqual([10, undefined]);
  report(1n, a);
  report(2n, a);
  // Member 3 has not reported.
  expect([comparison.maybeBegin(99 + digestCompareEveryMs), comparison.maybeBegin(100 + digestCompareEveryMs)]).toEqual(
    [undefined, 10],
  );
  for (const member of [1n, 2n, 3n]) report(member, a);
  expect(comparison.maybeBegin(99 + digestCompareEveryMs + digestCompareIdleMs)).toBeUndefined();
  raft.lastIndex = 11;
  expect(comparison.maybeBegin(99 + digestCompareEveryMs + digestCompareIdleMs)).toBe(11);
  expect(setup(1).comparison.maybeBegin(0)).toBeUndefined();
});

test('D6: a slow voter can settle a dispute, and a mismatch is soon followed by another round', () => {
  const { comparison, report } = setup(3);
  comparison.maybeBegin(0);
  expect([report(1n, a), report(2n, b)]).toEqual([[], []]);
  expect(comparison.takeDispute(compareRetryMs)).toBeDefined();
  expect(comparison.maybeBegin(digestCompareEveryMs - 1)).toBeUndefined();
  expect(report(3n, a)).toEqual([2n]);
  expect(comparison.maybeBegin(digestCompareEveryMs)).toBe(10);
  expect([report(1n, a), report(2n, b), report(3n, a)]).toEqual([[], [], [2n]]);
  const retryMs = digestCompareEveryMs + compareRetryMs;
  expect([comparison.maybeBegin(retryMs - 1), comparison.maybeBegin(retryMs)]).toEqual([undefined, 10]);
});

const discarded = { needsSnapshot: true, isHealthy: false, stream: 'wanted' } as const;
const behind = { stream: 'settling' } as const;
const down = { isHealthy: false } as const;

test.each([
  ['the dissenter discarded its state and the others cannot report', true, discarded, behind, down],
  ['a voter may still report', false, discarded, behind, {}],
  ['a voter has not responded yet', false, discarded, behind, { isHealthy: false, isHealthUnknown: true }],
  ['the dissenter keeps its state', false, {}, behind, down],
  ['the dissenter is only unreachable', false, down, behind, down],
  ['the dissenter has only fallen behind', false, behind, behind, down],
])('D6: in a dispute where %s, a snapshot may be sent: %s', (_, maySend, ...[second, fourth, fifth]) => {
  const { raft, comparison, report } = setup(5);
  comparison.maybeBegin(0);
  expect([report(2n, b), report(3n, a), report(1n, a)]).toEqual([[], [], []]);
  raft.followers = [second, {}, fourth, fifth].map((each, i) => ({ member: BigInt(i + 2), ...healthy, ...each }));
  expect(comparison.maySendSnapshot(unverifiedSnapshotDelayMs)).toBe(maySend);
});

test('D6: a dissenter is remembered if it is late in the next round', () => {
  const { raft, comparison, report } = setup(3);
  comparison.maybeBegin(0);
  expect([report(1n, a), report(2n, b)]).toEqual([[], []]);
  comparison.maybeBegin(digestCompareEveryMs);
  expect([report(1n, a), report(3n, c)]).toEqual([[], []]);
  raft.followers = [
    { member: 2n, ...healthy, ...down },
    { member: 3n, ...discarded },
  ];
  expect(comparison.maySendSnapshot(digestCompareEveryMs)).toBe(false);
});

test('D6: snapshots are allowed after a majority agrees or a timeout without reports, but not while digests differ', () => {
  const { comparison, report } = setup(3);
  expect(comparison.maySendSnapshot(0)).toBe(false);
  comparison.maybeBegin(0);
  expect([
    comparison.maySendSnapshot(unverifiedSnapshotDelayMs - 1),
    comparison.maySendSnapshot(unverifiedSnapshotDelayMs),
  ]).toEqual([false, true]);
  report(1n, a);
  report(2n, b);
  expect(comparison.maySendSnapshot(unverifiedSnapshotDelayMs)).toBe(false);
  report(3n, a);
  expect(comparison.maySendSnapshot(unverifiedSnapshotDelayMs)).toBe(true);
  const agreed = setup(3);
  agreed.comparison.maybeBegin(0);
  agreed.report(1n, a);
  agreed.report(2n, a);
  expect(agreed.comparison.maySendSnapshot(1)).toBe(true);
});
