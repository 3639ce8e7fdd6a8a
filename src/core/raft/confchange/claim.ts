/**
 * Decides on a newcomer's claim to a name in a cluster that runs from a cluster file (docs/internals/enrollment.md).
 * One membership change removes the name's occupant, if it has one, and adds the newcomer as a learner.
 * Invariants: R15 (one voter change at a time), S14 (only arrivals replace members).
 */
import { type MemberId, NO_MEMBER } from '../entry.ts';
import { applyConfChange, type ChangeContext, sortById, withId } from './changer.ts';
import { type MemberDescriptor, type Membership, membershipVersion } from './membership.ts';

export interface Claim {
  readonly name: string;
  /** Random, and never used before. */
  readonly id: MemberId;
  readonly url: string;
  /** The occupant of which the newcomer has found no sign, or `NO_MEMBER`. */
  readonly replaces: MemberId;
}

export type ClaimRefusal = (typeof claimRefusals)[number];
/** Peers exchange indexes into this list, so only append to it. */
export const claimRefusals = [
  /** An operator has removed the name. */
  'removed',
  /** The occupant has responded recently. */
  'alive',
  /** Another change comes first, a new name waits for a learner, or the leader or the occupant has changed. */
  'busy',
  /** The other voters have no quorum. */
  'unhealthy',
  /** The leader does not reach the newcomer at its URL. */
  'unreachable',
  /** A new name has the URL of another member, which would then be a voter without a machine. */
  'addressTaken',
  /** The leader's cluster file does not list the name at the newcomer's URL, and no occupant has that URL. */
  'unlisted',
] as const;

export interface ClaimContext extends ChangeContext {
  nameOf(member: MemberDescriptor): string;
  /** The URL that the leader's cluster file has for the claimed name. */
  readonly listedUrl: string | undefined;
  /** Whether a follower has not responded for several election timeouts. */
  isSilent(member: MemberId): boolean;
}

/** The member with the name, or else the one that `member add` has listed for the URL, which has no name yet. */
export function findOccupant(
  { members }: Membership,
  { name, url }: Pick<Claim, 'name' | 'url'>,
  nameOf: ClaimContext['nameOf'],
): MemberDescriptor | undefined {
  const named = members.find((member) => nameOf(member) === name);
  return named ?? members.find((member) => nameOf(member) === '' && member.peerUrls.includes(url));
}

/** Returns the membership that includes the newcomer, or why there is none yet. */
export function applyClaim(membership: Membership, claim: Claim, context: ClaimContext): Membership | ClaimRefusal {
  const { name, id, url, replaces } = claim;
  const { autoPromote: promoted = [], removedNames = [] } = membership.change ?? {};
  const { id: occupant = NO_MEMBER, peerUrls = [] } = findOccupant(membership, claim, context.nameOf) ?? {};
  if (occupant === NO_MEMBER && removedNames.includes(name)) return 'removed';
  const isTaken = membership.members.some((member) => member.peerUrls.includes(url));
  if (occupant === NO_MEMBER && isTaken) return 'addressTaken';
  // A machine that starts under a wrong name would become a voter, and keep the right name from its address. So the
  // newcomer's own file counts for nothing.
  if (!peerUrls.includes(url) && url !== context.listedUrl) return 'unlisted';
  if (occupant !== replaces || membership.members.some((member) => member.id === id)) return 'busy';
  if (occupant !== NO_MEMBER && !context.isSilent(occupant)) return 'alive';
  // A replacement does not wait, because a learner may never catch up.
  if (occupant === NO_MEMBER && !promoted.every(context.isSilent)) return 'busy';

  const origin = { member: context.leader, boot: 0, seq: 0 };
  const removal = { action: 'remove', member: occupant, peerUrls: [] } as const;
  // Only its members and configuration are used, because this removal does not keep the name out.
  const rest = occupant === NO_MEMBER ? membership : applyConfChange(membership, removal, context, origin);
  if (typeof rest === 'string') return 'unhealthy';
  // A learner that was added with --learner stays one.
  const staysLearner = membership.configuration.learners.includes(occupant) && !promoted.includes(occupant);
  const othersPromoted = promoted.filter((each) => each !== occupant);
  return {
    configuration: { voters: rest.configuration.voters, learners: withId(rest.configuration.learners, id) },
    members: sortById([...rest.members, { id, name, peerUrls: [url] }]),
    change: {
      ...membership.change,
      number: membershipVersion(membership) + 1,
      autoPromote: staysLearner ? othersPromoted : withId(othersPromoted, id),
      origin,
      removedNames: removedNames.filter((each) => each !== name),
    },
  };
}
