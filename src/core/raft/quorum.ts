/**
 * Computes vote results and the commit index for a configuration. Learners never count.
 * Invariants: R7 (committed entries are durable), R10 (quorums use the latest configuration).
 */

import type { Configuration } from './confchange/membership.ts';
import type { Index, MemberId } from './entry.ts';

/** The state of an election. It is `lost` once the outstanding votes cannot complete a quorum. */
export type VoteResult = 'won' | 'open' | 'lost';

export function hasQuorum(configuration: Configuration, has: (voter: MemberId) => boolean): boolean {
  let count = 0;
  for (const voter of configuration.voters) if (has(voter)) count++;
  return count > configuration.voters.length / 2;
}

/** Whether two members need no third for a quorum, as among three voters. */
export function isQuorumOfTwo(configuration: Configuration, a: MemberId, b: MemberId): boolean {
  return hasQuorum(configuration, (voter) => voter === a || voter === b);
}

/** Counts the votes. A voter that is missing from `votes` has not responded yet. */
export function voteResult(configuration: Configuration, votes: ReadonlyMap<MemberId, boolean>): VoteResult {
  if (hasQuorum(configuration, (voter) => votes.get(voter) === true)) return 'won';
  return hasQuorum(configuration, (voter) => votes.get(voter) !== false) ? 'open' : 'lost';
}

/** The highest index that a quorum holds, given each voter's last index. */
export function committedIndex(configuration: Configuration, matchOf: (voter: MemberId) => Index): Index {
  const matches = configuration.voters.map(matchOf).sort((a, b) => b - a);
  return matches[Math.floor(matches.length / 2)] ?? 0;
}

/** How many voters are in one of the two configurations only. */
export function countVoterChanges(a: Configuration, b: Configuration): number {
  const removed = a.voters.filter((voter) => !isVoter(b, voter)).length;
  return removed + b.voters.filter((voter) => !isVoter(a, voter)).length;
}

export function isVoter(configuration: Configuration, member: MemberId): boolean {
  // `includes` calls into V8's runtime for each bigint.
  return configuration.voters.some((voter) => voter === member);
}

export function isMember(configuration: Configuration, member: MemberId): boolean {
  return isVoter(configuration, member) || configuration.learners.includes(member);
}
