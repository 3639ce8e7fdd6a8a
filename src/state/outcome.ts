/**
 * The outcomes of commands, decided at apply by every member alike. A refusal is a deterministic value; `wire/errors.ts` turns it into
 * etcd's code and text.
 */
import type { Sequence } from '../base/pages.ts';
import type { ChangeRefusal } from '../store/member-change.ts';
import type { Denial } from './auth/caller.ts';
import type { Command, LeaseId, Origin } from './command.ts';
import type { KeyVersion } from './key-version.ts';

/** A deterministic refusal. The command had no effect. */
export type Refusal =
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
  /** The answer would have too many bytes of keys and values. */
  | 'answerTooLarge'
  /** The term of an `expire`, `checkpoint` or `clear` differs from its entry's. */
  | 'wrongTerm'
  /** Of a change of users or roles. */
  | 'rootUserMissing'
  | 'rootRoleMissing'
  | 'userExists'
  | 'userNotFound'
  | 'roleEmpty'
  | 'roleExists'
  | 'roleNotFound'
  | 'roleNotGranted'
  | 'permissionNotGranted'
  | 'badAuthChange'
  | 'tooManyUsers'
  /** The caller may not do this. */
  | Denial
  /** Of a change of members; decided by the leader, not at apply. */
  | ChangeRefusal;

/** A key at one revision. `value` is shared, never changed. */
export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
}

/** The versions behind a large result: they are encoded while the answer is sent. */
export interface Found {
  readonly versions: Sequence<KeyVersion>;
  readonly withValues: boolean;
}

/**
 * Here and below, large results copy their keys and values at each access: every member applies a command but most have no caller to
 * answer, and the answers of one entry's commands together may exceed memory.
 */
export interface RangeResult {
  readonly type: 'range';
  readonly kvs: readonly KeyValue[];
  /** The versions behind `kvs`, if the result is large; likewise below. */
  readonly found?: Found;
  readonly more: boolean;
  /** Number of keys in the range, regardless of the limit. */
  readonly count: number;
}
export interface PutResult {
  readonly type: 'put';
  readonly prevKv: KeyValue | undefined;
  readonly found?: Found;
}
export interface DeleteRangeResult {
  readonly type: 'deleteRange';
  readonly deleted: number;
  /** Empty unless requested. */
  readonly prevKvs: readonly KeyValue[];
  readonly found?: Found;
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
 * For revoke, expire, checkpoint, clear, publish and alarm, `touched` counts the leases, members or alarms changed; for a sweep, the
 * versions removed.
 */
export interface DoneResult {
  readonly type: 'done';
  readonly touched: number;
}

export type Result = RangeResult | PutResult | DeleteRangeResult | TxnResult | GrantResult | DoneResult;

/** `revision` is the store's after the command, for the answer's header. */
export type Outcome =
  | { readonly ok: true; readonly revision: number; readonly result: Result }
  | { readonly ok: false; readonly revision: number; readonly refusal: Refusal };

/** The outcome of one command of an entry. */
export interface AppliedCommand {
  readonly origin: Origin;
  readonly command: Command;
  readonly outcome: Outcome;
}

/** Whether a put has no key or value to tell, or a txn has done only one such put. Most writes are so. */
export function isPlainPut(result: Result): boolean {
  const put = result.type === 'txn' && result.responses.length === 1 ? result.responses[0] : result;
  return put?.type === 'put' && put.found === undefined && put.prevKv === undefined;
}
