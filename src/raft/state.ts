/**
 * The types of the state in `Core` (`core.ts`): campaign, leadership, read tickets, snapshot installation and pending messages.
 *
 * `read-index.ts` explains rounds and tickets. Invariants (docs/internals/invariants.md): R12 (a quorum confirms linearizable reads),
 * R14 (no commands during leadership transfer), R15 (one voter change at a time).
 */
import type { Index, MemberId, Term } from '../storage/format/entry.ts';
import type { Message, SnapshotHeader } from './message.ts';
import type { Progress } from './progress.ts';
import type { ReadState } from './ready.ts';

/** The votes received in this member's pre-vote or election. */
export interface Campaign {
  readonly votes: Map<MemberId, boolean>;
  /** Whether a leadership transfer started the campaign. */
  readonly transfer: boolean;
}

/** A follower's request for a quorum round: its boot number, which counts its starts, and the number of the request within that boot. */
export interface ReadIndexRequest {
  readonly boot: number;
  readonly context: number;
}

/** A quorum round in progress (read-index.ts). */
export interface RoundInFlight {
  /** Replies that echo this number or a later one were sent after the round began. */
  readonly number: number;
  readonly index: Index;
  /** The highest local ticket that the round confirms, or 0. */
  readonly upTo: number;
  /** The followers' requests that the round confirms. */
  readonly requests: ReadonlyMap<MemberId, ReadIndexRequest>;
  readonly acks: Set<MemberId>;
}

/** State of a leader; dropped when it steps down. */
export interface Leadership {
  /** Invariant: contains exactly the other members of the latest configuration (R15). */
  readonly followers: Map<MemberId, Progress>;
  /** The index of the first entry of this term. No round begins until it is committed (R12). */
  readonly termStart: Index;
  /** Ticks since the election. */
  ticks: number;
  /** The last log index, recorded every `electionTicks`: the two latest values. A follower that has reached the older one is in sync. */
  syncGoals: readonly [Index, Index];
  heartbeatElapsed: number;
  uncommittedBytes: number;
  /** The target of a leadership transfer, or `NO_MEMBER`. Invariant: no proposal is accepted while it is set (R14). */
  leadTransferee: MemberId;
  transferElapsed: number;
  /** Number of times that a silent follower has returned. */
  rejoinCount: number;
  /** The newest round number. Every heartbeat and append carries it. */
  newestRound: number;
  round: RoundInFlight | undefined;
  /** The followers' requests that wait for the next round. */
  pendingRequests: Map<MemberId, ReadIndexRequest>;
}

/** The ReadIndex requests of this member, each identified by an increasing number, its ticket. */
export interface ReadTickets {
  /** The last ticket issued in this boot. */
  last: number;
  /** Highest ticket that waits for a round to begin; 0 for none. */
  waiting: number;
  /** Highest ticket of the current round; 0 for none. */
  inFlight: number;
  confirmed: ReadState | undefined;
  /** A leader change has invalidated tickets, and no `Ready` has reported that yet. */
  lost: boolean;
  /** The last request number that this follower sent. Responses from `firstContext` to `context` belong to the request in flight. */
  context: number;
  firstContext: number;
  /** Ticks since this follower last sent its request. */
  requestElapsed: number;
}

/** A snapshot that is being written to disk. */
export interface PendingInstall {
  readonly header: SnapshotHeader;
  readonly hardVersion: number;
  readonly commit: Index;
}

export function createReadTickets(): ReadTickets {
  return {
    last: 0,
    waiting: 0,
    inFlight: 0,
    confirmed: undefined,
    lost: false,
    context: 0,
    firstContext: 0,
    requestElapsed: 0,
  };
}

/** A message that may have to wait for the disk. */
export interface PendingMessage {
  readonly message: Message;
  /** The sender's term; the message is dropped once that term is over. */
  readonly term: Term;
  /** The number of changes of term or vote that must be durable first. */
  readonly hardVersion: number;
  /** The highest log index that must be on disk first; 0 for none. */
  readonly requiredIndex: Index;
}
