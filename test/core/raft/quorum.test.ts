import { expect, test } from 'vitest';
import { committedIndex, hasQuorum, voteResult } from '../../../src/core/raft/quorum.ts';
import { voters } from './support/harness.ts';

test('a quorum is more than half of the voters, ignoring learners', () => {
  const four = { voters: [1n, 2n, 3n, 4n], learners: [5n, 6n] };
  expect(hasQuorum(four, (id) => id <= 2n)).toBe(false);
  expect(hasQuorum(four, (id) => id <= 3n)).toBe(true);
  expect(hasQuorum(four, (id) => id >= 3n)).toBe(false);
  expect(hasQuorum(voters(1), () => true)).toBe(true);
});

test('the committed index is the highest that a quorum has', () => {
  const matchIndexes = new Map([
    [1n, 9],
    [2n, 4],
    [3n, 7],
    [4n, 4],
    [5n, 2],
  ]);
  const commitWith = (count: number): number => committedIndex(voters(count), (id) => matchIndexes.get(id) ?? 0);
  expect([commitWith(1), commitWith(2), commitWith(3), commitWith(4), commitWith(5)]).toEqual([9, 4, 7, 4, 4]);
});

test('a vote is open until the missing responses cannot change it', () => {
  const ballot = (...votes: [bigint, boolean][]) => voteResult(voters(5), new Map(votes));
  expect(ballot([1n, true], [2n, true])).toBe('open');
  expect(ballot([1n, true], [2n, true], [3n, true])).toBe('won');
  expect(ballot([1n, true], [2n, false], [3n, false])).toBe('open');
  expect(ballot([1n, true], [2n, false], [3n, false], [4n, false])).toBe('lost');
  expect(
    voteResult(
      voters(2),
      new Map([
        [1n, true],
        [2n, false],
      ]),
    ),
  ).toBe('lost');
});
