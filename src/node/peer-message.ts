/**
 * The messages between members: Raft's, and batches of requests that followers forward to the leader. A forward names its term; only the
 * leader of that term accepts it, and no member forwards it again.
 */
import type { Message } from '../raft/message.ts';
import type { LeaseId } from '../state/command.ts';
import type { Index, MemberId, Term } from '../store/entry.ts';
import type { ChangeRefusal } from '../store/member-change.ts';

/** Commands of one follower's clients, each encoded by `state/codec.ts` with its origin. `batch` grows within a boot of `from`. */
export interface ForwardCommands {
  readonly type: 'forwardCommands';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly boot: number;
  readonly batch: number;
  readonly commands: readonly Uint8Array[];
}

/** The leader refused these commands of a batch (by `seq`): too many wait, it has no space, or a rule forbids the change of members. */
export interface ForwardRefused {
  readonly type: 'forwardRefused';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly boot: number;
  readonly why: 'overloaded' | 'noSpace' | ChangeRefusal;
  readonly seqs: readonly number[];
}

/** A query that only the primary can answer: renew a lease, or return its remaining time. */
export interface PeerQuery {
  /** The sender's own number, unique in its boot. */
  readonly seq: number;
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
}
export interface ForwardQueries {
  readonly type: 'forwardQueries';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly boot: number;
  readonly questions: readonly PeerQuery[];
}

/**
 * `alive` has granted and remaining milliseconds (remaining may be negative: due, not yet revoked); `gone`: no such lease; `unavailable`:
 * this member does not lead in that term: retry.
 */
export type PeerReply =
  | { readonly seq: number; readonly type: 'alive'; readonly grantedMs: number; readonly remainingMs: number }
  | { readonly seq: number; readonly type: 'gone' }
  | { readonly seq: number; readonly type: 'unavailable' };
export interface ForwardReplies {
  readonly type: 'forwardReplies';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly boot: number;
  readonly answers: readonly PeerReply[];
}

/** Requests of clients on their way to the leader, and its replies. */
export type Forward = ForwardCommands | ForwardRefused | ForwardQueries | ForwardReplies;

export function isForward(message: PeerMessage): message is Forward {
  return message.type.startsWith('forward');
}

/**
 * Remaining times of leases, from a leader that hands over to its successor (`primary/time-left.ts`). One piece of them, packed by
 * `hand-over.ts`. `index` and `entryTerm` name the last entry of the sender's log.
 */
export interface HandOver {
  readonly type: 'handOver';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly index: Index;
  readonly entryTerm: Term;
  readonly leases: Uint8Array;
}

/** The leader asks for the digest of the state right after `index` (D6). Members at that index, or that reach it later, reply. */
export interface AskDigest {
  readonly type: 'askDigest';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly index: Index;
}

/** The digest of a member's state after `index`, whose entry has `entryTerm`. 32 hexadecimal digits. */
export interface TellDigest {
  readonly type: 'tellDigest';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly index: Index;
  readonly entryTerm: Term;
  readonly digest: string;
}

/**
 * A digest that differs from the receiver's after `index`. `agreed`: a majority of the voters has it, so the receiver is wrong; otherwise
 * the receiver should check its own memory.
 */
export interface OtherDigest {
  readonly type: 'otherDigest';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  readonly index: Index;
  readonly digest: string;
  readonly agreed: boolean;
}

/** The messages that compare states. Members of 0.1 cannot read them. */
export type DigestMessage = AskDigest | TellDigest | OtherDigest;

export function isDigestMessage(message: PeerMessage): message is DigestMessage {
  return message.type === 'askDigest' || message.type === 'tellDigest' || message.type === 'otherDigest';
}

/** A member's view of its own health, sent to every peer several times per election timeout. Times are whole milliseconds. */
export interface HealthReport {
  readonly type: 'health';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  /** The sender's leader if that responds to it, the sender if it leads, otherwise `NO_MEMBER`. */
  readonly leader: MemberId;
  /** The sender's clock. */
  readonly sentMs: number;
  /** The `sentMs` of the receiver's latest report (0 if none arrived), and the time since it arrived. */
  readonly echoMs: number;
  readonly echoDelayMs: number;
  /** The latency of the sender's WAL writes, and the age of its unfinished write. */
  readonly diskMs: number;
  readonly diskPendingMs: number;
  /** The sender's round-trip time to a majority. */
  readonly linkMs: number;
  /** The sender recently gave up leadership because it was slow. */
  readonly isCoolingDown: boolean;
  /** The receiver should send its own report at once. */
  readonly wantsResponse: boolean;
}

export type PeerMessage = Message | Forward | HandOver | DigestMessage | HealthReport;
