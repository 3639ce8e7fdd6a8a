/** The end of a write of the log takes a turn of its own only if somebody waits for it. */
import { expect, test } from 'vitest';
import { put } from '../state/commands.ts';
import { commandEntry, LoneNode } from './lone-node.ts';

/** A leader whose write of a put is under way. */
function writing(): LoneNode {
  const lone = new LoneNode().lead().ack();
  lone.syncing = false;
  return lone.propose(put('a', '1'));
}

test('before any follower has the entry it takes none, and counts in the turn of the first answer', () => {
  const lone = writing().sync();
  expect([lone.wantsTurn, lone.node.queued]).toEqual([false, 0]);
  expect(lone.ack().said()).toEqual(['outcome']);
});

test('it takes one if it completes a quorum', () => {
  const lone = writing().ack();
  expect([lone.said(), lone.sync().wantsTurn, lone.turn().said()]).toEqual([[], true, ['outcome']]);
});

test('it takes one if the followers have committed the entry without it', () => {
  const lone = writing().ack();
  lone.ack(undefined, 3n);
  expect([lone.said(), lone.sync().wantsTurn, lone.turn().said()]).toEqual([[], true, ['outcome']]);
});

test('it takes one if more is to be written', () => {
  expect(writing().propose(put('b', '2')).sync().wantsTurn).toBe(true);
});

test('it takes one at a follower, whose answer waits for it', () => {
  const lone = new LoneNode();
  lone.syncing = false;
  lone.follow(1, [commandEntry(lone.node.raft.lastIndex + 1, 1, put('a', '1'), 2n, 1)], 1);
  expect([lone.last('appendReply'), lone.sync().wantsTurn]).toEqual([undefined, true]);
});
