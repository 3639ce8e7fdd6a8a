/** Lists locks through the JSON API. It finds them by the names of keys, and reads values only for those shown. */
import { addHeld } from '../../client/listing/held.ts';
import type { ByteRange } from '../../client/listing/key-scan.ts';
import { type LockQueue, QueueBuilder, type StoredKey } from '../../client/listing/queues.ts';
import { addRemaining, type LockInfo, type LockSource, readQueues } from '../../client/listing/read.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { ApiError, callUnary } from './api.ts';
import { type Found, namesMax, parseKeyValue, prefixRange, readRange } from './keys.ts';
import { currentScope } from './scope.ts';
import { holdTimesReader } from './why.ts';

const namesPerPage = 5_000;
export const holdersShownMax = 5;

/** A lock of which only the names of the keys have been read. */
export interface FoundLock {
  readonly name: string;
  readonly isContended: boolean;
  /** Reads its values, at the revision at which it was found. */
  read(): Promise<readonly LockQueue[]>;
}

/**
 * Finds the locks under the prefix or, if it is empty, all that the user may read. With `isLocal`, it reads the
 * member's own copy, which needs no quorum but may be outdated.
 */
export async function findLocks(prefix: string, isLocal: boolean): Promise<Found<FoundLock>> {
  const ranges = (prefix === '' ? currentScope().readable : undefined) ?? [prefixRange(prefix)];
  let items: readonly FoundLock[] = [];
  let left = namesMax;
  for (const range of ranges) {
    const names = await readNames(range, left, isLocal);
    left -= names.items.length;
    // The range may lack the first keys of a lock.
    items = items.concat(groupLocks(names, isLocal).filter(({ name }) => `${name}/` >= decodeUtf8(range.key)));
    if (!names.isComplete) return { items, isComplete: false };
  }
  return { items, isComplete: true };
}

/** Keys without their values. */
interface Names extends Found<StoredKey> {
  readonly revision: bigint;
}

async function readNames({ key, rangeEnd }: ByteRange, keysMax: number, serializable: boolean): Promise<Names> {
  const items: StoredKey[] = [];
  for (let [from, revision] = [key, 0n]; ;) {
    const options = { keys_only: true, limit: namesPerPage, serializable };
    const { header, kvs = [], more = false } = await readRange(from, rangeEnd, revision, options);
    revision ||= BigInt(header.revision);
    items.push(...kvs.map(parseKeyValue));
    if (!more || items.length >= keysMax) return { items, revision, isComplete: !more };
    from = Uint8Array.from([...(items.at(-1) as StoredKey).key, 0]);
  }
}

function groupLocks({ items, revision, isComplete }: Names, serializable: boolean): readonly FoundLock[] {
  const builder = new QueueBuilder(0);
  const queues = [...items.flatMap((key) => builder.add(key)), ...(isComplete ? builder.finish() : [])];
  const texts = items.map(({ key }) => decodeUtf8(key));
  async function* keysUnder(prefix: string): LockSource['pages'] {
    yield { items: items.filter((_, index) => texts[index]?.startsWith(prefix)), revision };
  }
  const readValues = async (from: Uint8Array, to: Uint8Array): Promise<readonly StoredKey[]> =>
    ((await readRange(from, to, revision, { serializable })).kvs ?? []).map(parseKeyValue);
  return queues.map(({ name, waiters }) => ({
    name,
    isContended: waiters.length > 0,
    async read() {
      const found: (readonly LockQueue[])[] = [];
      for await (const each of readQueues({ pages: keysUnder(`${name}/`), prefixLength: 0, read: readValues })) {
        found.push(each);
      }
      return found.flat().filter((queue) => queue.name === name);
    },
  }));
}

/** Reads who holds and awaits these locks, with the times of the holders shown. A member's own copy has no TTLs. */
export async function readLocks(locks: readonly FoundLock[], isLocal: boolean): Promise<readonly LockInfo[]> {
  const queues = (await Promise.all(locks.map((lock) => lock.read()))).flat();
  const shown = queues.map((queue) => ({ ...queue, holders: queue.holders.slice(0, holdersShownMax) }));
  const withTtls = await addRemaining(shown, async (lease) => (isLocal ? undefined : await readRemainingMs(lease)));
  const withTimes = await addHeld(withTtls, holdTimesReader(isLocal));
  return queues.map((queue, index) => ({
    ...queue,
    holders: queue.holders.map((holder, at) => withTimes[index]?.holders[at] ?? { ...holder, remaining: undefined }),
  }));
}

async function readRemainingMs(lease: bigint): Promise<number | undefined> {
  try {
    const { TTL = '0' } = await callUnary<{ readonly TTL?: string }>('/v3/lease/timetolive', { ID: String(lease) });
    return Math.max(0, Number(TTL) * 1_000);
  } catch (error) {
    if (error instanceof ApiError && error.status === 403) return undefined;
    throw error;
  }
}
