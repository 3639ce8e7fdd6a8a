/**
 * A fault plan describes one run: the cluster, background noise, faults and client operations, with explicit parameters
 * and times. It is stored as JSON, so it survives unrelated code changes, and its keys must not be renamed. Delays,
 * tie-breaks, disk latencies and election jitter come from labelled random streams derived from `seed`, so removing one
 * fault or operation does not shift the rest.
 */
import { appendBytesMax } from '../../../src/base/limits.ts';
import type { FaultKind } from '../faults/kinds.ts';

export interface FaultPlan {
  readonly format: 1;
  /** Root of all noise streams. */
  readonly seed: bigint;
  readonly profile: string;
  /** 1, 3 or 5, or more if there are spare machines. */
  readonly members: number;
  /** The initial number of members. By default there are no spare machines. */
  readonly voters?: number;
  readonly clients: number;
  /** Sessions of stock clients that must keep their leases (V13); absent: none. */
  readonly sessions?: number;
  /** Length of the safety phase; the liveness phase follows. */
  readonly faultsMs: number;
  readonly noise: Noise;
  /** Ascending by `atMs`. */
  readonly faults: readonly Fault[];
  /** Ascending by `atMs`. Those after `faultsMs` are the load of the liveness phase. */
  readonly ops: readonly Op[];
  /**
   * The 0-based members that are healed for the liveness phase, at least a quorum. The others stay down or partitioned.
   */
  readonly core: readonly number[];
}

/** Background conditions that apply throughout the run. */
export interface Noise {
  /** The probabilities that a message is lost, and that it is duplicated. */
  readonly loss: number;
  readonly duplicate: number;
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  /**
   * For each member, a constant delay that is added to its links to other members, and one that is added to its WAL
   * writes.
   */
  readonly memberDelays?: readonly { readonly linkMs: number; readonly diskMs: number }[];
  /** Links keep the order of messages, as one TCP connection does. */
  readonly inOrder: boolean;
  readonly diskMsMin: number;
  readonly diskMsMax: number;
  /** How often a sync takes up to `diskSlowMsMax` instead. */
  readonly diskSlowChance: number;
  readonly diskSlowMsMax: number;
  /** Clock rates lie within 1 ± this value. The guarantees assume at most 1/500. */
  readonly clockRateOff: number;
  /** How rates change: 0 never, 1 in waves, 2 in steps. */
  readonly clockDrift: 0 | 1 | 2;
  /** The number of entries retained after a backend write. A small value makes slow members need snapshots. */
  readonly logTailEntriesMax: number;
  /** Size of a log segment. */
  readonly segmentBytes: number;
  /** The payload limit of one append. A small value lets logs diverge by more than one append. */
  readonly appendBytesMax: number;
}

/** The member that a fault applies to. Roles are resolved at injection time. */
export type Target =
  | { readonly member: number }
  | { readonly role: 'leader' }
  | { readonly role: 'follower'; readonly nth: number }
  | 'all';

export interface Fault {
  readonly atMs: number;
  readonly kind: FaultKind;
  readonly target: Target;
  /** How long the fault lasts, or how long the member stays down. */
  readonly forMs: number;
  /** `faultKinds` documents the parameters of each kind. */
  readonly params: Readonly<Record<string, number>>;
}

/** One request of a client, sent at `atMs` to `member` (0-based). */
export interface Op {
  readonly atMs: number;
  /** 0-based. */
  readonly client: number;
  readonly member: number;
  readonly op: ClientOp;
}

/**
 * Operations refer to leases by slot number, and to keys by number. A grant without `serverId` reuses the slot's fixed
 * ID. A grant with it stores the server-chosen ID in the slot.
 */
export type ClientOp =
  | {
      readonly type: 'grant';
      readonly lease: number;
      readonly ttlMs: number;
      readonly serverId: boolean;
      readonly renewal: Renewal;
    }
  | { readonly type: 'keepAlive'; readonly lease: number }
  | { readonly type: 'timeToLive'; readonly lease: number }
  | { readonly type: 'revoke'; readonly lease: number }
  | (KeyPut & { readonly type: 'put' })
  | { readonly type: 'delete'; readonly key: number; readonly keyTo: number; readonly prevKv: boolean }
  | (KeyRange & { readonly type: 'range'; readonly serializable: boolean })
  | TxnSpec
  | { readonly type: 'leasedTxn'; readonly txn: TxnSpec; readonly leases: readonly TxnLease[] }
  /** Compacts `back` revisions before the latest known one. A negative value is in the future. */
  | { readonly type: 'compact'; readonly back: number }
  | {
      readonly type: 'watch';
      readonly key: number;
      readonly keyTo: number;
      /**
       * The start revision, counted back from the latest known one. 0 starts now, and a negative value is in the
       * future.
       */
      readonly back: number;
      readonly prevKv: boolean;
      readonly noPut: boolean;
      readonly noDelete: boolean;
      /** The delay between a notification and the client's read. */
      readonly slowMs: number;
      /** The interval at which the client switches members. With 0, it switches only when its connection breaks. */
      readonly moveMs: number;
      readonly forMs: number;
    }
  | {
      /** A lock client, which grants a lease, joins a queue, waits, and holds the lock. */
      readonly type: 'lock';
      /** A unique number that seeds this client's random stream. */
      readonly session: number;
      readonly queue: number;
      readonly ttlMs: number;
      /** After this many renewals, the client stops renewing but carries on. */
      readonly renewals: number;
      /** How long it waits on one member before it tries the next. */
      readonly waitMs: number;
      readonly holdMs: number;
      /** The number of writes as the holder. They rotate between the resource, the cluster and its own key. */
      readonly writes: number;
      readonly leaves: 'leaves' | 'early' | 'revokes' | 'forgets';
    };

/** A lease that a txn creates, with the ID that is in its slot. */
export interface TxnLease {
  readonly lease: number;
  readonly ttlMs: number;
  readonly renewal: Renewal;
}

/** How the holder of a lease keeps it alive. */
export interface Renewal {
  /** 0: never. */
  readonly everyMs: number;
  /** The total number of renewals. */
  readonly times: number;
  /** The holder pauses for `pauseMs` each time it has sent this many renewals. 0 means never. */
  readonly pauseAfter: number;
  readonly pauseMs: number;
  /** Sends each renewal twice, the second time to another member. */
  readonly twice: boolean;
}

/** `lease` is -1 for a put without a lease. */
export interface KeyPut {
  readonly key: number;
  readonly lease: number;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

/**
 * The keys in [`key`, `keyTo`), or only `key` if `keyTo` is -1. They are read `back` revisions before the latest known
 * one.
 */
export interface KeyRange {
  readonly key: number;
  readonly keyTo: number;
  readonly back: number;
  readonly limit: number;
}

/** Compares with the last value that clients saw for the key, plus the offset `off`. */
export interface KeyCompare {
  readonly target: 'version' | 'create' | 'mod' | 'value' | 'lease';
  readonly result: 'equal' | 'greater' | 'less' | 'notEqual';
  readonly key: number;
  /** As in `KeyRange`. The comparison must hold for every key. Old fault plans omit it, which means -1. */
  readonly keyTo?: number;
  readonly off: number;
}

export interface TxnSpec {
  readonly type: 'txn';
  readonly compares: readonly KeyCompare[];
  readonly success: readonly TxnPart[];
  readonly failure: readonly TxnPart[];
}

export type TxnPart =
  | TxnSpec
  | (KeyPut & { readonly type: 'put' })
  | { readonly type: 'delete'; readonly key: number; readonly keyTo: number; readonly prevKv: boolean }
  | (KeyRange & { readonly type: 'range' });

/** Encodes JSON with one fault or operation per line, and `seed` as a string. */
export function encodeFaultPlan(plan: FaultPlan): string {
  const { faults, ops, ...rest } = plan;
  const lines = (items: readonly unknown[]): string =>
    items.length === 0 ? '[]' : `[\n${items.map((item) => `  ${JSON.stringify(item)}`).join(',\n')}\n]`;
  const header = JSON.stringify({ ...rest, seed: plan.seed.toString() }, undefined, 1).slice(0, -2);
  return `${header},\n "faults": ${lines(faults)},\n "ops": ${lines(ops)}\n}\n`;
}

/** Reverses `encodeFaultPlan`. Throws if the format is unknown. */
export function decodeFaultPlan(text: string): FaultPlan {
  const parsed = JSON.parse(text) as Omit<FaultPlan, 'seed'> & { readonly seed: string };
  if (parsed.format !== 1) throw new Error(`fault plan format ${String(parsed.format)} is not known`);
  // Old fault plans lack `appendBytesMax`, and ran with the production value.
  const noise = { ...parsed.noise, appendBytesMax: parsed.noise.appendBytesMax ?? appendBytesMax };
  return { ...parsed, noise, seed: BigInt(parsed.seed) };
}
