/**
 * Reads a range page by page at one revision: that of the first page, or a given one. Throws `compacted` if that
 * revision is compacted before the last page, as the remaining pages could only be read at another revision.
 */
import type { ClientContext } from '../context.ts';
import { hasCode, invalidArgument } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { checkNonNegativeInt64, type KeyRange, type WireRange, wireRange } from '../values.ts';
import { getHeader, type RequestOf, type ResponseOf } from '../wire/codec.ts';
import { type Certainty, dropLockKeys, keyAfter, leavesOutLocks, type Reader } from './lock-keys.ts';
import type { RangeOptions, ReadOptions } from './operations.ts';
import { decodeOptions, KeyValue } from './results.ts';

export interface ScanOptions<T = Uint8Array> extends CallSettings, RangeOptions, Omit<ReadOptions<T>, 'serializable'> {
  /** Keys per request; 1,000 by default. */
  readonly pageSize?: number | undefined;
  /** Return keys without values. */
  readonly keysOnly?: boolean | undefined;
  /** @internal Reads a member's own copy. */
  readonly serializable?: boolean | undefined;
}

export interface Page<T> {
  readonly items: readonly KeyValue<T>[];
  /** The revision of all pages. */
  readonly revision: bigint;
}

const pageSizeDefault = 1_000;
const attemptsMax = 5;

/**
 * Yields at least one page; any may be empty. The timeout applies to each page. Keys are in byte order, and include
 * those of locks unless `withLocks` is false.
 */
export async function* listPages<T>(
  context: ClientContext,
  range: KeyRange,
  options: ScanOptions<T>,
): AsyncGenerator<Page<T>, void, undefined> {
  const {
    pageSize = pageSizeDefault,
    revision: requestedRevision = 0n,
    codec,
    keysOnly = false,
    serializable = false,
    withLocks = true,
    ...settings
  } = options;
  if (!Number.isSafeInteger(pageSize) || pageSize < 1) {
    throw invalidArgument(`pageSize ${pageSize} is not a positive integer`);
  }
  const decoding = decodeOptions(context.namespace, codec);
  const revision = checkNonNegativeInt64(requestedRevision, 'revision');
  const request = { ...wireRange(range, context.namespace), limit: BigInt(pageSize), revision, keysOnly, serializable };
  const reader = readerOf(context, settings);
  const pages = leavesOutLocks({ ...request, withLocks })
    ? dataPages(reader, request)
    : wirePages(reader, request.key, (key) => ({ ...request, key }));
  for await (const page of pages) {
    yield { items: page.kvs.map((kv) => new KeyValue(kv, decoding)), revision: page.revision };
  }
}

type PageRequest = RequestOf<'range'>;
type WirePages = AsyncGenerator<Pick<ResponseOf<'range'>, 'kvs'> & { readonly revision: bigint }, void, undefined>;

export function readerOf({ calls }: ClientContext, settings: CallSettings): Reader {
  return {
    range: (request) =>
      calls.call('range', request, { kind: 'read', withoutLeader: request.serializable === true }, settings),
    txn: (request) => calls.call('txn', request, { kind: 'read' }, settings),
  };
}

/** Like `wirePages`, without the keys of locks. */
export async function* dataPages(reader: Reader, request: PageRequest & WireRange, certainty?: Certainty): WirePages {
  for await (const { kvs, revision } of wirePages(reader, request.key, (key) => ({ ...request, key }))) {
    const [first, last] = [kvs[0], kvs.at(-1)];
    const page = first && last && { ...request, key: first.key, rangeEnd: keyAfter(last.key), revision };
    yield { kvs: page === undefined ? kvs : await dropLockKeys(reader, page, kvs, certainty), revision };
  }
}

/** Like `listPages`, without decoding. `requestFrom` builds the request for the page that begins at a key. */
export async function* wirePages(
  reader: Reader,
  firstKey: Uint8Array,
  requestFrom: (key: Uint8Array) => PageRequest,
): WirePages {
  for (let request = requestFrom(firstKey); ;) {
    const response = await reader.range(request);
    const revision = request.revision || getHeader(response).revision;
    yield { kvs: response.kvs, revision };
    const last = response.kvs.at(-1);
    if (!response.more || last === undefined) return;
    request = { ...requestFrom(keyAfter(last.key)), revision };
  }
}

/** Reads a whole range at one revision. */
export function listAll<T>(context: ClientContext, range: KeyRange, options: ScanOptions<T>): Promise<Page<T>> {
  return restartIfCompacted(async () => {
    const items: KeyValue<T>[] = [];
    let revision = 0n;
    for await (const page of listPages(context, range, options)) {
      items.push(...page.items);
      revision = page.revision;
    }
    return { items, revision };
  });
}

/** Starts `read` over if a compaction interrupts it, for up to five attempts. */
export async function restartIfCompacted<T>(read: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (!hasCode(error, 'compacted') || attempt === attemptsMax) throw error;
    }
  }
}
