/**
 * A follower with a conflicting suffix receives an append that ends before the conflict but carries a higher commit
 * index. This happens when the remaining entries do not fit in one message. The follower must commit and acknowledge
 * only up to its end (R5, R9).
 */
import type { Append } from '../../../../src/core/raft/message.ts';
import { Violation } from '../../../sim/violation.ts';
import { entry, initialState, RaftHarness } from './harness.ts';

/** Throws a `Violation` if the follower commits entries that the leader does not have. */
export function shorterAppend(): void {
  const follower = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 1), entry(4, 1)]));
  const append: Append = {
    type: 'append',
    from: 2n,
    to: 1n,
    term: 3,
    prevIndex: 1,
    prevTerm: 1,
    entries: [entry(2, 1)],
    commit: 4,
    round: 0,
  };
  follower.receive(append);
  const { commit } = follower.raft;
  if (commit > 2) throw new Violation('R5', `commits ${commit}, but matches the leader only up to 2`);
  const match = follower.lastTo(2n, 'appendReply')?.match;
  if (match !== 2) throw new Violation('R9', `acknowledges ${match}, but matches the leader up to 2`);
}
