/**
 * The records that checkers read: what clients observed, and what the log contains. The simulation creates each record
 * once and completes it in place.
 */
import type { ClientLeaseResponse, UnavailableReason } from '../../src/core/node/requests/response.ts';
import type { Entry } from '../../src/core/raft/entry.ts';
import type {
  Command,
  Compact,
  DeleteRange,
  Grant,
  LeaseId,
  Put,
  Range,
  Revoke,
  Txn,
} from '../../src/core/store/commands/command.ts';
import type { AppliedCommand, Outcome, RangeResult, RejectionReason } from '../../src/core/store/commands/outcome.ts';
import type { EventView } from '../../src/core/store/mvcc/events.ts';

/** A client request with concrete IDs, keys and values. Put values are unique within a run. */
export type ClientCall =
  /** A grant with a server-chosen ID (`serverId`) carries that ID, even if the client never received it. */
  | {
      readonly type: 'command';
      readonly command: Grant | Revoke | Put | DeleteRange | Txn | Compact;
      readonly serverId: boolean;
    }
  | { readonly type: 'range'; readonly range: Range; readonly serializable: boolean }
  | { readonly type: 'keepAlive' | 'timeToLive'; readonly id: LeaseId };

/** The IDs of the leases that a command may create. */
export function offeredIds(command: Command): LeaseId[] {
  if (command.type === 'grant') return [command.id];
  return command.type === 'txn' ? (command.leases ?? []).map(({ id }) => id) : [];
}

/** A member's response. `revision` is the revision in its header. */
export type CallResult =
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  | { readonly type: 'range'; readonly revision: number; readonly result: RangeResult }
  | { readonly type: 'rangeRejected'; readonly revision: number; readonly reason: RejectionReason }
  | {
      readonly type: 'lease';
      readonly revision: number;
      readonly response: Exclude<ClientLeaseResponse, { type: 'unavailable' }>;
    }
  | { readonly type: 'unavailable'; readonly reason: UnavailableReason };

/**
 * `ok`: succeeded. `refused`: rejected deterministically. `notDone`: had no effect and never will. `unknown`: may have
 * taken effect, or may still do so, at most once.
 */
export type CallOutcome = 'open' | 'ok' | 'refused' | 'notDone' | 'unknown';

export interface CallRecord {
  /** From 0, in the order of sending. */
  readonly number: number;
  readonly client: number;
  /** The 0-based index of the member that it was sent to. */
  readonly member: number;
  readonly call: ClientCall;
  /** All times are simulation time. */
  readonly sentMs: number;
  /** When the member received it, if it has. */
  receivedMs: number | undefined;
  endedMs: number | undefined;
  outcome: CallOutcome;
  /** Set together with the outcome, if a response arrived. */
  result: CallResult | undefined;
}

/** An entry of the committed log, recorded when any member first applies it. */
export interface CommittedEntry {
  readonly entry: Entry;
  readonly commands: readonly AppliedCommand[];
  /** The times of the first and last turn that applied the entry. Reads in between can see its first commands. */
  readonly startMs: number;
  readonly atMs: number;
  readonly revisionAfter: number;
}

/** A client's watch over all its connections. The events of all connections together must be the exact history (W5). */
export interface WatchRecord {
  readonly number: number;
  readonly client: number;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** The client's delay before each read. */
  readonly slowMs: number;
  /** The interval at which the client switches members, or 0 for never. */
  readonly moveMs: number;
  /** The requested start revision. 0 means the one after `createdRevision`. */
  readonly startRevision: number;
  readonly sentMs: number;
  /** The header revision when the watch was first created, if it was. */
  createdRevision: number | undefined;
  readonly connections: WatchConnection[];
  readonly events: EventView[];
  /** The client has seen all events up to this revision, as a progress notification would state (W6). */
  seenRevision: number;
  /** The compaction revision with which the watch was cancelled (W9), or 0. */
  compactRevision: number;
  endedMs: number | undefined;
}

export interface WatchConnection {
  /** 0-based. */
  readonly member: number;
  readonly atMs: number;
  /** The requested start revision. It can be 0 only on the first connection. */
  readonly startRevision: number;
  /** The number of events received before this connection. */
  readonly firstEvent: number;
  /** The member's compaction revision when it created the watcher, or -1 if there was none. */
  readonly compactRevision: number;
}

/** Records that a client acquired a lock or won an election. */
export interface LockRecord {
  readonly queue: number;
  readonly client: number;
  /** The key prefix of the queue. */
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  readonly lease: LeaseId;
  /** Create revision of the key. */
  readonly token: number;
  /** The revision at which the member found the key at the head of the queue. */
  readonly foundRevision: number;
  /**
   * The highest revision applied anywhere when the member requested its read barrier, or 0 if the enqueueing txn
   * acquired the lock.
   */
  readonly barrierRevision: number;
  readonly atMs: number;
}

/** The complete history of a run. @public */
export interface History {
  readonly calls: readonly CallRecord[];
  readonly committedLog: readonly CommittedEntry[];
  readonly watches: readonly WatchRecord[];
}

/** Whether a command that returns only a count, such as a compaction or a bump, changed the state. */
export function hasEffect(outcome: Outcome): boolean {
  return outcome.ok && outcome.result.type === 'done' && outcome.result.touched > 0;
}
