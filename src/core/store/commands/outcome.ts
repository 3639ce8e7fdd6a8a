/**
 * The outcomes of commands. Every member computes the same outcome at apply time. The API layer maps each rejection
 * reason to etcd's status code and message.
 */
import type { Sequence } from '../../../base/collections/paged-list.ts';
import type { ChangeRejection } from '../../raft/confchange/member-change.ts';
import type { KeyVersion } from '../mvcc/memory/key-version.ts';
import type { Denial } from './caller.ts';
import type { Command, LeaseId, Origin } from './command.ts';

/** Why a command was rejected. A rejected command has no effect. */
export type RejectionReason =
  | 'leaseNotFound'
  | 'leaseExists'
  | 'leaseTtlTooLarge'
  | 'keyNotFound'
  | 'compacted'
  | 'futureRevision'
  /** A NOSPACE alarm is raised, and the command grows the state. */
  | 'noSpace'
  /** A CORRUPT alarm is raised. */
  | 'corrupt'
  | 'tooManyAlarms'
  /** During the wait after a recovery, the command puts a lock's key, or another key with a lease. */
  | 'locksWait'
  | 'leasedKeysWait'
  /** The keys and values in the response would exceed the size limit. */
  | 'responseTooLarge'
  /** The term of an `expire`, `checkpoint` or `clear` differs from its entry's. */
  | 'wrongTerm'
  /** Errors from changes to users and roles. */
  | 'rootUserMissing'
  | 'rootRoleMissing'
  | 'userExists'
  | 'userNotFound'
  | 'roleEmpty'
  | 'roleExists'
  | 'roleNotFound'
  | 'roleNotGranted'
  | 'permissionNotGranted'
  /** A permission's range is invalid, or the change would remove the root user or its role while auth is enabled. */
  | 'badAuthChange'
  /** Any limit on users, roles, permissions or name length is exceeded (`authLimits`). */
  | 'tooManyUsers'
  /** Authorization errors. */
  | Denial
  /** Membership change errors. The leader detects these before proposing. */
  | ChangeRejection;

/** A key at one revision. `value` may be shared and must not be modified. */
export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
}

/** References to the stored versions of a large result. They are encoded as the response is sent. */
export interface VersionRefs {
  readonly versions: Sequence<KeyVersion>;
  readonly withValues: boolean;
}

/**
 * In all result types, large lists of keys and values are copied on each access rather than stored. Most members have
 * no client to respond to, and the responses of a single entry could exceed the available memory.
 */
export interface RangeResult {
  readonly type: 'range';
  readonly kvs: readonly KeyValue[];
  /** In every result type, this is set only above about 4 KiB. The key-values are then copied from it on access. */
  readonly found?: VersionRefs;
  readonly more: boolean;
  /** Number of keys in the range, regardless of the limit. */
  readonly count: number;
}
export interface PutResult {
  readonly type: 'put';
  readonly prevKv: KeyValue | undefined;
  readonly found?: VersionRefs;
}
export interface DeleteRangeResult {
  readonly type: 'deleteRange';
  readonly deleted: number;
  /** Empty unless requested. */
  readonly prevKvs: readonly KeyValue[];
  readonly found?: VersionRefs;
}
export interface TxnResult {
  readonly type: 'txn';
  readonly succeeded: boolean;
  readonly responses: readonly TxnOpResult[];
}
export type TxnOpResult = RangeResult | PutResult | DeleteRangeResult | TxnResult;
export interface GrantResult {
  readonly type: 'grant';
  readonly id: LeaseId;
  readonly ttlMs: number;
}
/**
 * The result of a command that returns no data. `touched` counts the leases, members or alarms that it changed, or the
 * compacted versions that a `sweep` command removed.
 */
export interface DoneResult {
  readonly type: 'done';
  readonly touched: number;
}

export type Result = RangeResult | PutResult | DeleteRangeResult | TxnResult | GrantResult | DoneResult;

/** `revision` is the store revision after the command, for the response header. */
export type Outcome =
  | { readonly ok: true; readonly revision: number; readonly result: Result }
  | { readonly ok: false; readonly revision: number; readonly reason: RejectionReason };

export interface AppliedCommand {
  readonly origin: Origin;
  readonly command: Command;
  readonly outcome: Outcome;
}

/** Whether the result is a put without a previous value, or a txn with only one such put. Most writes are. */
export function isPlainPut(result: Result): boolean {
  const put = result.type === 'txn' && result.responses.length === 1 ? result.responses[0] : result;
  return put?.type === 'put' && put.found === undefined && put.prevKv === undefined;
}
