/**
 * The commands of the state machine, as found in committed entries. They depend on no clock and no option: the proposer applies its flags
 * (minimum TTL, limits, quota) and writes the result into the command. `state/codec.ts` encodes commands.
 */
import type { MemberId } from '../store/entry.ts';
import type { MemberChange } from '../store/member-change.ts';
import type { Caller } from './auth/caller.ts';
import type { AuthChange } from './auth/change.ts';

/** A lease id: any int64 but 0; a bigint outside the lease table. */
export type LeaseId = bigint;
/** No lease; in a put, it detaches the key. */
export const NO_LEASE: LeaseId = 0n;

/**
 * The origin of a command, so that each member can answer its own callers at apply. `boot` counts that member's starts; `seq` grows within
 * a boot. The leader's own commands use seq 0: no caller waits for them.
 */
export interface Origin {
  readonly member: MemberId;
  readonly boot: number;
  readonly seq: number;
}

/** One life of a lease: grant and every clear set a new stamp (L8). */
export interface StampedLease {
  readonly id: LeaseId;
  readonly stamp: number;
}

export interface Grant {
  readonly type: 'grant';
  readonly id: LeaseId;
  /** 1 … 9e12 ms; the proposer clamps and checks it. */
  readonly ttlMs: number;
}
/** A lease that a txn makes if a put of its chosen branch names it. It ends with its last key. */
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
/** An empty `rangeEnd` selects that key alone; the single byte 0, all from `key` on; others, [key, rangeEnd). */
export interface DeleteRange {
  readonly type: 'deleteRange';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}
/** A read; enters the log only inside a txn. */
export interface Range {
  readonly type: 'range';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** 0: no limit. */
  readonly limit: number;
  /** 0: the newest. Below 0 also, except in a txn: see `Kv.refusesInTxn`. */
  readonly revision: number;
  readonly sortOrder: 'none' | 'ascend' | 'descend';
  readonly sortTarget: 'key' | 'version' | 'create' | 'mod' | 'value';
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** 0: no bound, here and below. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}
export type CompareTarget = 'version' | 'create' | 'mod' | 'value' | 'lease';
export interface Compare {
  readonly target: CompareTarget;
  readonly result: 'equal' | 'greater' | 'less' | 'notEqual';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** For version, create, mod: a number; for lease: a bigint; for value: bytes. */
  readonly operand: number | bigint | Uint8Array;
}
export type TxnOp = Put | DeleteRange | Range | Txn;
/** All compares, also those of nested txns, see the state before the command. At most `txnDepthMax` deep. */
export interface Txn {
  readonly type: 'txn';
  readonly compares: readonly Compare[];
  readonly success: readonly TxnOp[];
  readonly failure: readonly TxnOp[];
  /** Only in an outermost one, and never empty. */
  readonly leases?: readonly NewLease[];
  /** Its fields as in the log, if they are encoded already. */
  readonly encoded?: Uint8Array;
  /** What it may add to the state, if that is measured already. */
  readonly growth?: Growth;
}

/** Without a spread: V8 gives each object that begins with one and has further fields a shape of its own, which slows all that reads it. */
export function withLeases({ compares, success, failure }: Txn, leases: readonly NewLease[]): Txn {
  return { type: 'txn', compares, success, failure, leases };
}

/** Quota bytes of new versions, and bytes of existing values that are written again. */
export interface Growth {
  readonly newBytes: number;
  readonly keptBytes: number;
}
/** The primary's decision that these leases are over. Apply skips leases with another stamp (L8) and uses one revision per lease. */
export interface Expire {
  readonly type: 'expire';
  /** The term of the decision; must equal the entry's term (L13). */
  readonly term: number;
  readonly leases: readonly StampedLease[];
}
/** Records the remaining TTL of unrenewed leases. 1 <= remainingMs <= granted (L6). */
export interface Checkpoint {
  readonly type: 'checkpoint';
  readonly term: number;
  readonly leases: readonly (StampedLease & { readonly remainingMs: number })[];
}
/** Removes the recorded remaining TTL and sets a new stamp; the renewal may be acknowledged afterwards. */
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

/** Alarms of a member (etcd's AlarmType): its space is used up, or its data differ from the others'. */
export type AlarmKind = 'noSpace' | 'corrupt';
/** Raises a member's alarm, or disarms it. */
export interface Alarm {
  readonly type: 'alarm';
  readonly action: 'activate' | 'deactivate';
  readonly member: MemberId;
  readonly kind: AlarmKind;
}

/** Refuses reads and watches below `revision` from then on. Sweeps then remove what only they could see. */
export interface Compact {
  readonly type: 'compact';
  readonly revision: number;
}
/**
 * Removes obsolete versions after a compaction, up to the change `sub` of `revision` (excluded). It names a position and no amount, so that
 * a repeated command does nothing. The leader proposes sweeps until none is left (`node/sweep-proposals.ts`).
 */
export interface Sweep {
  readonly type: 'sweep';
  readonly revision: number;
  readonly sub: number;
}

/** Changes the member list. The leader makes a configuration entry of it (`node/changes.ts`); in a commands entry it does nothing. */
export interface ChangeMember extends MemberChange {
  readonly type: 'changeMember';
}

/**
 * From here on the state is in this data format: deletions carry their cause. The leader of a new cluster proposes it; elsewhere the first
 * command does the same that needs the format (decision 0037).
 */
export interface Raise {
  readonly type: 'raise';
  readonly format: number;
}

/** From here on no lease runs out, for so long; 0: they run out again. Sent by a user. */
export interface Freeze {
  readonly type: 'freeze';
  readonly forMs: number;
  /** Who wants it, and why: for the logs of all members. */
  readonly by: string;
  readonly why: string;
}
/** The leader's record of how much of a freeze is left, if `beforeMs` is still the last one; 0 ends it. */
export interface Frozen {
  readonly type: 'frozen';
  readonly beforeMs: number;
  readonly leftMs: number;
}

/** Moves the store to a higher revision and compacts all history. A member proposes it during a recovery (`server/revision-bump.ts`). */
export interface Bump {
  readonly type: 'bump';
  readonly revision: number;
  /** Takes effect only in a restored state that has not been bumped yet. */
  readonly onlyIfPending: boolean;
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
  | Raise
  | Freeze
  | Frozen
  | Bump;

/** A command with its origin and caller, as stored in an entry. Without users, there are no callers. */
export interface OriginatedCommand {
  readonly origin: Origin;
  readonly command: Command;
  readonly caller?: Caller | undefined;
}
