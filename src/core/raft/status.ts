/**
 * A read-only copy of the Raft state, for status, metrics and traces.
 * Invariants: R15 (one voter change at a time).
 */

import type { Configuration, Membership } from './confchange/membership.ts';
import { type Index, type LogBase, type MemberId, NO_MEMBER, type Term } from './entry.ts';
import { canChangeConfiguration } from './leader.ts';
import type { Progress, ProgressState, SnapshotStreamState } from './progress.ts';
import type { RaftState } from './raft-state.ts';
import { canTakeOver } from './transfer.ts';
import type { Role } from './types.ts';

/** A follower's state as known to its leader. */
export interface FollowerStatus {
  readonly member: MemberId;
  readonly state: ProgressState;
  readonly match: Index;
  readonly next: Index;
  /** The number of unacknowledged appends. */
  readonly inFlight: number;
  /** Whether a probe is unacknowledged. */
  readonly paused: boolean;
  /** Ticks since its last message. */
  readonly silentTicks: number;
  /** The stage of sending it a snapshot. */
  readonly stream: SnapshotStreamState;
  readonly needsSnapshot: boolean;
  /** Whether it has responded recently, in this term, and needs no snapshot. */
  readonly isHealthy: boolean;
  /** Whether it has neither responded nor timed out in this term. */
  readonly isHealthUnknown: boolean;
  /** Whether it is healthy and has every entry that the leader had an election timeout ago. */
  readonly isInSync: boolean;
}

export interface RaftStatus {
  readonly id: MemberId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: MemberId;
  readonly leader: MemberId;
  readonly commit: Index;
  /** The last index given to the node to apply. */
  readonly applying: Index;
  /** The last compacted entry. */
  readonly base: LogBase;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly persistedIndex: Index;
  readonly configuration: Configuration;
  /** Index of the entry that holds `configuration`, or the base if it was compacted. */
  readonly configurationIndex: Index;
  /** Names and URLs of `configuration`; undefined if its entry was compacted, and so is applied. */
  readonly membership: Membership | undefined;
  /** Whether this member is the leader and may propose another configuration (R15). */
  readonly canChangeConfiguration: boolean;
  readonly writeOutstanding: boolean;
  readonly needsSnapshot: boolean;
  readonly installing: boolean;
  readonly leadTransferee: MemberId;
  readonly uncommittedBytes: number;
  /** Messages that wait for the disk. */
  readonly pendingMessages: number;
  /** The number of invalid messages dropped since this process started. */
  readonly invalidMessages: number;
  readonly lastInvalidReason: string;
  /** Ascending by member; empty unless leading. */
  readonly followers: readonly FollowerStatus[];
}

export function getStatus(raft: RaftState): RaftStatus {
  const { log, leadership } = raft;
  const syncGoal = leadership?.syncGoals[0] ?? 0;
  const isHealthy = (progress: Progress): boolean => progress.hasResponded && canTakeOver(raft, progress);
  const followers = [...(leadership?.followers ?? [])].map(([member, progress]) => ({
    member,
    state: progress.state,
    match: progress.match,
    next: progress.next,
    inFlight: progress.inFlight,
    paused: progress.paused,
    silentTicks: progress.silentTicks,
    stream: progress.stream,
    needsSnapshot: progress.needsSnapshot,
    isHealthy: isHealthy(progress),
    isHealthUnknown: !progress.hasResponded && progress.silentTicks <= raft.electionTicks,
    isInSync: isHealthy(progress) && progress.match >= syncGoal,
  }));
  return {
    id: raft.id,
    role: raft.role,
    term: raft.term,
    vote: raft.vote,
    leader: raft.leader,
    commit: raft.commit,
    applying: raft.applying,
    base: log.base,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    persistedIndex: log.persisted,
    configuration: raft.configuration,
    configurationIndex: raft.configurations.latestIndex,
    membership: raft.configurations.latestMembership,
    canChangeConfiguration: canChangeConfiguration(raft),
    writeOutstanding: raft.writeOutstanding,
    needsSnapshot: raft.needsSnapshot,
    installing: raft.installing !== undefined,
    leadTransferee: leadership?.leadTransferee ?? NO_MEMBER,
    uncommittedBytes: leadership?.uncommittedBytes ?? 0,
    pendingMessages: raft.pendingMessageCount,
    invalidMessages: raft.invalidMessages,
    lastInvalidReason: raft.lastInvalidReason,
    followers: followers.sort((a, b) => (a.member < b.member ? -1 : 1)),
  };
}
