/**
 * Detects that a leader's log contradicts this member's history. Raft rules that out, so it proves that a voter has
 * forgotten what it acknowledged, for example after its machine was reverted to a snapshot. The checks hold for any
 * message of the current leader, however late it arrives, because a leader has all committed entries and never
 * truncates its log.
 * Invariants: R4 (leaders have all committed entries), R17 (conflicting histories are kept apart).
 */
import { compareBytes } from '../../base/bytes.ts';
import type { Entry, Index, Term } from './entry.ts';
import type { Append } from './message.ts';
import type { RaftState } from './raft-state.ts';

/**
 * Describes why a log that has `term` at `index` cannot contain our committed entries, or returns undefined if it can.
 * Terms never decrease along a log, so the nearest committed entry that is still known also gives a bound for compacted
 * and for later indexes.
 */
export function findTermConflict({ log, commit }: RaftState, index: Index, term: Term): string | undefined {
  const nearest = Math.min(Math.max(index, log.base.index), commit);
  const ours = log.term(nearest) as Term;
  if (term === ours || (index < nearest && term < ours) || (index > nearest && term > ours)) return undefined;
  return `the leader has term ${term} at index ${index}, but this member has committed term ${ours} at index ${nearest}`;
}

/** Describes the first conflict between an append and our history, if there is one. */
export function findAppendConflict(raft: RaftState, { prevIndex, prevTerm, entries }: Append): string | undefined {
  const { log } = raft;
  const previous = findTermConflict(raft, prevIndex, prevTerm);
  if (previous !== undefined) return previous;
  for (const entry of entries) {
    const { index, term } = entry;
    if (index > log.lastIndex) break;
    const conflict = findTermConflict(raft, index, term);
    if (conflict !== undefined) return conflict;
    // A voter that has forgotten its vote can elect a second leader in one term. Then only the contents of the entries
    // differ.
    if (
      index > log.base.index &&
      log.term(index) === term &&
      !isSameEntry(log.slice(index, index)[0] as Entry, entry)
    ) {
      return `the leader and this member have different entries of term ${term} at index ${index}`;
    }
  }
  return undefined;
}

/** Configuration payloads are not compared, because each founding member encodes the first one from its own flags. */
function isSameEntry(a: Entry, b: Entry): boolean {
  return a.kind === b.kind && (a.kind !== 'commands' || compareBytes(a.payload, b.payload) === 0);
}
