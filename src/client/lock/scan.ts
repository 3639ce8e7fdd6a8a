/** Implements `client.scanLocks` by connecting `client/listing/read.ts` to the client's calls. */

import { hasCode } from '../errors.ts';
import { listAll, listPages } from '../kv/pages.ts';
import type { LeaseContext } from '../lease/lease.ts';
import { addRemaining, type LockInfo, readQueues } from '../listing/read.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type KeyLike, toBytes } from '../values.ts';

/** Options of `client.scanLocks`. The timeout applies to each request. */
export interface ScanLocksOptions extends CallSettings {
  /** Only names with this prefix. The user must be permitted to read all keys that have it. */
  readonly prefix?: KeyLike | undefined;
  /** Keys per request; 1,000 by default. */
  readonly pageSize?: number | undefined;
}

export async function* scanLocks(
  { core, calls }: LeaseContext,
  { prefix = '', pageSize, signal, timeout }: ScanLocksOptions,
): AsyncGenerator<LockInfo, void, undefined> {
  const settings = { signal, timeout };
  const pages = readQueues({
    pages: listPages<Uint8Array>(core, { prefix }, { ...settings, pageSize, keysOnly: true }),
    prefixLength: toBytes(prefix).length,
    read: async (from, to, revision) =>
      (await listAll<Uint8Array>(core, { from, to }, { ...settings, revision })).items,
  });
  const readRemainingMs = async (lease: bigint): Promise<number | undefined> => {
    try {
      return Math.max(0, Number((await calls.timeToLive(lease, settings)).ttl) * 1_000);
    } catch (error) {
      if (hasCode(error, 'permission_denied')) return undefined;
      throw error;
    }
  };
  for await (const queues of pages) yield* await addRemaining(queues, readRemainingMs);
}
