/**
 * What a newcomer asks the processes at the listed addresses, and what they report (docs/internals/enrollment.md). A
 * *newcomer* is a process with a cluster file and no usable data.
 */
import type { Claim, ClaimRefusal } from '../../raft/confchange/claim.ts';
import type { MemberId } from '../../raft/entry.ts';

/** Peers exchange indexes into these lists, so only append to them. */
export const inquiryTypes = ['status', 'founding', 'claim'] as const;
export const processStates = ['empty', 'unusable', 'starting', 'running'] as const;

/** The founder sends `founding` to collect founding IDs. A `claim` goes to the leader. */
export interface Inquiry extends Claim {
  readonly type: (typeof inquiryTypes)[number];
}

export interface Report {
  /** A newcomer is `empty`, or has `unusable` data. A process that is `starting` has data, and is loading it. */
  readonly state: (typeof processStates)[number];
  readonly name: string;
  /** The member's ID, or the one that a newcomer claims. */
  readonly id: MemberId;
  /** Only in response to `founding`, if this newcomer agrees. */
  readonly foundingId?: MemberId | undefined;
  /** Only from a running member that has applied a member list. */
  readonly cluster?: ClusterReport | undefined;
}

export interface ClusterReport {
  readonly id: bigint;
  /** The applied member list, encoded. */
  readonly members: Uint8Array;
  readonly isLeader: boolean;
  /** The member that has the inquirer's name, or `NO_MEMBER`. */
  readonly occupant: MemberId;
  readonly isOccupantConnected: boolean;
  /** Only in response to a claim that was not proposed. */
  readonly refusal?: ClaimRefusal | undefined;
}

/** A `silent` process accepts the connection and does not respond, as a suspended one does. */
export interface NoReport {
  readonly state: 'unreachable' | 'silent';
  readonly reason: string;
}

export type Answer = Report | NoReport;

export function isReport(answer: Answer | undefined): answer is Report {
  return answer !== undefined && 'name' in answer;
}
