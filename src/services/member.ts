/**
 * The member as its services see it; the program implements it over the node. Services know no gRPC, and the member knows no wire format.
 * The member decides what needs the log, a quorum round or only its own memory. Deadlines come in `CallContext`.
 */

import type { Sequence } from '../base/pages.ts';
import type { Steps } from '../base/steps.ts';
import type { ClientLeaseReply } from '../node/answer.ts';
import type { Problem } from '../node/health/health.ts';
import type { LeaseQueryBatch } from '../node/lease-query.ts';
import type { Notes } from '../node/notes.ts';
import type { RecentLine } from '../ops/recent-lines.ts';
import type { RaisedAlarm } from '../state/alarm-record.ts';
import type { Caller } from '../state/auth/caller.ts';
import type { Permits } from '../state/auth/permits.ts';
import type { Users } from '../state/auth/users.ts';
import type { Command, LeaseId, Range, Txn } from '../state/command.ts';
import type { KvHash } from '../state/hash-kv.ts';
import type { History } from '../state/history.ts';
import type { KeyVersion } from '../state/key-version.ts';
import type { Refused } from '../state/kv.ts';
import type { FoundLeases, LeaseSearch } from '../state/lease-search.ts';
import type { Numbers } from '../state/numbers.ts';
import type { OpenRead } from '../state/open-read.ts';
import type { Outcome, RangeResult, TxnResult } from '../state/outcome.ts';
import type { Selected } from '../state/range.ts';
import type { MemberId } from '../store/entry.ts';
import type { Hub } from '../watch/hub.ts';
import type { Waiter } from '../wire/waiter.ts';
import type { HostClock } from './host-clock.ts';
import type { LeaseCallers } from './lease-callers.ts';
import type { LostLeases } from './lost-leases.ts';

/** Parts of a request that the node needs: in whose name it runs, its time limit, and a signal when the caller stops waiting. */
export interface Patience {
  readonly caller?: Caller | undefined;
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal;
}

/** A member as clients list it. `name` is empty until the member has announced it. */
export interface MemberEntry {
  readonly id: MemberId;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/**
 * Applied state of this member (a `Machine`). An installed snapshot replaces it, so do not keep it across steps. Reads of keys show whole
 * revisions; before all others wait for `Member.whole`.
 */
export interface MemberState {
  readonly revision: number;
  readonly compactRevision: number;
  /** No entry is applied in part. */
  readonly isWhole: boolean;
  readonly users: Users;
  readonly permits: Permits;
  readonly numbers: Pick<Numbers, 'get'>;
  range(range: Range): RangeResult | Refused;
  /** For a range of one key, without a copy. */
  findKey(range: Range): Selected | Refused;
  /** A range in steps, with entries applied in between. Close it. */
  openRange(range: Range): OpenRead<RangeResult | Refused>;
  /** A txn that only reads (`isReadOnly`). */
  openTxn(txn: Txn): OpenRead<TxnResult | Refused>;
  readonly lessor: LeaseView;
  /** Changes by revision, as far as they are not compacted. */
  readonly history: Pick<History, 'countOf' | 'changeAt'>;
  /** Length of a key's value; 0 without one. */
  valueBytes(key: Uint8Array): number;
  /** Ascending. */
  readingLeases(): Steps<Sequence<LeaseId>>;
  /** In byte order; empty for an unknown lease. */
  readingLeaseKeys(id: LeaseId): Steps<Sequence<KeyVersion>>;
  /** A page of leases. */
  findingLeases(search: LeaseSearch): Steps<FoundLeases>;
  /** Hash of all key versions up to `revision`; 0 means the newest. */
  hashingKv(revision: number): Steps<KvHash | Refused>;
}

/** A glance at the leases, which takes no steps. */
interface LeaseView {
  readonly count: number;
  slotOf(id: LeaseId): number;
  keyCountAt(slot: number): number;
  /** The newest first; empty for an unknown lease. */
  newestKeysOf(id: LeaseId, countMax: number): readonly KeyVersion[];
}

/** For Maintenance.Status, health and `hasleader`. */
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
  /** Negative without a quota. */
  readonly quotaBytes: number;
  /** Alarms of all members, in this member's applied state, ascending by member. */
  readonly alarms: readonly RaisedAlarm[];
  /** Damage to this member's data directory that is not repaired yet, and the state of the repair. */
  readonly diskDamage?: string | undefined;
}

/** The pieces of a header; `revision` is the newest applied one. */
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

/** A snapshot file (formats.md) for one reader. Always close it. */
export interface MemberSnapshot {
  /** Size without the hash at the end. */
  readonly totalBytes: number;
  /** Can be read only once. Throws `RpcError` if the image fails. */
  readonly pieces: AsyncIterable<Uint8Array>;
  close(): Promise<void>;
}

export interface MemberOptions {
  readonly name: string;
  /** Smallest TTL granted: ceil(1.5 election timeouts) in seconds, etcd's formula (server.go). */
  readonly minTtlSeconds: number;
  /** The same for leasehold's own grants: a heartbeat interval, 100 ms at least. */
  readonly minTtlMs: number;
  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  readonly electionTimeoutMs: number;
  /** Positive, and random enough that no two members choose the same. */
  newLeaseId(): LeaseId;
}

export interface Member {
  /** Replicates a command. Throws `UnavailableError`; a refusal is an `Outcome`. */
  propose(command: Command, patience: Patience): Promise<Outcome>;
  /** Resolves when this member has applied all that was committed at the time of the call. Throws `UnavailableError`. */
  barrier(patience: Patience): Promise<void>;
  /** `propose`, `barrier` and `timeToLive` without a promise. The waiter hears in a later step, outside the node's turn. */
  proposeFor(waiter: Waiter<Outcome>, command: Command, patience: Patience): void;
  barrierFor(waiter: Waiter<void>, patience: Patience): void;
  timeToLiveFor(waiter: Waiter<ClientLeaseReply>, id: LeaseId, patience: Patience): void;
  /**
   * Resolves when the data removed by a compaction at `revision` is gone from this member's memory and its image on disk. Throws
   * `UnavailableError`, but the compaction is done.
   */
  swept(revision: number, patience: Patience): Promise<void>;
  /** Collects queries about leases, which are answered in a later step. Begin another one when it is `taken`. */
  leaseQueries(patience: Patience): LeaseQueryBatch;
  /** Never rejects: answers `unavailable` if it cannot tell. */
  timeToLive(id: LeaseId, patience: Patience): Promise<ClientLeaseReply>;
  /**
   * Waits for a `promote`. One that was added as a voter has no vote either until it is in sync, but serves its clients as soon as it runs.
   * Checked with every call.
   */
  readonly isLearner: boolean;
  /** On `clock`. */
  readonly startedMs: number;
  /** It has seen, since its start, that the member list has its name and client URLs. */
  readonly isPublished: boolean;
  /** Another member has reported that this one was removed from the cluster. */
  readonly isRemoved: boolean;
  /** Undefined if it does not lead. */
  readonly leadingTerm: number | undefined;
  /** Error for clients while this member's state must not be shown (D6); otherwise undefined. */
  readonly withheld: 'corrupt' | 'noLeader' | undefined;
  /** Calls `listener` each time the state becomes withheld. This is inside a turn, so it may only take a note. */
  onWithheld(listener: () => void): void;
  /** Whether broken peer links or a hung disk keep this member from serving, so that its clients should use another one. */
  readonly isCutOff: boolean;
  /** The disk and link problems that this member observes in itself and its peers. */
  problems(): readonly Problem[];
  readonly state: MemberState;
  /** Ends of leases and incidents that this member remembers, whose leases they were, and what became of these clients. */
  readonly notes: Notes;
  readonly leaseCallers: LeaseCallers;
  readonly lostLeases: LostLeases;
  /** Leases that end soonest: exactly on the leader, elsewhere by their TTLs. */
  readingSoonest(countMax: number): Steps<readonly LeaseId[]>;
  /** Resolves in a step in which no entry is applied in part. */
  whole(): Promise<void>;
  readonly hub: Hub;
  /** Members of the cluster, in this member's applied state, ascending by id. */
  members(): readonly MemberEntry[];
  status(): MemberStatus;
  header(): MemberHeader;
  /** Digest of the whole state, after `whole`. Members at one index have the same digest (D1). */
  digest(): StateDigest;
  /** Transfers leadership; true when `target` leads. */
  moveLeader(target: MemberId, patience: Patience): Promise<boolean>;
  /** Defragments this member's disk. Resolves when done. */
  defragment(patience: Patience): Promise<void>;
  /** All that this member has applied, at one applied index. */
  snapshot(patience: Patience): Promise<MemberSnapshot>;
  /** What is left of a freeze of the leases, as this member knows; 0 without one. */
  readonly frozenLeftMs: number;
  /** What another member tells of itself (`look.ts`); undefined if it does not answer soon. */
  reportOf(member: MemberId): Promise<Uint8Array | undefined>;
  /** The newest lines of this member's log, the oldest first. */
  recentLines(): readonly RecentLine[];
  readonly options: MemberOptions;
  /** Clock of the host. */
  readonly clock: HostClock;
}
