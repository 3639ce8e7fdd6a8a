/** Membership change requests and the reasons for rejecting them, shared by Raft, the commands and the API. */
import type { MemberId } from '../entry.ts';

/** `add` creates a learner that the leader promotes once in sync. `addLearner` creates one that awaits `promote`. */
export type MemberAction = (typeof memberActions)[number];
/** Peers exchange indexes into this list, so only append to it. */
export const memberActions = ['add', 'addLearner', 'remove', 'update', 'promote'] as const;

export interface MemberChange {
  readonly action: MemberAction;
  readonly member: MemberId;
  /** Empty unless the action is `add`, `addLearner` or `update`. */
  readonly peerUrls: readonly string[];
  /** The name of an added member, if the client gave one. Only members that read `skipDataFormat` decode it. */
  readonly name?: string;
}

/** Why a change is rejected; `server/api/wire/errors.ts` has etcd's code and text for each. */
export type ChangeRejection = (typeof changeRejections)[number];
/** Peers exchange indexes into this list, so only append to it. */
export const changeRejections = [
  'badMemberUrls',
  'peerUrlExists',
  'memberExists',
  'memberNotFound',
  'tooManyLearners',
  'memberNotLearner',
  'learnerNotReady',
  /** A promotion would leave no available quorum, or a removal would leave no voter. */
  'notEnoughStarted',
  /** A removal would leave no healthy quorum, or the member to remove is the leader and its transfer failed. */
  'unhealthy',
  /** A connected member runs a release that cannot read changed member lists. */
  'oldMember',
  /** According to the leader, the caller does not have the root role. */
  'permissionDenied',
] as const;
