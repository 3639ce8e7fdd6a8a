/**
 * Reads a range page by page at one revision: that of the first page, or a given one. Throws `compacted` if that
 * revision is compacted before the last page, as the remaining pages could only be read at another revision.
 */
import type { Core } from '../core.ts';
import { hasCode, invalidArgument } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { checkNonNegativeInt64, concatBytes, type KeyRange, wireRange } from '../values.ts';
import { getHeader, type RequestOf, type ResponseOf } from '../wire/codec.ts';
import type { ReadOptions } from './operations.ts';
import { decodeOptions, KeyValue } from './results.ts';

export interface ScanOptions<T = Uint8Array> extends CallSettings, Omit<ReadOptions<T>, 'serializable'> {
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
const zero = Uint8Array.of(0);

/** Yields at least one page; the last may be empty. The timeout applies to each page. Keys are in byte order. */
export async function* listPages<T>(
  core: Core,
  range: KeyRange,
  options: ScanOptions<T>,
): AsyncGenerator<Page<T>, void, undefined> {
  const {
    pageSize = pageSizeDefault,
    revision: requestedRevision = 0n,
    codec,
    keysOnly = false,
    serializable = false,
    ...settings
  } = options;
  if (!Number.isSafeInteger(pageSize) || pageSize < 1) {
    throw invalidArgument(`pageSize ${pageSize} is not a positive integer`);
  }
  const decoding = decodeOptions(core.namespace, codec);
  const revision = checkNonNegativeInt64(requestedRevision, 'revision');
  const { key, rangeEnd } = wireRange(range, core.namespace);
  const requestFrom = (start: Uint8Array): PageRequest => ({
    key: start,
    rangeEnd,
    limit: BigInt(pageSize),
    revision,
    keysOnly,
    serializable,
  });
  for await (const page of wirePages(core, key, requestFrom, settings)) {
    yield { items: page.kvs.map((kv) => new KeyValue(kv, decoding)), revision: page.revision };
  }
}

type PageRequest = RequestOf<'range'>;

/** Like `listPages`, without decoding. `requestFrom` builds the request for the page that begins at a key. */
export async function* wirePages(
  { calls }: Core,
  firstKey: Uint8Array,
  requestFrom: (key: Uint8Array) => PageRequest,
  settings: CallSettings,
): AsyncGenerator<Pick<ResponseOf<'range'>, 'kvs'> & { readonly revision: bigint }, void, undefined> {
  for (let request = requestFrom(firstKey); ;) {
    const plan = { kind: 'read', withoutLeader: request.serializable === true } as const;
    const response = await calls.call('range', request, plan, settings);
    const revision = request.revision || getHeader(response).revision;
    yield { kvs: response.kvs, revision };
    const last = response.kvs.at(-1);
    if (!response.more || last === undefined) return;
    // The smallest key after `last`.
    request = { ...requestFrom(concatBytes(last.key, zero)), revision };
  }
}

/** Reads a whole range at one revision. */
export function listAll<T>(core: Core, range: KeyRange, options: ScanOptions<T>): Promise<Page<T>> {
  return restartIfCompacted(async () => {
    const items: KeyValue<T>[] = [];
    let revision = 0n;
    for await (const page of listPages(core, range, options)) {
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
