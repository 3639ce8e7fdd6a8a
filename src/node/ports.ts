/**
 * A node's only access to the outside. Server, simulator and tests each provide their own ports for the same node. Every call returns at
 * once; its result arrives later as an `Input`.
 */

import type { SnapshotHead } from '../raft/message.ts';
import type { Index, MemberId, WriteGroup } from '../store/entry.ts';
import type { ImageBatch } from '../store/image.ts';
import type { MembershipMember } from '../store/membership.ts';
import type { Dispute, Verdict } from './comparison.ts';
import type { PeerMessage } from './peer-message.ts';

export interface Ports {
  readonly wal: WalPort;
  readonly image: ImagePort;
  readonly peers: PeersPort;
  readonly snapshots: SnapshotsPort;
  /** Reports a finding to the operator. */
  found(finding: Finding): void;
  /** Work is waiting: schedule a turn soon. Called at most once between two turns. */
  wake(): void;
  /** Requests a turn after this delay; an earlier turn asks anew. If no turn comes, the work waits for the next tick. */
  wakeIn(delayMs: number): void;
  /** Whether work in steps should leave the rest to the next turn. Without this method only their number counts. */
  turnIsLong?(): boolean;
}

/** Findings about the members' states (D6) and this member's speed. */
export type Finding =
  /** A majority of the voters disagrees with `member`: as found by its leader, and by the member itself. */
  | ({ readonly type: 'wrong' | 'wrongHere' } & Verdict)
  /** Our memory differs from what was written. `gaveUp`: another member's state will replace ours; otherwise none has one. */
  | { readonly type: 'unsound'; readonly gaveUp: boolean }
  /** Another member's state replaced ours, and this member serves again. */
  | { readonly type: 'renewed' }
  /** This member gives up leadership because of its latency. */
  | { readonly type: 'slowLeader'; readonly diskMs: number; readonly linkMs: number }
  /** Digests differ without a majority, so the wrong member is unknown. */
  | ({ readonly type: 'disputed' } & Dispute);

export interface WalPort {
  /** Completes with `Input{persisted}`. */
  write(group: WriteGroup): void;
  dropUpTo(index: Index): void;
}

export interface ImagePort {
  /** Completes with `Input{imageWritten}`. */
  write(batch: ImageBatch): void;
}

export interface PeersPort {
  /** The message may be lost, and is dropped when the peer's queue is full. */
  send(to: MemberId, message: PeerMessage): void;
  /** The members to connect to have changed: those of the latest configuration and of the applied one. `listNumber`: of the former. */
  configure?(members: readonly MembershipMember[], listNumber: number): void;
  /** Highest data format that a connected member reads; undefined for others. Without this method all read every format. */
  reads?(member: MemberId): number | undefined;
  /** Whether a member has been connected for a while. Without this method, each is. */
  isSteady?(member: MemberId): boolean;
  /** False for a member whose release exchanges no health reports. Without this method, no member does. */
  reportsHealth?(member: MemberId): boolean;
}

export interface SnapshotsPort {
  /**
   * Streams the image on disk to a member, on a separate connection. The stream's head contains `term` and `from`; its meta comes from the
   * same iterator as the records. Completes with `Input{snapshotSent}`.
   */
  send(to: MemberId, term: number): void;
  /**
   * Makes the staged image, and a log with exactly the contents of `log`, the member's next generation; the rename of IDENTITY commits it.
   * Completes with `Input{snapshotInstalled}`.
   */
  install(head: SnapshotHead, log: WriteGroup): void;
  /** Discards the staged image, which was refused. `damage`: why it does not load, if that is the reason. */
  discard(damage?: string): void;
}
