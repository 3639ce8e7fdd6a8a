/** The events that drive a node. They are queued, and a turn handles them in order. */

import type { Claim, ClaimRefusal } from '../raft/confchange/claim.ts';
import type { Index, MemberId } from '../raft/entry.ts';
import type { SnapshotHeader } from '../raft/message.ts';
import type { RecordStream } from '../store/backend.ts';
import type { Caller } from '../store/commands/caller.ts';
import type { Command, LeaseId } from '../store/commands/command.ts';
import type { PeerMessage } from './peer-message.ts';
import type { BarrierResponse, ClientLeaseResponse, ProposalResponse } from './requests/response.ts';

/** A renewal or a time-to-live query of this member's client. */
export interface LeaseQueryInput {
  readonly type: 'leaseQuery';
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  readonly timeoutMs: number;
  reply(response: ClientLeaseResponse): void;
}

export type Input =
  /** `NodeOptions.tickMs` has passed. Ticks missed during a stall are not delivered. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly message: PeerMessage }
  /** The connection from `member` broke. This is only a hint: an election still requires a pre-vote. */
  | { readonly type: 'linkLost'; readonly member: MemberId }
  /** Replicates and applies a client's command. `reply` is called exactly once, during a turn. */
  | {
      readonly type: 'propose';
      readonly command: Command;
      readonly caller?: Caller | undefined;
      readonly timeoutMs: number;
      readonly reply: (response: ProposalResponse) => void;
    }
  /** A read barrier: `reply` is called once this member has applied everything committed before the request. */
  | { readonly type: 'barrier'; readonly timeoutMs: number; readonly reply: (response: BarrierResponse) => void }
  /** Calls `reply` once this member has applied what it can commit with the messages so far. It contacts no member. */
  | { readonly type: 'localBarrier'; readonly timeoutMs: number; readonly reply: () => void }
  /** Calls `reply` once the versions compacted at `revision` are gone from this member's memory and backend. */
  | {
      readonly type: 'awaitCompaction';
      readonly revision: number;
      readonly timeoutMs: number;
      readonly reply: (response: BarrierResponse) => void;
    }
  | LeaseQueryInput
  /** The outstanding WAL write has been synced. */
  | { readonly type: 'persisted' }
  | { readonly type: 'backendWritten'; readonly appliedIndex: Index }
  | {
      readonly type: 'snapshotSent';
      readonly to: MemberId;
      readonly index: Index;
      readonly ok: boolean;
      /** Set if sending failed because our backend failed verification. */
      readonly damaged?: boolean;
    }
  /** A complete snapshot has been received, verified and saved, but is not yet in use. */
  | {
      readonly type: 'snapshotStaged';
      readonly header: SnapshotHeader;
      readonly records: RecordStream;
      /** Memory cannot hold both the current state and the new one. */
      readonly lacksMemory?: boolean;
    }
  /** More records of the staged snapshot have been read from disk. */
  | { readonly type: 'snapshotRead' }
  | { readonly type: 'snapshotInstalled' }
  /** Flushes the backend, and calls `reply` once it reflects everything applied so far. */
  | { readonly type: 'flushBackend'; readonly reply: () => void }
  | SpaceReport
  /** Transfers leadership to `target`, or to the best follower for `NO_MEMBER`. */
  | { readonly type: 'transfer'; readonly target: MemberId; readonly reply: (ok: boolean) => void }
  /** A newcomer asks for its place in the member list. `reply` gets undefined if that was proposed. */
  | {
      readonly type: 'claim';
      readonly claim: Claim;
      readonly listedUrl: string | undefined;
      readonly reply: (refusal: ClaimRefusal | undefined) => void;
    }
  /** The process is shutting down. Pending requests fail, and new ones are rejected. */
  | { readonly type: 'stop' };

/** Free disk space and memory, measured by the host from time to time. */
export interface SpaceReport {
  readonly type: 'diskSpace';
  readonly freeBytes: number;
  readonly totalBytes?: number | undefined;
  /** The free disk space below which this member has a shortage. */
  readonly reserveBytes: number;
  /** Whether too little memory is left for the state to grow. */
  readonly memoryLow?: boolean;
  /** The available memory minus its reserve. It may be negative for a moment without `memoryLow`. */
  readonly memorySpareBytes?: number;
}
