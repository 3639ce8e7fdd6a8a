/**
 * Who renewed and who revoked leases through this member, for people who ask why one ended. Each member remembers its own callers: a leader
 * that dies takes only its own with it. Bounded, and nothing of it is replicated.
 */
import { RecentIds } from '../base/recent-ids.ts';
import type { LeaseId } from '../state/command.ts';
import { halvesOf } from '../wire/proto-fields.ts';
import type { CallContext, Line } from '../wire/transport.ts';

/** A power of two. Two leases may share a place, so that with many some are forgotten. */
const renewalsMax = 65_536;
const revokersMax = 10_000;

/** Who calls, without the call. */
export interface LeaseCaller {
  /** `host:port`. */
  readonly address: string;
  /** Empty unless users count. */
  readonly user: string;
  readonly line: Line | undefined;
  /** It has only made the lease. */
  readonly grants: boolean;
}

export interface LastRenewal {
  readonly atMs: number;
  readonly caller: LeaseCaller;
}

export function leaseCallerOf({ peer, caller, connection }: CallContext, grants = false): LeaseCaller {
  return { address: peer, user: caller?.user ?? '', line: connection?.line, grants };
}

export class LeaseCallers {
  #his = new Int32Array(0);
  #los = new Int32Array(0);
  #atMs = new Float64Array(0);
  #callers: (LeaseCaller | undefined)[] = [];
  readonly #revoked = new RecentIds(revokersMax);
  readonly #revokers: LeaseCaller[] = [];

  /** A client asks to renew a lease, whose id comes as int32 halves. */
  renews(hi: number, lo: number, caller: LeaseCaller, atMs: number): void {
    if (this.#callers.length === 0) this.#begin();
    const at = placeOf(hi, lo);
    this.#his[at] = hi;
    this.#los[at] = lo;
    this.#atMs[at] = atMs;
    this.#callers[at] = caller;
  }

  granted(id: LeaseId, caller: LeaseCaller, atMs: number): void {
    const { hi, lo } = halvesOf(id);
    this.renews(hi, lo, caller, atMs);
  }

  /** Or its grant. */
  lastRenewalOf(id: LeaseId): LastRenewal | undefined {
    const { hi, lo } = halvesOf(id);
    const at = placeOf(hi, lo);
    const caller = this.#callers[at];
    if (caller === undefined || this.#his[at] !== hi || this.#los[at] !== lo) return undefined;
    return { atMs: this.#atMs[at] as number, caller };
  }

  revoked(id: LeaseId, caller: LeaseCaller): void {
    this.#revokers[this.#revoked.add(id)] = caller;
  }

  revokerOf(id: LeaseId): LeaseCaller | undefined {
    return this.#revokers[this.#revoked.placeOf(id)];
  }

  /** Takes the memory with the first renewal. */
  #begin(): void {
    this.#his = new Int32Array(renewalsMax);
    this.#los = new Int32Array(renewalsMax);
    this.#atMs = new Float64Array(renewalsMax);
    this.#callers = new Array<LeaseCaller | undefined>(renewalsMax).fill(undefined);
  }
}

/** Servers count ids up, clients draw them at random. */
function placeOf(hi: number, lo: number): number {
  return (lo ^ (lo >>> 16) ^ Math.imul(hi, 0x9e37_79b1)) & (renewalsMax - 1);
}
