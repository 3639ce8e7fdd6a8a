/** A member with a committed history, and appends that contradict it (R17). */

import type { Entry } from '../../../../src/core/raft/entry.ts';
import type { Message } from '../../../../src/core/raft/message.ts';
import { Violation } from '../../../sim/violation.ts';
import { entry, initialState, RaftHarness } from './harness.ts';

/** Has committed up to index 8 and compacted up to 5, all in term 2. Entry 9 is uncommitted. */
export function returningMember(): RaftHarness {
  const entries = [6, 7, 8, 9].map((index) => entry(index, 2));
  const hardState = { term: 2, vote: 0n, commit: 8 };
  return new RaftHarness(initialState(3, [], { base: { index: 5, term: 2 }, entries, applied: 8, hardState }));
}

export const envelope = (term: number) => ({ from: 2n, to: 1n, term });
export function append(term: number, prevIndex: number, prevTerm: number, entries: readonly Entry[] = []): Message {
  return { type: 'append', ...envelope(term), prevIndex, prevTerm, entries, commit: 0, round: 0 };
}

export const conflictingAppends: readonly (readonly [string, Message])[] = [
  ['a committed entry', append(3, 6, 2, [entry(7, 3)])],
  ['a committed entry, in its previous entry', append(3, 7, 3)],
  ['the last compacted entry', append(3, 4, 1, [entry(5, 1)])],
  ['an earlier compacted entry', append(3, 2, 2, [entry(3, 3)])],
  ['an earlier compacted entry, in its previous entry', append(3, 3, 3)],
  ['the commit index, by an older term after it', append(3, 20, 1)],
  ['a committed entry of the same term', append(2, 6, 2, [entry(7, 2, 'other')])],
  ['an uncommitted entry of the same term', append(2, 8, 2, [entry(9, 2, 'other')])],
];

/** Throws a `Violation` if the member responds to one of the appends, or does not report it. */
export function checkConflictingAppends(): void {
  for (const [name, message] of conflictingAppends) {
    const member = returningMember();
    if (member.receive(message).length > 0 || member.raft.takeInvalid()?.kind !== 'conflict') {
      throw new Violation('R17', `a member misses a conflict with ${name}`);
    }
  }
}
