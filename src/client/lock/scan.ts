/** Implements `client.scanLocks` by connecting `client/listing/read.ts` to the client's calls. */

import { hasCode, LeaseError } from '../errors.ts';
import { listAll, listPages } from '../kv/pages.ts';
import type { LeaseParts } from '../lease/lease.ts';
import { addHeld, type HoldTimesReader } from '../listing/held.ts';
import { addRemaining, type LockInfo, readQueues } from '../listing/read.ts';
import type { CallSettings } from '../transport/calls.ts';
import { concatBytes, type KeyLike, toBytes } from '../values.ts';

/** Options of `client.scanLocks`. The timeout applies to each request. */
export interface ScanLocksOptions extends CallSettings {
  /** Only names with this prefix. The user must be permitted to read all keys that have it. */
  readonly prefix?: KeyLike | undefined;
  /** Keys per request; 1,000 by default. */
  readonly pageSize?: number | undefined;
}

interface ScanPlan {
  /** Reads a member's own copy, which needs no quorum, but may be outdated and has no TTLs. */
  readonly isLocal?: boolean;
  readonly withoutHeld?: boolean;
}

export async function* scanLocks(
  { context, calls }: LeaseParts,
  { prefix = '', pageSize, signal, timeout }: ScanLocksOptions,
  { isLocal = false, withoutHeld = false }: ScanPlan = {},
): AsyncGenerator<LockInfo, void, undefined> {
  const settings = { signal, timeout };
  const reading = { ...settings, serializable: isLocal };
  const pages = readQueues({
    pages: listPages<Uint8Array>(context, { prefix }, { ...reading, pageSize, keysOnly: true }),
    prefixLength: toBytes(prefix).length,
    read: async (from, to, revision) =>
      (await listAll<Uint8Array>(context, { from, to }, { ...reading, revision })).items,
  });
  const readRemainingMs = async (lease: bigint): Promise<number | undefined> => {
    try {
      return isLocal ? undefined : Math.max(0, Number((await calls.timeToLive(lease, settings)).ttl) * 1_000);
    } catch (error) {
      if (hasCode(error, 'permission_denied')) return undefined;
      throw error;
    }
  };
  const readHoldTimes: HoldTimesReader = async (participants) => {
    const holders = participants.map(({ key, token }) => ({ key: concatBytes(context.namespace, key), token }));
    const plan = { kind: 'read', withoutLeader: isLocal } as const;
    try {
      return (
        (await context.calls.callIfServed('holdTimes', { holders, serializable: isLocal }, plan, settings))?.times ?? []
      );
    } catch (error) {
      // A search in a long history may time out, and the list is still of use.
      if (error instanceof LeaseError && error.retryable) return [];
      throw error;
    }
  };
  for await (const queues of pages) {
    const locks = await addRemaining(queues, readRemainingMs);
    yield* withoutHeld ? locks : await addHeld(locks, readHoldTimes);
  }
}
