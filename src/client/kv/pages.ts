/**
 * Reads a range page by page at one revision: that of the first page, or a given one. Throws `compacted` if that
 * revision is compacted before the last page, as the remaining pages could only be read at another revision.
 */
import type { Core } from '../core.ts';
import { hasCode, invalidArgument } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { checkNonNegativeInt64, concatBytes, type KeyRange, wireRange } from '../values.ts';
import { getHeader } from '../wire/codec.ts';
import type { ReadOptions } from './operations.ts';
import { decodeOptions, KeyValue } from './results.ts';

export interface ScanOptions<T = Uint8Array> extends CallSettings, Omit<ReadOptions<T>, 'serializable'> {
  /** Keys per request; 1,000 by default. */
  readonly pageSize?: number | undefined;
  /** Return keys without values. */
  readonly keysOnly?: boolean | undefined;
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
  { calls, namespace }: Core,
  range: KeyRange,
  options: ScanOptions<T>,
): AsyncGenerator<Page<T>, void, undefined> {
  const {
    pageSize = pageSizeDefault,
    revision: requestedRevision = 0n,
    codec,
    keysOnly = false,
    ...settings
  } = options;
  if (!Number.isSafeInteger(pageSize) || pageSize < 1) {
    throw invalidArgument(`pageSize ${pageSize} is not a positive integer`);
  }
  const decoding = decodeOptions(namespace, codec);
  const limit = BigInt(pageSize);
  let { key, rangeEnd } = wireRange(range, namespace);
  let revision = checkNonNegativeInt64(requestedRevision, 'revision');
  for (;;) {
    const request = { key, rangeEnd, limit, revision, keysOnly };
    const response = await calls.call('range', request, { kind: 'read' }, settings);
    if (revision === 0n) revision = getHeader(response).revision;
    yield { items: response.kvs.map((kv) => new KeyValue(kv, decoding)), revision };
    const last = response.kvs.at(-1);
    if (!response.more || last === undefined) return;
    // The smallest key after `last`.
    key = concatBytes(last.key, zero);
  }
}

/** Reads a whole range at one revision. Starts over if a compaction interrupts it, for up to five attempts. */
export async function listAll<T>(core: Core, range: KeyRange, options: ScanOptions<T>): Promise<Page<T>> {
  for (let attempt = 1; ; attempt++) {
    const items: KeyValue<T>[] = [];
    let revision = 0n;
    try {
      for await (const page of listPages(core, range, options)) {
        items.push(...page.items);
        revision = page.revision;
      }
      return { items, revision };
    } catch (error) {
      if (!hasCode(error, 'compacted') || attempt === attemptsMax) throw error;
    }
  }
}
