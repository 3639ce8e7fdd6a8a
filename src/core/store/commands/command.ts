/**
 * The commands of the state machine. Applying them depends on no clock or configuration: the proposer enforces its own
 * settings (minimum TTL, limits, quota) and puts the resulting values into the command. Invariants: L6 (checkpoints
 * never add lease time), L8 (outdated lease commands are ignored), L13 (expiry applies only in its term).
 */

import type { MemberChange } from '../../raft/confchange/member-change.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { AuthChange } from './auth-change.ts';
import type { Caller } from './caller.ts';

/** Any int64 except 0. */
export type LeaseId = bigint;
/** No lease; in a put, it detaches the key. */
export const NO_LEASE: LeaseId = 0n;

/**
 * Identifies a proposal, so that the proposing member can respond to its client at apply time. `seq` increases within a
 * boot. Leader-generated commands use seq 0, because no client waits for them.
 */
export interface Origin {
  readonly member: MemberId;
  readonly boot: number;
  readonly seq: number;
}

/**
 * A lease and its stamp, which is drawn from a replicated counter. `Grant` and `Clear` assign a new stamp, which
 * invalidates commands proposed for the old one (L8).
 */
export interface StampedLease {
  readonly id: LeaseId;
  readonly stamp: number;
}

export interface Grant {
  readonly type: 'grant';
  readonly id: LeaseId;
  /** The granted TTL, 1 … 9e12 ms; the proposer clamps and checks it. */
  readonly ttlMs: number;
}
/** A key-bound lease that a txn grants if a put in the executed branch refers to it. */
export type NewLease = Omit<Grant, 'type'>;
export interface Revoke {
  readonly type: 'revoke';
  readonly id: LeaseId;
}
export interface Put {
  readonly type: 'put';
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}
/** As in etcd, the range is [key, rangeEnd). An empty `rangeEnd` means only `key`, and one zero byte no end. */
export interface DeleteRange {
  readonly type: 'deleteRange';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}
/** A read. It appears in the log only as part of a txn. */
export interface Range {
  readonly type: 'range';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** 0 means no limit. */
  readonly limit: number;
  /** 0 means the current revision. So does a negative value, except in a txn (see `checkTxnRange`). */
  readonly revision: number;
  readonly sortOrder: 'none' | 'ascend' | 'descend';
  readonly sortTarget: 'key' | 'version' | 'create' | 'mod' | 'value';
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** For these four filters, 0 means no bound. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
  /** Selects only the queue of the lock whose name has this length. It is not encoded in the log. */
  readonly lockNameLength?: number;
  /** Selects only the keys of locks and elections. It is not encoded either. */
  readonly onlyLockKeys?: true;
}
export type CompareTarget = 'version' | 'create' | 'mod' | 'value' | 'lease';
export interface Compare {
  readonly target: CompareTarget;
  readonly result: 'equal' | 'greater' | 'less' | 'notEqual';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** A number for the version, create and mod targets, a bigint for lease, and bytes for value. */
  readonly operand: number | bigint | Uint8Array;
}
export type TxnOp = Put | DeleteRange | Range | Txn;
/** All compares, including nested ones, see the state before the command. Nesting is limited to `txnDepthMax`. */
export interface Txn {
  readonly type: 'txn';
  readonly compares: readonly Compare[];
  readonly success: readonly TxnOp[];
  readonly failure: readonly TxnOp[];
  /** Allowed only in the outermost txn, and never empty. */
  readonly leases?: readonly NewLease[];
  /** The log encoding of the fields, if precomputed. */
  readonly encoded?: Uint8Array;
  /** The quota cost, if precomputed. */
  readonly growth?: Growth;
}

/** Avoids spread syntax, which would give each object its own hidden class and slow down all code that reads txns. */
export function withLeases({ compares, success, failure }: Txn, leases: readonly NewLease[]): Txn {
  return { type: 'txn', compares, success, failure, leases };
}

/** What a txn adds to the quota: its new key versions, and the existing values that its `ignore_value` puts copy. */
export interface Growth {
  readonly newBytes: number;
  readonly rewrittenBytes: number;
}
/**
 * Expires leases, as decided by the Raft leader. Leases whose stamp has changed are skipped (L8). Each lease's keys are
 * deleted in their own revision.
 */
export interface Expire {
  readonly type: 'expire';
  /** The term in which the leader found the leases expired. An entry of any other term rejects the command (L13). */
  readonly term: number;
  readonly leases: readonly StampedLease[];
}
/**
 * Records the remaining TTL of unrenewed leases. `remainingMs` is a duration between 1 and the granted TTL (L6). `term`
 * is as in `Expire`.
 */
export interface Checkpoint {
  readonly type: 'checkpoint';
  readonly term: number;
  readonly leases: readonly (StampedLease & { readonly remainingMs: number })[];
}
/**
 * Clears the checkpoints of renewed leases and gives them new stamps. The renewals may be acknowledged only afterwards,
 * because until then a new leader would resume from the shorter, checkpointed TTL. `term` is as in `Expire`.
 */
export interface Clear {
  readonly type: 'clear';
  readonly term: number;
  readonly leases: readonly StampedLease[];
}
/** Publishes a member's name and client URLs, as etcd's member attributes. */
export interface Publish {
  readonly type: 'publish';
  readonly member: MemberId;
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** etcd's AlarmType: a member is out of space, or its data differs from the other members'. */
export type AlarmKind = 'noSpace' | 'corrupt';
export interface Alarm {
  readonly type: 'alarm';
  readonly action: 'activate' | 'deactivate';
  readonly member: MemberId;
  readonly kind: AlarmKind;
}

/** Makes revisions below `revision` unavailable to reads and watches. Sweeps then remove the obsolete versions. */
export interface Compact {
  readonly type: 'compact';
  readonly revision: number;
}
/**
 * Removes obsolete versions after a compaction, up to but excluding the change (`revision`, `sub`). Naming a position
 * rather than a count makes it idempotent. The leader proposes sweeps until the compaction is complete.
 */
export interface Sweep {
  readonly type: 'sweep';
  readonly revision: number;
  /** etcd's sub-revision: the number of a change within its revision, from 0. */
  readonly sub: number;
}

/** Changes the membership. The leader converts it to a Raft configuration entry. In other entries it has no effect. */
export interface ChangeMember extends MemberChange {
  readonly type: 'changeMember';
}

/**
 * Raises the state's data format, after which deletions record their cause. The leader of a new cluster proposes it. In
 * an upgraded cluster, the first command that needs the format raises it instead (docs/decisions/0037).
 */
export interface RaiseFormat {
  readonly type: 'raise';
  /** A number from `dataFormats`. */
  readonly format: number;
}

/** An operator's request to suspend lease expiry. Every member logs the requester and the reason. */
export interface Freeze {
  readonly type: 'freeze';
  /** The duration of the freeze. It replaces that of a freeze in progress, and 0 resumes expiry. */
  readonly forMs: number;
  /** Who requested the freeze. */
  readonly by: string;
  /** The reason that the requester gave. */
  readonly why: string;
}
/** Records the remaining time of a `Freeze`. The leader proposes it periodically, because the state has no clock. */
export interface FreezeCheckpoint {
  readonly type: 'frozen';
  /** The stored duration when this was proposed. The command is ignored if that value has changed since. */
  readonly beforeMs: number;
  /** The new remaining duration. 0 ends the freeze. */
  readonly leftMs: number;
}

/** Like `Skip`, but compacts all history. Nothing proposes it; it occurs in stored logs of data formats 6 and 7. */
export interface Bump {
  readonly type: 'bump';
  readonly revision: number;
  /** If true, the command takes effect only in a restored state that has not been bumped yet. */
  readonly onlyIfPending: boolean;
}

/**
 * Moves the store ahead to a revision that the leader computes from the time of day. After a loss of history, clients
 * may hold lost revisions as fencing tokens, and these are thus not issued again. It is normally the first command of
 * a leader's term (docs/internals/recovery.md).
 */
export interface Skip {
  readonly type: 'skip';
  /** The revision stays as it is unless this one is higher. */
  readonly revision: number;
}

// After a loss of history, as in a restore from a backup, a client may hold a lock of which the cluster knows nothing.
// So new locks *wait* until the TTL of any such lock must have ended. The next four commands manage that wait.

/** Tells the next leader of a loss of history. It is never proposed, but written into the log of the new cluster. */
export interface Recover {
  readonly type: 'recover';
}

/** Begins the wait after a recovery (`core/state/recovery-wait.ts`). It follows a `Skip`, in the same entry. */
export interface BeginWait {
  readonly type: 'beginWait';
  /** How long locks wait, and how long other puts with a lease do. */
  readonly locksMs: number;
  readonly leasedKeysMs: number;
  /** Whether the operator chose the times. Otherwise the TTLs in the state can lengthen them. */
  readonly isExact: boolean;
  /** The Unix time. */
  readonly timeMs: number;
}
/** Records the time that is left of the wait. The leader proposes it periodically, and any member for an operator. */
export interface ShortenWait {
  readonly type: 'shortenWait';
  /** 0 ends the wait. */
  readonly leftMs: number;
}
/** Records that a lock has had this TTL, so that a later recovery waits as long. */
export interface RecordLockTtl {
  readonly type: 'recordLockTtl';
  readonly ttlMs: number;
}
/**
 * Gives a restored cluster its key for auth tokens. Unlike the action `enable`, it has no effect while authentication
 * is disabled, so it cannot undo an `auth disable` that commits first.
 */
export interface AddTokenKey {
  readonly type: 'addTokenKey';
  readonly key: Uint8Array;
}

export type Command =
  | Grant
  | Revoke
  | Put
  | DeleteRange
  | Txn
  | Expire
  | Checkpoint
  | Clear
  | Publish
  | Alarm
  | Compact
  | Sweep
  | ChangeMember
  | AuthChange
  | RaiseFormat
  | Freeze
  | FreezeCheckpoint
  | Bump
  | Skip
  | Recover
  | BeginWait
  | ShortenWait
  | RecordLockTtl
  | AddTokenKey;

/** A command as stored in an entry. `Authorizer.proposalCaller` decides whether it has a `caller`. */
export interface OriginatedCommand {
  readonly origin: Origin;
  readonly command: Command;
  readonly caller?: Caller | undefined;
}
