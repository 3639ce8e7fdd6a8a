/**
 * The messages between members: Raft messages, forwarded requests, digests and health reports. A forwarded request
 * names a term. Only the leader of that term accepts it, and it is never forwarded again.
 *
 * Sequence numbers begin again in each boot, so responses echo the forwarding member's `boot`.
 * Invariants: D6 (diverged members stop serving).
 */

import type { LeaseResponse } from '../lessor/primary/primary.ts';
import type { ChangeRejection } from '../raft/confchange/member-change.ts';
import type { Index, MemberId, Term } from '../raft/entry.ts';
import type { Envelope, Message } from '../raft/message.ts';
import type { LeaseId } from '../store/commands/command.ts';

/** Commands that a follower forwards, each with its sequence number. `batch` increases within the sender's boot. */
export interface ForwardCommands extends Envelope {
  readonly type: 'forwardCommands';
  readonly boot: number;
  readonly batch: number;
  readonly commands: readonly Uint8Array[];
}

/** The leader rejected these commands: its queue is full, it has no space, or a membership change is invalid. */
export interface ForwardRejection extends Envelope {
  readonly type: 'forwardRejection';
  readonly boot: number;
  readonly reason: 'overloaded' | 'noSpace' | ChangeRejection;
  /** The sequence numbers that the forwarding member gave the rejected commands. */
  readonly seqs: readonly number[];
}

/** A query that only the leader can answer: renew a lease, or return its remaining time. */
export interface LeaseQuery {
  /** A sequence number, unique within one boot of the sender. */
  readonly seq: number;
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
}
export interface ForwardQueries extends Envelope {
  readonly type: 'forwardQueries';
  readonly boot: number;
  readonly queries: readonly LeaseQuery[];
}

/** The response to a `LeaseQuery`. `unavailable` means that its receiver does not lead in that term, so retry it. */
export type PeerResponse = { readonly seq: number } & (LeaseResponse | { readonly type: 'unavailable' });
export interface ForwardReplies extends Envelope {
  readonly type: 'forwardReplies';
  readonly boot: number;
  readonly responses: readonly PeerResponse[];
}

/** Client requests that a follower forwards to the leader, and the leader's responses. */
export type Forward = ForwardCommands | ForwardRejection | ForwardQueries | ForwardReplies;

export function isForward(message: PeerMessage): message is Forward {
  return message.type.startsWith('forward');
}

/**
 * A chunk of remaining TTLs (encoded by `leader/ttl-transfer.ts`), sent to the successor in a leadership transfer.
 * `index` and `entryTerm` identify the sender's last log entry.
 */
export interface TtlTransfer extends Envelope {
  readonly type: 'ttlTransfer';
  readonly index: Index;
  readonly entryTerm: Term;
  readonly leases: Uint8Array;
}

/** The leader asks for the digest right after `index` (D6). Members at that index, or that reach it later, reply. */
export interface DigestRequest extends Envelope {
  readonly type: 'digestRequest';
  readonly index: Index;
}

/** The digest of a member's state after `index`, whose entry has `entryTerm`. 32 hexadecimal digits. */
export interface DigestResponse extends Envelope {
  readonly type: 'digestResponse';
  readonly index: Index;
  readonly entryTerm: Term;
  readonly digest: string;
}

/**
 * Reports a digest for `index` that differs from the receiver's. If `agreed` is set, a majority of the voters has it
 * and the receiver is corrupt. Otherwise the receiver should check its own memory.
 */
export interface DigestMismatch extends Envelope {
  readonly type: 'digestMismatch';
  readonly index: Index;
  readonly digest: string;
  readonly agreed: boolean;
}

/** The messages for corruption detection. */
export type DigestMessage = DigestRequest | DigestResponse | DigestMismatch;

export function isDigestMessage(message: PeerMessage): message is DigestMessage {
  return message.type === 'digestRequest' || message.type === 'digestResponse' || message.type === 'digestMismatch';
}

/** A member's own health, sent to every peer several times per election timeout. Times are whole milliseconds. */
export interface HealthReport extends Envelope {
  readonly type: 'health';
  /** The sender's leader if that responds to it, the sender if it leads, otherwise `NO_MEMBER`. */
  readonly leader: MemberId;
  /** When the report was sent, on the sender's monotonic clock. */
  readonly sentMs: number;
  /** The `sentMs` of the latest report from `to`, or 0 if none has arrived. */
  readonly echoMs: number;
  /** The time from that report's arrival until this one was sent. `to` subtracts it to get the round-trip time. */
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
  /** The term of the sender's last applied entry. The transport removes it and the rest if the boot is unconfirmed. */
  readonly appliedTerm?: number | undefined;
  readonly space?: SpaceStatus | undefined;
  /** The sender's Unix time. */
  readonly wallMs?: number | undefined;
}

export type Shortage = 'disk' | 'memory';

/** The shortage and the capacities are those of `LocalSpace`. */
export interface SpaceStatus {
  readonly shortage: Shortage | undefined;
  readonly capacityBytes: number;
  readonly safeCapacityBytes: number;
  readonly diskCapacityBytes: number;
  readonly quotaBytes: number;
  /** While the quota is full, the size of the command that did not fit. Otherwise 0. */
  readonly rejectedBytes: number;
}

export type PeerMessage = Message | Forward | TtlTransfer | DigestMessage | HealthReport;
