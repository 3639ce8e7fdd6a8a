/**
 * The parts of a core besides its log: state of a campaign, a leader, the readers' tickets, an install and a held message. The files
 * named after each part have its rules.
 */
import type { Index, MemberId, Term } from '../store/entry.ts';
import type { Message, SnapshotHead } from './message.ts';
import type { Progress } from './progress.ts';
import type { RoundAnswer } from './ready.ts';

/** This member's own ballot. */
export interface Campaign {
  readonly votes: Map<MemberId, boolean>;
  /** The old leader asked for it. */
  readonly transfer: boolean;
}

/** A follower's request for a quorum round: its boot, and the number of the request within that boot. */
export interface Asked {
  readonly boot: number;
  readonly context: number;
}

/** A quorum round in progress (read-index.ts). */
export interface RoundInFlight {
  /** Replies that echo this number or a later one were sent after the round began. */
  readonly number: number;
  readonly index: Index;
  /** Last of our own tickets it answers; 0 for none. */
  readonly upTo: number;
  /** Followers' requests that it answers. */
  readonly asked: ReadonlyMap<MemberId, Asked>;
  readonly echoed: Set<MemberId>;
}

/** State of a leader; dropped when it steps down. */
export interface Leading {
  readonly followers: Map<MemberId, Progress>;
  /** The first entry of our own term. */
  readonly termStart: Index;
  ticks: number;
  /** Our last index one to two election timeouts ago, and at the last full timeout. A follower with the former is in sync. */
  syncGoals: readonly [Index, Index];
  heartbeatElapsed: number;
  uncommittedBytes: number;
  transferTarget: MemberId;
  transferElapsed: number;
  /** Number of times that a silent follower has returned. */
  returned: number;
  /** The newest round number, in every heartbeat and append. */
  newestRound: number;
  round: RoundInFlight | undefined;
  asking: Map<MemberId, Asked>;
}

/** Tickets of this member's own readers, under any leader. */
export interface Tickets {
  /** The last ticket issued in this boot. */
  last: number;
  /** Highest ticket that waits for a round to begin; 0 for none. */
  waiting: number;
  /** Highest ticket of the current round; 0 for none. */
  inFlight: number;
  answered: RoundAnswer | undefined;
  lost: boolean;
  /** On a follower: the last context used in this boot, and the first one of the current question. */
  context: number;
  firstContext: number;
  askedTicks: number;
}

/** A snapshot that is being written to disk. */
export interface Installing {
  readonly head: SnapshotHead;
  readonly hardVersion: number;
  readonly commit: Index;
}

/** State without any ticket issued. */
export function newTickets(): Tickets {
  return {
    last: 0,
    waiting: 0,
    inFlight: 0,
    answered: undefined,
    lost: false,
    context: 0,
    firstContext: 0,
    askedTicks: 0,
  };
}

/** A message that may have to wait for the disk. */
export interface Held {
  readonly message: Message;
  /** The sender's term; the message is dropped once that term is over. */
  readonly bornTerm: Term;
  /** The hard state that must be on disk first. */
  readonly hardVersion: number;
  /** The highest log index that must be on disk first; 0 for none. */
  readonly vouchesFor: Index;
}
