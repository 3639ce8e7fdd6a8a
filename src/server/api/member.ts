/**
 * The interface between the API services and the rest of a member, comparable to etcd's EtcdServer. `LocalMember`
 * implements it on top of the node, which runs Raft and the state machine. The member knows no wire format; it decides
 * whether an operation needs the log, a quorum round or only local state.
 * Invariants: D1 (replicas have identical state), D6 (diverged members stop serving).
 */

import type { Steps } from '../../base/steps.ts';
import type { Problem } from '../../core/node/health/health.ts';
import type { LeaseQueryInput } from '../../core/node/input.ts';
import type { LeaseHistory } from '../../core/node/lease-history.ts';
import type { WaitLeft } from '../../core/node/recovery.ts';
import type { ClientLeaseResponse } from '../../core/node/requests/response.ts';
import type { TeamSize } from '../../core/node/space/shares.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { WatchHub } from '../../core/state/watch/hub.ts';
import type { Caller } from '../../core/store/commands/caller.ts';
import type { Command, LeaseId } from '../../core/store/commands/command.ts';
import type { Outcome } from '../../core/store/commands/outcome.ts';
import type { RaisedAlarm } from '../../core/store/records/alarm-record.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import type { RecentLine } from '../log/recent-lines.ts';
import type { FileUses } from './auth/file-uses.ts';
import type { CatchUp } from './catch-up.ts';
import type { HostClock } from './host-clock.ts';
import type { LeaseCallers } from './lease/callers.ts';
import type { LostLeases } from './lease/lost-leases.ts';
import type { HoldTimer } from './lock/hold-timer.ts';

/** What the node needs of a request: its user, timeout, and a signal that aborts when the caller stops waiting. */
export interface RequestContext {
  readonly caller?: Caller | undefined;
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal;
}

/** An entry of the member list. `name` is empty until the member has published it. */
export interface MemberEntry {
  readonly id: MemberId;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/**
 * The parts of this member's applied state that services may read. Installing a snapshot replaces the object, so do not
 * keep it across steps. Key reads always see complete revisions. Before any other read, wait for
 * `Member.whenFullyApplied`.
 */
export type MemberState = Pick<StateMachine, StateProperties | KeyReads | LeaseReads> & {
  readonly lessor: Pick<StateMachine['lessor'], 'count' | 'slotOf' | 'keyCountAt' | 'newestKeysOf'>;
  readonly history: Pick<StateMachine['history'], 'changeCount' | 'changeAt' | 'countAfter' | 'subtract' | 'keys'>;
  readonly scalars: Pick<StateMachine['scalars'], 'get'>;
};
type StateProperties = 'revision' | 'compactRevision' | 'isBetweenEntries' | 'users' | 'authorizer';
type KeyReads =
  'range' | 'findKey' | 'openRange' | 'openTxn' | 'valueBytes' | 'hasLockKeys' | 'hashKv' | 'newestVersionsFrom';
type LeaseReads = 'listLeasesInSteps' | 'listLeaseKeysInSteps' | 'findLeases';

/** The status that Maintenance.Status, health checks and the `hasleader` check use. */
export interface MemberStatus {
  /** NO_MEMBER if unknown. */
  readonly leader: MemberId;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** Size of the state, as the quota counts it. */
  readonly sizeBytes: number;
  /** The part of it that is not history. */
  readonly liveBytes: number;
  /** Negative without a quota. */
  readonly quotaBytes: number;
  /** Alarms of all members, as far as this member knows them. */
  readonly alarms: readonly RaisedAlarm[];
  /** Corruption in this member's data directory that is not repaired yet, and the state of the repair. */
  readonly diskDamage?: string | undefined;
  /** Whether this member has stopped serving because its history conflicts with the leader's (R17). */
  readonly hasDiverged?: boolean;
}

/** The fields of a response header. `revision` is the latest applied revision. */
export interface MemberHeader {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly revision: number;
  readonly term: number;
}

export interface StateDigest {
  /** Index of the last applied entry. */
  readonly index: number;
  readonly digest: string;
  readonly revision: number;
}

/** A snapshot file (docs/internals/formats.md) for one reader. Always close it. */
export interface MemberSnapshot {
  /** Size without the hash at the end. */
  readonly totalBytes: number;
  /** The file's chunks, which can be iterated only once. Throws `RpcError` if the backend cannot be read. */
  readonly pieces: AsyncIterable<Uint8Array>;
  close(): Promise<void>;
}

export interface MemberOptions {
  readonly name: string;
  /** Smallest TTL granted: ceil(1.5 election timeouts) in seconds, etcd's formula (server.go). */
  readonly minTtlSeconds: number;
  /** Smallest TTL for leasehold's own grant RPCs: one heartbeat interval, and at least 100 ms. */
  readonly minTtlMs: number;
  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  readonly electionTimeoutMs: number;
  readonly hasClusterFile?: boolean | undefined;
  /** Users of teams whose files are refused, even if the state still has them. */
  readonly withdrawnUsers?: ReadonlySet<string> | undefined;
  /** Returns a positive id, random enough that no two members choose the same. */
  newLeaseId(): LeaseId;
}

export interface Member {
  /** Replicates a command and resolves once it is applied. Throws `UnavailableError`. A rejection is an `Outcome`. */
  propose(command: Command, ctx: RequestContext): Promise<Outcome>;
  /** Resolves when this member has applied everything committed before the call. Throws `UnavailableError`. */
  barrier(ctx: RequestContext): Promise<void>;
  /**
   * Resolves when this member has applied the entries that it has just received, or after a few milliseconds. Returns
   * undefined if there is nothing to wait for. It never fails and guarantees nothing, but lets a serializable read see
   * a write that another member acknowledged.
   */
  localBarrier(): Promise<void> | undefined;
  /**
   * Resolves when the sweep has finished the compaction at `revision` in this member's memory and backend. May throw
   * `UnavailableError`, in which case the compaction has still taken effect.
   */
  waitForSweep(revision: number, ctx: RequestContext): Promise<void>;
  /** The time that a request may take: the client's timeout or this member's, whichever is shorter. */
  requestTimeoutMs(ctx: RequestContext): number;
  /** Queues a renewal. Its `reply` is called once, inside the Raft loop, and may only store the response. */
  renew(renewal: LeaseQueryInput): void;
  /** Queries the leader for a lease's TTL. Never rejects: a failure is an `unavailable` reply. */
  timeToLive(id: LeaseId, ctx: RequestContext): Promise<ClientLeaseResponse>;
  /**
   * Whether this member was added as a learner and awaits promotion, so that it refuses most RPCs. A member added as a
   * voter cannot vote until it is in sync either, but serves clients from the start. Read on every RPC.
   */
  readonly isLearner: boolean;
  /** Tracks whether this member has caught up with the leader. */
  readonly catchUp: CatchUp;
  /** Whether this member has finished its start, which includes publishing its name and client URLs. */
  readonly isReady: boolean;
  /** Another member has reported that this one was removed from the cluster. */
  readonly isRemoved: boolean;
  /** The current term if this member is the leader, otherwise undefined. */
  readonly leadingTerm: number | undefined;
  /**
   * The error for clients while this member's state must not be served, because it has diverged from its peers' (D6) or
   * has yet to be received from one. Otherwise undefined.
   */
  readonly suspendReason: 'corrupt' | 'noLeader' | undefined;
  /** Calls `listener` each time `suspendReason` becomes set. It runs inside a turn, so it must defer any real work. */
  onSuspended(listener: () => void): void;
  /** Whether this member has begun to shut down. */
  readonly isStopping: boolean;
  /** The known leader, or `NO_MEMBER`. */
  readonly leader: MemberId;
  /** Whether broken peer links or a hung disk keep this member from serving, so its clients should use another one. */
  readonly isCutOff: boolean;
  /** Whether this member is short of disk space or memory while a majority is not, so clients should use another. */
  readonly lacksSpace: boolean;
  /** The disk and link problems that this member observes in itself and its peers. */
  problems(): readonly Problem[];
  /** The Unix times of this member and of the peers that report theirs. */
  clocksMs(): readonly number[];
  readonly state: MemberState;
  /**
   * Diagnostics for Lease/Explain: recent revocations, leader changes and stalls; the clients of each lease; and the
   * results of pinging clients whose leases expired.
   */
  readonly leaseHistory: LeaseHistory;
  readonly leaseCallers: LeaseCallers;
  readonly lostLeases: LostLeases;
  /** When the client file of each team was last used. A team is a group of clients with its own namespace. */
  readonly fileUses: FileUses;
  /** The size of each team's data. Empty without teams. */
  readonly teamSizes: readonly TeamSize[];
  /** Tells how long a lock has been held. */
  readonly holdTimer: HoldTimer;
  /** Finds the leases that expire first. The result is exact on the leader, and estimated from the TTLs elsewhere. */
  findNextToExpire(countMax: number): Steps<readonly LeaseId[]>;
  /** Resolves at a point where no entry is partially applied. */
  whenFullyApplied(): Promise<void>;
  readonly hub: WatchHub;
  /** Members of the cluster, in this member's applied state, ascending by id. */
  members(): readonly MemberEntry[];
  status(): MemberStatus;
  header(): MemberHeader;
  /** Returns a digest of the whole state. Call it after `whenFullyApplied`. It is equal at equal indexes (D1). */
  digest(): StateDigest;
  /** Transfers leadership. Resolves with true once `target` is the leader. */
  moveLeader(target: MemberId, ctx: RequestContext): Promise<boolean>;
  /** Defragments this member's disk. Resolves when done. */
  defragment(ctx: RequestContext): Promise<void>;
  /** Opens a consistent snapshot of this member's applied state. */
  snapshot(ctx: RequestContext): Promise<MemberSnapshot>;
  /** The remaining time of a freeze as known to this member, or 0 if there is none. */
  readonly frozenLeftMs: number;
  /** What is left of the wait after a recovery, as known to this member. */
  readonly recoveryWait: WaitLeft;
  /** Fetches a peer's encoded `MemberReport`. Resolves with undefined on timeout. */
  fetchReport(member: MemberId): Promise<Uint8Array | undefined>;
  /** Returns this member's most recent log messages, oldest first. */
  recentLines(): readonly RecentLine[];
  readonly options: MemberOptions;
  readonly clock: HostClock;
  readonly scheduler: Scheduler;
}
