/**
 * Lets a member with an empty data directory find its identity in the cluster's member list. The list is read
 * linearizably, because a single member may not know yet that the joining member has become a voter, and a voter must
 * not start empty.
 * Invariants: R16 (new voters catch up first).
 */

import type { Membership } from '../raft/confchange/membership.ts';
import type { MemberId } from '../raft/entry.ts';
import type { Node } from './node.ts';

/** Calls `reply` with the latest applied member list's payload, read linearizably; undefined on timeout. */
export function readMembership(node: Node, timeoutMs: number, reply: (members: Uint8Array | undefined) => void): void {
  node.enqueue({
    type: 'barrier',
    timeoutMs,
    reply: ({ type }) => reply(type === 'reached' ? node.machine.configuration : undefined),
  });
}

/** The joining member's entry in the member list. */
export interface JoinStatus {
  readonly member: MemberId;
  /**
   * Whether it may start with an empty directory. A voter may not, because quorums rely on the entries and votes that
   * it has stored (R13).
   */
  readonly mayStartEmpty: boolean;
}

/** Finds the member with a peer URL for which `isOurs` holds. Returns undefined if there is none. */
export function findJoinStatus(membership: Membership, isOurs: (url: string) => boolean): JoinStatus | undefined {
  const self = membership.members.find(({ peerUrls }) => peerUrls.some(isOurs));
  return self && { member: self.id, mayStartEmpty: !membership.configuration.voters.includes(self.id) };
}
