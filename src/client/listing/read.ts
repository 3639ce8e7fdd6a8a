/**
 * Lists locks with etcd's ordinary reads, so that it works with any server and within the user's permissions. It reads
 * the names of all keys under a prefix, and the values only of those that belong to locks.
 */

import { parseLockKey, parseSuffix } from '../../proto/lock-key.ts';
import type { HeldTime } from './held.ts';
import { type LockParticipant, type LockQueue, QueueBuilder, type StoredKey } from './queues.ts';
import { decodeUtf8 } from './text.ts';

/** A participant that holds its lock. */
export interface LockHolder extends LockParticipant, HeldTime {
  /** Its lease's remaining TTL in milliseconds, rounded down to seconds. Undefined if the user may not read it. */
  readonly remaining: number | undefined;
}

/** A lock, semaphore or election, as `client.scanLocks` lists it. */
export interface LockInfo extends LockQueue {
  readonly holders: readonly LockHolder[];
}

/** Implemented over gRPC by the client, and over the JSON API by the console. */
export interface LockSource {
  /** The keys under the prefix without their values, in key order and at one revision. */
  readonly pages: AsyncIterable<{ readonly items: readonly StoredKey[]; readonly revision: bigint }>;
  readonly prefixLength: number;
  /** Reads keys with their values. `to` is exclusive. */
  read(from: Uint8Array, to: Uint8Array, revision: bigint): Promise<readonly StoredKey[]>;
}

const concurrentRequestsMax = 16;
/** A generated lease ID has at least this many hexadecimal digits, with rare exceptions. */
const generatedIdDigitsMin = 10;

/** Yields the queues that each page completes, which may be none. */
export async function* readQueues(source: LockSource): AsyncGenerator<readonly LockQueue[], void, undefined> {
  const builder = new QueueBuilder(source.prefixLength);
  for await (const { items, revision } of source.pages) {
    const runs = await mapConcurrently(splitRuns(items), async ({ mayBeLocks, keys }) => {
      if (!mayBeLocks) return keys;
      const [first, last] = [keys[0], keys.at(-1)] as [StoredKey, StoredKey];
      return await source.read(first.key, Uint8Array.from([...last.key, 0]), revision);
    });
    yield runs.flat().flatMap((key) => builder.add(key));
  }
  yield builder.finish();
}

interface Run {
  readonly mayBeLocks: boolean;
  readonly keys: StoredKey[];
}

/** Groups adjacent keys by whether their values are needed. */
function splitRuns(items: readonly StoredKey[]): readonly Run[] {
  const runs: Run[] = [];
  for (const item of items) {
    const [last, mayBeLocks] = [runs.at(-1), mayBeLock(item)];
    if (last?.mayBeLocks === mayBeLocks) last.keys.push(item);
    else runs.push({ mayBeLocks, keys: [item] });
  }
  return runs;
}

/** etcd 3.7 leaves out the lease along with the value, so the name alone must decide. */
function mayBeLock({ key: bytes, lease, createRevision, modRevision }: StoredKey): boolean {
  const key = decodeUtf8(bytes);
  if (lease !== 0n) return parseLockKey(key, lease, modRevision > createRevision) !== undefined;
  return (parseSuffix(key.slice(key.lastIndexOf('/') + 1))?.leaseDigits.length ?? 0) >= generatedIdDigitsMin;
}

/** Adds the holders' remaining TTLs, with one call for each lease. */
export async function addRemaining(
  queues: readonly LockQueue[],
  readRemainingMs: (lease: bigint) => Promise<number | undefined>,
): Promise<readonly LockInfo[]> {
  const leases = [...new Set(queues.flatMap(({ holders }) => holders.map(({ lease }) => lease)))];
  const remaining = new Map(
    await mapConcurrently(leases, async (lease) => [lease, await readRemainingMs(lease)] as const),
  );
  return queues.map((queue) => ({
    ...queue,
    holders: queue.holders.map((holder) => ({ ...holder, remaining: remaining.get(holder.lease) })),
  }));
}

async function mapConcurrently<T, R>(items: readonly T[], convert: (item: T) => Promise<R>): Promise<readonly R[]> {
  const results: R[] = [];
  for (let start = 0; start < items.length; start += concurrentRequestsMax) {
    results.push(...(await Promise.all(items.slice(start, start + concurrentRequestsMax).map(convert))));
  }
  return results;
}
