/**
 * Records which clients renewed or revoked leases through this member, for Lease/Explain. The records are bounded and
 * not replicated. Each member records only its own clients, so a leader failure loses only the records of the leader's
 * clients.
 */

import { splitInt64 } from '../../../base/binary/protobuf.ts';
import { RecentIds } from '../../../base/collections/recent-ids.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import type { ConnectionLiveness } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';

/** Size of the hash table, a power of two. A collision overwrites the older record. */
const renewalsMax = 65_536;
const revokersMax = 10_000;

/** Identifies a client without retaining its RPC. */
export interface LeaseCaller {
  /** `host:port`. */
  readonly address: string;
  /** Empty unless authentication is enabled. */
  readonly user: string;
  readonly liveness: ConnectionLiveness | undefined;
  /** Whether the request was the grant rather than a renewal. */
  readonly isGrant: boolean;
  /** Set when its stream ends for lack of a permission. */
  isRefused: boolean;
}

export interface LastRenewal {
  readonly atMs: number;
  readonly caller: LeaseCaller;
  /** The grant or the first renewal through this member. */
  readonly firstMs: number;
}

export function toLeaseCaller(ctx: CallContext, request: 'grant' | 'renewal' | 'revoke'): LeaseCaller {
  const isGrant = request === 'grant';
  return {
    address: ctx.peer,
    user: ctx.caller?.user ?? '',
    liveness: ctx.connection?.liveness,
    isGrant,
    isRefused: false,
  };
}

export class LeaseCallers {
  #idHighs = new Int32Array(0);
  #idLows = new Int32Array(0);
  #atMs = new Float64Array(0);
  #firstMs = new Float64Array(0);
  #callers: (LeaseCaller | undefined)[] = [];
  readonly #revoked = new RecentIds(revokersMax);
  readonly #revokers: LeaseCaller[] = [];

  /** Records a renewal request. `hi` and `lo` are the high and low 32 bits of the lease id. */
  recordRenewal(hi: number, lo: number, caller: LeaseCaller, atMs: number): void {
    if (this.#callers.length === 0) this.#allocate();
    const slot = hashSlot(hi, lo);
    if (caller.isGrant || this.#idHighs[slot] !== hi || this.#idLows[slot] !== lo) this.#firstMs[slot] = atMs;
    this.#idHighs[slot] = hi;
    this.#idLows[slot] = lo;
    this.#atMs[slot] = atMs;
    this.#callers[slot] = caller;
  }

  recordGrant(id: LeaseId, caller: LeaseCaller, atMs: number): void {
    const { hi, lo } = splitInt64(id);
    this.recordRenewal(hi, lo, caller, atMs);
  }

  /** Returns the last renewal of a lease, or its grant if it was never renewed. */
  getLastRenewal(id: LeaseId): LastRenewal | undefined {
    const { hi, lo } = splitInt64(id);
    const slot = hashSlot(hi, lo);
    const caller = this.#callers[slot];
    if (caller === undefined || this.#idHighs[slot] !== hi || this.#idLows[slot] !== lo) return undefined;
    return { atMs: this.#atMs[slot] as number, caller, firstMs: this.#firstMs[slot] as number };
  }

  recordRevoke(id: LeaseId, caller: LeaseCaller): void {
    this.#revokers[this.#revoked.add(id)] = caller;
  }

  getRevoker(id: LeaseId): LeaseCaller | undefined {
    return this.#revokers[this.#revoked.indexOf(id)];
  }

  #allocate(): void {
    this.#idHighs = new Int32Array(renewalsMax);
    this.#idLows = new Int32Array(renewalsMax);
    this.#atMs = new Float64Array(renewalsMax);
    this.#firstMs = new Float64Array(renewalsMax);
    this.#callers = new Array<LeaseCaller | undefined>(renewalsMax).fill(undefined);
  }
}

/** Spreads both sequential ids, which servers assign, and random ones, which clients choose. */
function hashSlot(hi: number, lo: number): number {
  return (lo ^ (lo >>> 16) ^ Math.imul(hi, 0x9e37_79b1)) & (renewalsMax - 1);
}
