/** Lists locks through the JSON API, one screen at a time. */
import type { LockQueue } from '../../client/listing/queues.ts';
import { addRemaining, type LockInfo, type LockSource, readQueues } from '../../client/listing/read.ts';
import { ApiError, callUnary } from './api.ts';
import { parseKeyValue, prefixEnd, readRange } from './keys.ts';

const locksPerScreen = 25;
const keysPerPage = 250;
/** Bounds the work for one screen if few keys are locks. Pages with locks do not count: one lock may fill many. */
const pagesPerScreenMax = 8;
export const holdersShownMax = 10;

export class LockList {
  readonly #pages: AsyncGenerator<readonly LockQueue[], void, undefined>;
  readonly #unshown: LockQueue[] = [];
  readonly #isLocal: boolean;
  #isRead = false;
  #hasReadLocks = false;

  /** With `isLocal`, it reads the member's own copy, which needs no quorum, but may be outdated and has no TTLs. */
  constructor(prefix: string, isLocal: boolean) {
    this.#isLocal = isLocal;
    const bytes = new TextEncoder().encode(prefix);
    this.#pages = readQueues({
      pages: readPages(bytes, isLocal),
      prefixLength: bytes.length,
      read: async (from, to, revision) => {
        this.#hasReadLocks = true;
        return ((await readRange(from, to, revision, { serializable: isLocal })).kvs ?? []).map(parseKeyValue);
      },
    });
  }

  get hasMore(): boolean {
    return !this.#isRead || this.#unshown.length > 0;
  }

  /** May return few locks, or none, although there are more. */
  async next(): Promise<readonly LockInfo[]> {
    for (let page = 0; page < pagesPerScreenMax && !this.#isRead && this.#unshown.length <= locksPerScreen;) {
      this.#hasReadLocks = false;
      const { done, value } = await this.#pages.next();
      if (done) this.#isRead = true;
      else this.#unshown.push(...value);
      if (!this.#hasReadLocks) page++;
    }
    const queues = this.#unshown.splice(0, locksPerScreen);
    const shown = new Set(queues.flatMap(({ holders }) => holders.slice(0, holdersShownMax).map(({ lease }) => lease)));
    return await addRemaining(queues, async (lease) =>
      !this.#isLocal && shown.has(lease) ? await readRemainingMs(lease) : undefined,
    );
  }
}

async function* readPages(prefix: Uint8Array, serializable: boolean): LockSource['pages'] {
  const all = Uint8Array.of(0);
  const end = prefix.length === 0 ? all : prefixEnd(prefix);
  for (let [from, revision] = [prefix.length === 0 ? all : prefix, 0n]; ;) {
    const options = { keys_only: true, limit: keysPerPage, serializable };
    const { header, kvs = [], more } = await readRange(from, end, revision, options);
    revision ||= BigInt(header.revision);
    const items = kvs.map(parseKeyValue);
    yield { items, revision };
    const last = items.at(-1);
    if (more !== true || last === undefined) return;
    from = Uint8Array.from([...last.key, 0]);
  }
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
