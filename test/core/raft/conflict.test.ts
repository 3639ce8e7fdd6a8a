/** R17: a leader whose log contradicts this member's history is detected, wherever the conflict lies. */
import { expect, test } from 'vitest';
import type { Message } from '../../../src/core/raft/message.ts';
import { append, conflictingAppends, envelope, returningMember } from './support/conflicting-appends.ts';
import { entry, voters } from './support/harness.ts';

test.each(conflictingAppends)('an append that conflicts with %s is reported and not acknowledged', (_, message) => {
  const member = returningMember();
  expect(member.receive(message)).toEqual([]);
  expect(member.raft.takeInvalid()).toMatchObject({ kind: 'conflict', from: 2n });
  expect(member.writes.flatMap((write) => write?.entries ?? [])).toEqual([]);
});

test.each([
  ['repeats compacted entries', append(3, 1, 1, [entry(2, 1), entry(3, 2)])],
  ['repeats committed entries', append(3, 5, 2, [entry(6, 2), entry(7, 2)])],
  ['replaces an uncommitted entry', append(3, 8, 2, [entry(9, 3)])],
  ['follows a gap', append(3, 20, 3)],
])('an append that %s is no conflict', (_, message) => {
  const member = returningMember();
  expect(member.receive(message)).toMatchObject([{ type: 'appendReply' }]);
  expect(member.raft.takeInvalid()).toBeUndefined();
});

test.each([
  [3, 4, false],
  [3, 8, false],
  [2, 7, false],
  [2, 8, true],
  [3, 9, true],
])('before any append, the leader of term %i confirms a read at index %i: %s', (term, index, isConfirmed) => {
  const member = returningMember();
  member.receive({ type: 'heartbeat', ...envelope(term), commit: 0, round: 0 });
  member.raft.readIndex();
  member.turn();
  const context = member.lastTo(2n, 'roundRequest')?.context ?? 0;
  member.receive({ type: 'roundReply', ...envelope(term), boot: 1, context, index });
  expect(member.rounds).toEqual(isConfirmed ? [{ upTo: 1, index, term }] : []);
  expect(member.raft.takeInvalid()?.kind).toBe(isConfirmed ? undefined : 'conflict');
});

const snapshot = (index: number, term: number) => ({ ...envelope(3), meta: { index, term, configuration: voters(3) } });

test.each([
  [4, 3],
  [7, 3],
  [20, 1],
])('a snapshot at index %i of term %i is reported as a conflict', (index, term) => {
  const { raft } = returningMember();
  expect(raft.beginInstall(snapshot(index, term))).toBeUndefined();
  expect(raft.takeInvalid()?.kind).toBe('conflict');
});

test('a halted member neither responds, votes, campaigns nor installs a snapshot', () => {
  const member = returningMember();
  member.raft.halt();
  member.receive(append(3, 9, 2, [entry(10, 3)]));
  member.receive({ type: 'vote', ...envelope(4), lastIndex: 20, lastTerm: 3, transfer: true });
  member.tick(100);
  expect(member.raft.beginInstall(snapshot(20, 3))).toBeUndefined();
  expect([member.sent, member.writes]).toEqual([[], []]);
});

test.each(['preVote', 'vote'] as const)('a %s for a newer log that ends before the commit index is refused', (type) => {
  const request = (lastIndex: number): Message[] =>
    returningMember().receive({ type, ...envelope(6), lastIndex, lastTerm: 5, transfer: false });
  expect(request(7)).toMatchObject([{ granted: false }]);
  expect(request(8)).toMatchObject([{ granted: true }]);
});

test('a leader repeats its probe after a lost connection, instead of sending a snapshot', () => {
  const member = returningMember();
  member.lead([2n]);
  member.raft.reportUnreachable(3n);
  expect(member.turn()).toMatchObject([{ type: 'append', to: 3n, prevIndex: 9 }]);
  expect(member.last?.snapshotsWanted).toEqual([]);
});
