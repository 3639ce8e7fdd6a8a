/**
 * The interfaces through which a node performs I/O. The server (`src/server/host-ports.ts`), the simulator and the
 * tests each implement them. No call blocks: its result arrives later as an `Input`.
 * Invariants: D6 (diverged members stop serving).
 */

import type { MemberDescriptor } from '../raft/confchange/membership.ts';
import type { Index, MemberId, WriteGroup } from '../raft/entry.ts';
import type { SnapshotHeader } from '../raft/message.ts';
import type { InvalidKind, InvalidMessage } from '../raft/types.ts';
import type { BackendBatch } from '../store/backend.ts';
import type { Dispute, Mismatch } from './corruption/comparison.ts';
import type { PeerMessage } from './peer-message.ts';

export interface Ports {
  readonly wal: WalPort;
  readonly backend: BackendPort;
  readonly peers: PeersPort;
  readonly snapshots: SnapshotsPort;
  /** Reports a diagnostic to the operator. */
  report(diagnostic: Diagnostic): void;
  /** Requests a turn as soon as possible. Called at most once between two turns. */
  wake(): void;
  /**
   * Requests a turn after this delay. An earlier turn repeats the request if needed. If the host ignores it, the work
   * waits for the next tick.
   */
  wakeIn(delayMs: number): void;
  /** Whether the turn has used up its time, so that stepwise work should yield. By default, only steps are counted. */
  turnIsLong?(): boolean;
}

/** An event about state corruption (D6), diverged history (R17), an invalid message, space or this member's latency. */
export type Diagnostic =
  /** The digest of `member` differs from the majority's. `peerMismatch` is reported by the leader. */
  | ({ readonly type: 'peerMismatch' | 'localMismatch' } & Mismatch)
  /** The state in memory does not match its checksums. It is discarded only if another member can replace it. */
  | { readonly type: 'memoryCorrupt'; readonly stateDiscarded: boolean }
  /** A snapshot replaced the corrupt state, and this member serves again. */
  | { readonly type: 'repaired' }
  /** The log of `leader` contradicts our history. The host must store that durably (`NodeInitialState.hasDiverged`). */
  | { readonly type: 'historyDiverged'; readonly leader: MemberId; readonly reason: string }
  /** A peer's message was dropped. */
  | ({ readonly type: 'invalidMessage' } & InvalidMessage & { readonly kind: Exclude<InvalidKind, 'conflict'> })
  /** This member is too slow to lead: `diskMs` per WAL write, plus `linkMs` for a round trip to a majority. */
  | { readonly type: 'slowLeader'; readonly diskMs: number; readonly linkMs: number }
  /** This member gives up leadership because a follower has applied the entries of earlier terms first. */
  | { readonly type: 'laggingLeader' }
  /** This member compacts history for lack of room, for the first time since it started. */
  | { readonly type: 'historyLimit'; readonly liveBytes: number; readonly historyBytes: number }
  /** Every clock is far behind the revision, or far in the future. */
  | { readonly type: 'unusableClocks'; readonly revision: number }
  /** The only usable clock is far ahead of the member's last write, so the revision stays. */
  | { readonly type: 'unconfirmedClock'; readonly revision: number }
  /** Digests differ and none has a majority, so the corrupt member is unknown. */
  | ({ readonly type: 'disputed' } & Dispute);

export interface WalPort {
  /** Completes with a `persisted` input. */
  write(group: WriteGroup): void;
  dropUpTo(index: Index): void;
}

export interface BackendPort {
  /** Completes with a `backendWritten` input. */
  write(batch: BackendBatch): void;
}

export interface PeersPort {
  /** The message may be lost, and is dropped when the peer's queue is full. */
  send(to: MemberId, message: PeerMessage): void;
  /** Sets the members to connect to: those of the latest and the applied configuration. The version is the latest's. */
  configure?(members: readonly MemberDescriptor[], membershipVersion: number): void;
  /** The highest data format that a member supports, or undefined if it is not connected. Defaults to all formats. */
  supportedFormat?(member: MemberId): number | undefined;
  /** Whether a member has been connected long enough to count towards the quorum in a removal. Defaults to true. */
  isSteady?(member: MemberId): boolean;
}

export interface SnapshotsPort {
  /**
   * Streams a snapshot of the backend to a member, on a separate connection. The header's metadata must come from the
   * same iterator as the records. Completes with a `snapshotSent` input.
   */
  send(to: MemberId, term: number): void;
  /**
   * Replaces the backend with the received snapshot and the WAL with `log`. Both take effect atomically, when the data
   * directory's IDENTITY file is replaced. Completes with a `snapshotInstalled` input.
   */
  install(header: SnapshotHeader, log: WriteGroup): void;
  /** Discards a rejected snapshot. If it is corrupt, `corruption` describes how. */
  discard(corruption?: string): void;
}
