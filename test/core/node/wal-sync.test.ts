/** Tests that a completed WAL sync requests a turn for whatever waits for it. */
import { expect, test } from 'vitest';
import { put } from '../state/support/commands.ts';
import { commandEntry, NodeHarness } from './harness.ts';

/** Returns a leader whose WAL write of a put is in flight. */
function leaderWithPendingWrite(): NodeHarness {
  const harness = new NodeHarness().lead().ack();
  harness.autoSync = false;
  return harness.propose(put('a', '1'));
}

test('a sync requests a turn if it completes a quorum', () => {
  const harness = leaderWithPendingWrite().ack();
  expect([harness.takeResponses(), harness.sync().wantsTurn, harness.turn().takeResponses()]).toEqual([
    [],
    true,
    ['outcome'],
  ]);
});

test('a sync requests a turn if the followers have already committed the entry', () => {
  const harness = leaderWithPendingWrite().ack();
  harness.ack(undefined, 3n);
  expect([harness.takeResponses(), harness.sync().wantsTurn, harness.turn().takeResponses()]).toEqual([
    [],
    true,
    ['outcome'],
  ]);
});

test('a sync requests a turn if more entries wait to be written', () => {
  expect(leaderWithPendingWrite().propose(put('b', '2')).sync().wantsTurn).toBe(true);
});

test('a sync requests a turn on a follower, whose acknowledgement waits for it', () => {
  const harness = new NodeHarness();
  harness.autoSync = false;
  harness.follow(1, [commandEntry(harness.node.raft.lastIndex + 1, 1, put('a', '1'), 2n, 1)], 1);
  expect([harness.last('appendReply'), harness.sync().wantsTurn]).toEqual([undefined, true]);
});
