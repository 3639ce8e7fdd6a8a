/** The leader's count of digests: who is judged, who never is, and when is asked. */
import { expect, test } from 'vitest';
import { compareEveryMs, compareIdleMs, lendUncomparedMs } from '../../src/base/limits.ts';
import { Comparison, compareAgainMs } from '../../src/node/comparison.ts';
import type { FollowerDescription } from '../../src/raft/describe.ts';
import type { Raft } from '../../src/raft/raft.ts';

const a = 'a'.repeat(32);
const b = 'b'.repeat(32);
const c = 'c'.repeat(32);
const usual = { needsImage: false, stream: 'none', able: true, awaited: false } as const;

/** Member 1 leads `voters` in term 2; its last entry is 10, of term 2. */
function bench(voters: number, learners: readonly bigint[] = []) {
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
      (_, i): Partial<FollowerDescription> => ({ member: BigInt(i + 2), ...usual }),
    ),
    describe: (): unknown => raft,
  };
  const comparison = new Comparison(raft as unknown as Raft);
  const tell = (member: bigint, digest: string, index = 10, entryTerm = 2) =>
    comparison.told(member, { index, entryTerm, digest }).map((verdict) => verdict.member);
  return { raft, comparison, tell };
}

test('D6: whoever told another digest than a majority of the voters is wrong, the leader too, and is named once', () => {
  const { comparison, tell } = bench(3);
  expect(comparison.begin(0)).toBe(10);
  expect([tell(1n, a), tell(2n, b), tell(3n, b), tell(3n, b)]).toEqual([[], [], [1n], []]);
  const five = bench(5);
  five.comparison.begin(0);
  expect([five.tell(5n, c), five.tell(1n, a), five.tell(2n, a), five.tell(4n, b)]).toEqual([[], [], [], []]);
  expect(five.tell(3n, a).sort()).toEqual([4n, 5n]);
});

test('D6: no majority, no verdict: two members, silence, learners, strangers', () => {
  const two = bench(2);
  two.comparison.begin(0);
  expect([two.tell(1n, a), two.tell(2n, b)]).toEqual([[], []]);
  expect(two.comparison.dispute(compareAgainMs - 1)).toBeUndefined();
  expect(two.comparison.dispute(compareAgainMs)?.digests.size).toBe(2);
  expect(two.comparison.dispute(compareAgainMs + 1)).toBeUndefined();
  const { comparison, tell } = bench(3, [4n]);
  comparison.begin(0);
  // The learner is judged and does not judge; 9 is no member.
  expect([tell(1n, a), tell(4n, b), tell(9n, b)]).toEqual([[], [], []]);
  expect(tell(2n, a)).toEqual([4n]);
  expect(comparison.dispute(compareEveryMs)).toBeUndefined();
});

test('D6: what was told of another index, of an entry of another term, or under another leadership does not count', () => {
  const { raft, comparison, tell } = bench(3);
  comparison.begin(0);
  expect([tell(2n, b, 9), tell(3n, b, 10, 1), tell(2n, b), tell(1n, a)]).toEqual([[], [], [], []]);
  raft.term = 4;
  expect(comparison.begin(1)).toBe(10);
  expect([tell(3n, b), tell(1n, a)]).toEqual([[], []]);
  raft.role = 'follower';
  expect(comparison.begin(2)).toBeUndefined();
  expect(tell(2n, b)).toEqual([]);
});

test('it asks at the beginning of a term, every few seconds while there is news or silence, and seldom while all is quiet', () => {
  const { raft, comparison, tell } = bench(3);
  raft.ownTermCommitted = false;
  expect(comparison.begin(0)).toBeUndefined();
  raft.ownTermCommitted = true;
  expect([comparison.begin(100), comparison.begin(200)]).toEqual([10, undefined]);
  tell(1n, a);
  tell(2n, a);
  // Member 3 has not told.
  expect([comparison.begin(99 + compareEveryMs), comparison.begin(100 + compareEveryMs)]).toEqual([undefined, 10]);
  for (const member of [1n, 2n, 3n]) tell(member, a);
  expect(comparison.begin(99 + compareEveryMs + compareIdleMs)).toBeUndefined();
  raft.lastIndex = 11;
  expect(comparison.begin(99 + compareEveryMs + compareIdleMs)).toBe(11);
  expect(bench(1).comparison.begin(0)).toBeUndefined();
});

test('D6: a dispute stays open for a slow voter, and a verdict is soon followed by another round', () => {
  const { comparison, tell } = bench(3);
  comparison.begin(0);
  expect([tell(1n, a), tell(2n, b)]).toEqual([[], []]);
  expect(comparison.dispute(compareAgainMs)).toBeDefined();
  expect(comparison.begin(compareEveryMs - 1)).toBeUndefined();
  expect(tell(3n, a)).toEqual([2n]);
  expect(comparison.begin(compareEveryMs)).toBe(10);
  expect([tell(1n, a), tell(2n, b), tell(3n, a)]).toEqual([[], [], [2n]]);
  const againMs = compareEveryMs + compareAgainMs;
  expect([comparison.begin(againMs - 1), comparison.begin(againMs)]).toEqual([undefined, 10]);
});

const gaveUp = { needsImage: true, able: false, stream: 'wanted' } as const;
const behind = { stream: 'settling' } as const;
const gone = { able: false } as const;

test.each([
  ['the opponent gave its state up, the others cannot tell', true, gaveUp, behind, gone],
  ['a voter may still tell', false, gaveUp, behind, {}],
  ['a voter has not been heard yet', false, gaveUp, behind, { able: false, awaited: true }],
  ['the opponent keeps its state', false, {}, behind, gone],
  ['the opponent is only out of reach', false, gone, behind, gone],
  ['the opponent has only fallen behind', false, behind, behind, gone],
])('D6: in a dispute, where %s, an image goes out: %s', (_, lends, ...[second, fourth, fifth]) => {
  const { raft, comparison, tell } = bench(5);
  comparison.begin(0);
  expect([tell(2n, b), tell(3n, a), tell(1n, a)]).toEqual([[], [], []]);
  raft.followers = [second, {}, fourth, fifth].map((each, i) => ({ member: BigInt(i + 2), ...usual, ...each }));
  expect(comparison.mayLend(lendUncomparedMs)).toBe(lends);
});

test('D6: an opponent that is late in the next round is not forgotten', () => {
  const { raft, comparison, tell } = bench(3);
  comparison.begin(0);
  expect([tell(1n, a), tell(2n, b)]).toEqual([[], []]);
  comparison.begin(compareEveryMs);
  expect([tell(1n, a), tell(3n, c)]).toEqual([[], []]);
  raft.followers = [
    { member: 2n, ...usual, ...gone },
    { member: 3n, ...gaveUp },
  ];
  expect(comparison.mayLend(compareEveryMs)).toBe(false);
});

test('D6: an image goes out once a majority told the same, after a while if nobody can tell, and never while states differ', () => {
  const { comparison, tell } = bench(3);
  expect(comparison.mayLend(0)).toBe(false);
  comparison.begin(0);
  expect([comparison.mayLend(lendUncomparedMs - 1), comparison.mayLend(lendUncomparedMs)]).toEqual([false, true]);
  tell(1n, a);
  tell(2n, b);
  expect(comparison.mayLend(lendUncomparedMs)).toBe(false);
  tell(3n, a);
  expect(comparison.mayLend(lendUncomparedMs)).toBe(true);
  const agreed = bench(3);
  agreed.comparison.begin(0);
  agreed.tell(1n, a);
  agreed.tell(2n, a);
  expect(agreed.comparison.mayLend(1)).toBe(true);
});
