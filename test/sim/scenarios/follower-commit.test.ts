import { test } from 'vitest';
import {
  disarmThroughFollower,
  forwardedInMinority,
  leaderLearnsLast,
  oneRoundTrip,
  readIndexIsReplaced,
} from './follower-commit.ts';

test('writes, reads and renewals take one round trip through every member', () => oneRoundTrip(1));
test('other members see what a follower has acknowledged before the leader knows', () => leaderLearnsLast(1));
test('a read ends although the entry at its read index is replaced', () => readIndexIsReplaced(1));
test('the leader accepts writes as soon as a follower has acknowledged a disarm', () => disarmThroughFollower(1));
test('among five voters, a forwarded renewal needs a round', () => forwardedInMinority(1));
