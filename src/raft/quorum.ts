/**
 * Decides votes and commits, as functions of a configuration (a quorum is no fixed number). Learners never count.
 * Invariants: R7, R10.
 */
import type { Index, MemberId } from '../store/entry.ts';
import type { Configuration } from '../store/membership.ts';

/** State of a ballot. `lost`: the outstanding votes cannot make a quorum. */
export type Tally = 'won' | 'open' | 'lost';

/** Whether the voters for which `has` holds form a quorum. */
export function hasQuorum(configuration: Configuration, has: (voter: MemberId) => boolean): boolean {
  let count = 0;
  for (const voter of configuration.voters) if (has(voter)) count++;
  return count > configuration.voters.length / 2;
}

/** Counts a ballot; missing voters have not answered. */
export function tally(configuration: Configuration, votes: ReadonlyMap<MemberId, boolean>): Tally {
  if (hasQuorum(configuration, (voter) => votes.get(voter) === true)) return 'won';
  return hasQuorum(configuration, (voter) => votes.get(voter) !== false) ? 'open' : 'lost';
}

/** The highest index that a quorum holds, given each voter's last index. */
export function quorumIndex(configuration: Configuration, matchOf: (voter: MemberId) => Index): Index {
  const held = configuration.voters.map(matchOf).sort((a, b) => b - a);
  return held[Math.floor(held.length / 2)] ?? 0;
}

/** How many voters are in one of the two configurations only. */
export function votersApart(a: Configuration, b: Configuration): number {
  const gone = a.voters.filter((voter) => !isVoter(b, voter)).length;
  return gone + b.voters.filter((voter) => !isVoter(a, voter)).length;
}

/** Whether `member` is a voter of this configuration. */
export function isVoter(configuration: Configuration, member: MemberId): boolean {
  // `includes` calls into V8's runtime for each bigint.
  return configuration.voters.some((voter) => voter === member);
}

/** Whether `member` belongs to this configuration, as voter or learner. */
export function isMember(configuration: Configuration, member: MemberId): boolean {
  return isVoter(configuration, member) || configuration.learners.includes(member);
}
