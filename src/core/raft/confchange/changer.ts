/**
 * Validates a membership change and computes the resulting membership. The checks are etcd's, in a fixed order.
 *
 * A change adds or removes at most one voter. Every new member starts as a *learner*, which gets the log but has no
 * vote, so a mistyped URL or a machine that never starts cannot cost the quorum. The action `add` also lists it in
 * `autoPromote`, and the leader makes it a voter once it has caught up. After `addLearner`, an operator does that.
 * Invariants: R15 (one voter change at a time), R16 (new voters catch up first).
 */
import { assert, unreachable } from '../../../base/assert.ts';
import type { MemberId } from '../entry.ts';
import { hasQuorum, isMember, isVoter } from '../quorum.ts';
import type { ChangeRejection, MemberChange } from './member-change.ts';
import {
  type ChangeOrigin,
  listedMembersMax,
  type MemberDescriptor,
  type Membership,
  membershipVersion,
  memberUrlsMax,
} from './membership.ts';

/** The leader's view of the members, against which a change is validated. */
export interface ChangeContext {
  readonly leader: MemberId;
  /** Whether a follower is alive and needs no snapshot. */
  isHealthy(member: MemberId): boolean;
  /** Whether a follower is healthy and has been connected for a while. */
  isStable(member: MemberId): boolean;
  /** Whether a follower is healthy and has every entry that the leader had an election timeout ago. */
  isInSync(member: MemberId): boolean;
  /** The maximum number of learners, not counting those that are promoted automatically. */
  readonly learnersMax: number;
  /**
   * Returns a member's name, or '' if it has none yet. It is defined only if the cluster runs from a cluster file,
   * where an empty machine joins by claiming a name (`claim.ts`).
   */
  readonly nameOf?: ((member: MemberDescriptor) => string) | undefined;
}

/** Returns the membership after `change`, or why it is rejected. `origin` identifies the request for its response. */
export function applyConfChange(
  membership: Membership,
  change: MemberChange,
  context: ChangeContext,
  origin: ChangeOrigin,
): Membership | ChangeRejection {
  const rejection = validateChange(membership, change, context);
  if (rejection !== undefined) return rejection;
  const { action, member: id } = change;
  const peerUrls = change.peerUrls.toSorted();
  const withoutId = (ids: readonly MemberId[]): MemberId[] => ids.filter((each) => each !== id);
  let { members } = membership;
  let { voters, learners } = membership.configuration;
  let autoPromote = membership.change?.autoPromote ?? [];
  let removedNames = membership.change?.removedNames ?? [];
  const others = members.filter((member) => member.id !== id);
  switch (action) {
    case 'add':
    case 'addLearner':
      members = sortById([...members, { id, name: reservedName(members, change, context), peerUrls }]);
      learners = withId(learners, id);
      if (action === 'add') autoPromote = withId(autoPromote, id);
      break;
    case 'update': {
      const member = members.find((each) => each.id === id);
      assert(member !== undefined, 'R15: an updated member must exist');
      members = sortById([...others, { ...member, peerUrls }]);
      break;
    }
    case 'remove':
      // The name is recorded, or else the removed machine could claim it and join again.
      for (const member of members) {
        const name = member.id === id ? context.nameOf?.(member) : undefined;
        if (name) removedNames = [...removedNames.filter((each) => each !== name), name].slice(-listedMembersMax);
      }
      members = others;
      voters = withoutId(voters);
      learners = withoutId(learners);
      autoPromote = withoutId(autoPromote);
      break;
    case 'promote':
      voters = withId(voters, id);
      learners = withoutId(learners);
      autoPromote = withoutId(autoPromote);
      break;
    default:
      unreachable(action);
  }
  const number = membershipVersion(membership) + 1;
  const latest = {
    ...membership.change,
    number,
    autoPromote,
    origin,
    ...(removedNames.length > 0 ? { removedNames } : {}),
  };
  return { configuration: { voters, learners }, members, change: latest };
}

/**
 * Returns the name under which an added member is listed. With a cluster file, only the machine with that name can then
 * take the place. The result is '', which any name can take, without a cluster file or if another member has the name.
 */
function reservedName(
  members: readonly MemberDescriptor[],
  { name = '' }: MemberChange,
  { nameOf }: ChangeContext,
): string {
  return nameOf === undefined || members.some((member) => nameOf(member) === name) ? '' : name;
}

/** Returns the promotion of the first learner that was added as a voter and is ready to become one. */
export function nextAutoPromotion(membership: Membership, context: ChangeContext): MemberChange | undefined {
  for (const id of membership.change?.autoPromote ?? []) {
    const promotion: MemberChange = { action: 'promote', member: id, peerUrls: [] };
    if (validateChange(membership, promotion, context) === undefined) return promotion;
  }
  return undefined;
}

function validateChange(
  membership: Membership,
  change: MemberChange,
  context: ChangeContext,
): ChangeRejection | undefined {
  const { configuration, members } = membership;
  const { action, member: id } = change;
  const isAdd = action === 'add' || action === 'addLearner';
  if (isAdd || action === 'update') {
    const { peerUrls } = change;
    if (peerUrls.length === 0 || peerUrls.length > memberUrlsMax || !peerUrls.every(isPeerUrl)) return 'badMemberUrls';
    if (new Set(peerUrls).size < peerUrls.length) return 'badMemberUrls';
    const isTaken = members.some((member) => member.id !== id && member.peerUrls.some((url) => peerUrls.includes(url)));
    // Members with a cluster file announce their own moves, and two may have swapped their addresses.
    if (isTaken && (isAdd || context.nameOf === undefined)) return 'peerUrlExists';
  }
  const exists = isMember(configuration, id);
  if (isAdd && exists) return 'memberExists';
  if (!isAdd && !exists) return 'memberNotFound';
  // A longer list could not be encoded. Every new member starts as a learner, so that rejection is the closest.
  if (isAdd && members.length >= listedMembersMax) return 'tooManyLearners';
  switch (action) {
    case 'addLearner': {
      const manualLearners = configuration.learners.length - (membership.change?.autoPromote.length ?? 0);
      return manualLearners >= context.learnersMax ? 'tooManyLearners' : undefined;
    }
    case 'promote':
      if (isVoter(configuration, id)) return 'memberNotLearner';
      if (!context.isInSync(id)) return 'learnerNotReady';
      return hasAvailableQuorum([...configuration.voters, id], context) ? undefined : 'notEnoughStarted';
    case 'remove': {
      if (!isVoter(configuration, id)) return undefined;
      const rest = configuration.voters.filter((voter) => voter !== id);
      if (rest.length === 0) return 'notEnoughStarted';
      // Removing a working voter leaves less margin, so the others must have been connected for a while. Removing a
      // failed voter costs nothing, and needs only that they are healthy now.
      const isActive = id === context.leader || context.isHealthy(id);
      const isAvailable = isActive ? context.isStable : context.isHealthy;
      return hasAvailableQuorum(rest, context, isAvailable) ? undefined : 'unhealthy';
    }
    case 'add':
    case 'update':
      return undefined;
    default:
      return unreachable(action);
  }
}

/** Whether the leader and the available followers form a quorum of `voters`. */
function hasAvailableQuorum(
  voters: readonly MemberId[],
  { leader, isHealthy }: ChangeContext,
  isAvailable = isHealthy,
): boolean {
  return hasQuorum({ voters, learners: [] }, (voter) => voter === leader || isAvailable(voter));
}

/**
 * Accepts `http://host:port`, `https://host:port` and `unix://path` of bounded length. Members dial every accepted URL,
 * so `parsePeerUrl` must accept it too.
 */
export function isPeerUrl(url: string): boolean {
  if (url.length > 1_000) return false;
  return /^unix:\/\/\S+$/.test(url) || (/^https?:\/\/[^\s/?#@]+:\d{1,5}$/.test(url) && URL.canParse(url));
}

export function sortById(members: readonly MemberDescriptor[]): readonly MemberDescriptor[] {
  return members.toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

/** Inserts an ID into an ascending list. */
export function withId(ids: readonly MemberId[], id: MemberId): readonly MemberId[] {
  return [...ids, id].sort((a, b) => (a < b ? -1 : 1));
}
