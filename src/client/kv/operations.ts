/**
 * Builds key-value operations, each a request and a function that converts its response. Single calls and transactions
 * share them.
 */
import { SortOrder, SortTarget as WireSortTarget } from '../../proto/generated/enums.ts';
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from '../../proto/generated/messages.ts';
import { invalidArgument } from '../errors.ts';
import {
  type Codec,
  checkNonNegativeInt64,
  encodeValue,
  type KeyLike,
  type KeyRange,
  type LeaseIdLike,
  parseLeaseId,
  type ValueLike,
  type WireRange,
  wireKey,
  wireRange,
} from '../values.ts';
import { getHeader, type Sparse } from '../wire/codec.ts';
import { type Deleted, decodeOptions, KeyValue, type Listing, type Written } from './results.ts';

/** A request, and the function that converts its response to a result. */
export interface Operation<Request, Response, Result> {
  readonly request: Request;
  read(response: Response): Result;
}

/** A lease id, or an object that has one. */
export type LeaseLike = LeaseIdLike | { readonly id: bigint };

/** Options of reads. */
export interface ReadOptions<T = Uint8Array> {
  /** Decodes values; by default they are bytes. */
  readonly codec?: Codec<T> | undefined;
  /**
   * Read at this revision; by default, or if 0, at the latest. Fails with `compacted` or `future_revision` if it is not
   * available.
   */
  readonly revision?: bigint | undefined;
  /** Read from the member's local state without contacting the leader. This is faster, but the result may be stale. */
  readonly serializable?: boolean | undefined;
}

/** Options of calls on ranges. */
export interface RangeOptions {
  /** Include the keys of locks and elections, which a range leaves out by default. Deleting one ends its lock. */
  readonly withLocks?: boolean | undefined;
}

/** Sort keys for listings. */
export type SortTarget = 'key' | 'version' | 'createRevision' | 'modRevision' | 'value';

/** The names in `ListOptions`, for the example calls that `checkMethods` checks against and shows in its errors. */
export const listOptions =
  'codec, limit, sort, keysOnly, revision, serializable, withLocks, ' +
  'minCreateRevision, maxCreateRevision, minModRevision, maxModRevision';

/** Selects and sorts the keys of a range. */
export interface ListOptions<T = Uint8Array> extends ReadOptions<T>, RangeOptions {
  /** Maximum number of keys; 0 means all. */
  readonly limit?: number | bigint | undefined;
  /** By `key`, ascending, by default. */
  readonly sort?: { readonly by: SortTarget; readonly order?: 'ascending' | 'descending' } | undefined;
  /** Return keys without values. */
  readonly keysOnly?: boolean | undefined;
  /** Only keys whose last put was within these revisions (inclusive). */
  readonly minModRevision?: bigint | undefined;
  readonly maxModRevision?: bigint | undefined;
  /** Only keys that were created within these revisions (inclusive). */
  readonly minCreateRevision?: bigint | undefined;
  readonly maxCreateRevision?: bigint | undefined;
}

/** Options of puts. */
export interface PutOptions<T = Uint8Array> {
  /** Encodes the value, and decodes the previous one. */
  readonly codec?: Codec<T> | undefined;
  /** Attaches the key to this lease, whose expiry or revocation deletes it. By default the key has no lease. */
  readonly lease?: LeaseLike | undefined;
  /** Return the previous key and value. */
  readonly prevKv?: boolean | undefined;
  /** Keep the current value; pass an empty one. Fails with `key_not_found` if there is none. */
  readonly ignoreValue?: boolean | undefined;
  /** Keep the current lease. Fails with `key_not_found` if there is no key. */
  readonly ignoreLease?: boolean | undefined;
}

/** Options of deletes. */
export interface DeleteOptions<T = Uint8Array> extends RangeOptions {
  /** Decodes the deleted values; by default they are bytes. */
  readonly codec?: Codec<T> | undefined;
  /** Return the deleted keys and values. */
  readonly prevKv?: boolean | undefined;
}

export type RangeOperation<Result> = Operation<Sparse<RangeRequest>, RangeResponse, Result>;

const sortTargets = new Map<SortTarget, number>([
  ['key', WireSortTarget.KEY],
  ['version', WireSortTarget.VERSION],
  ['createRevision', WireSortTarget.CREATE],
  ['modRevision', WireSortTarget.MOD],
  ['value', WireSortTarget.VALUE],
]);

/** Builds operations on keys under a namespace. Methods throw `invalid_argument` for invalid options. */
export class Operations {
  readonly #namespace: Uint8Array;

  constructor(namespace: Uint8Array) {
    this.#namespace = namespace;
  }

  get<T>(key: KeyLike, options: ReadOptions<T>): RangeOperation<KeyValue<T> | undefined> {
    const decoding = decodeOptions(this.#namespace, options.codec);
    const request = { key: wireKey(key, this.#namespace), ...readFields(options) };
    return { request, read: ({ kvs: [kv] }) => (kv === undefined ? undefined : new KeyValue(kv, decoding)) };
  }

  list<T>(range: KeyRange, options: ListOptions<T>): RangeOperation<Listing<T>> {
    const decoding = decodeOptions(this.#namespace, options.codec);
    const { limit = 0n, sort, keysOnly = false } = options;
    const request = {
      ...this.#rangeFields(range, options),
      ...readFields(options),
      ...revisionBoundFields(options),
      // A value such as 1.5 is passed on unconverted, for the check to reject.
      limit: checkNonNegativeInt64(Number.isSafeInteger(limit) ? BigInt(limit) : (limit as bigint), 'limit'),
      keysOnly,
      ...(sort === undefined ? {} : sortFields(sort)),
    };
    return {
      request,
      read: (response) => ({
        items: response.kvs.map((kv) => new KeyValue(kv, decoding)),
        more: response.more,
        count: Number(response.count),
        revision: getHeader(response).revision,
      }),
    };
  }

  count(range: KeyRange, options: ReadOptions & RangeOptions): RangeOperation<number> {
    const request = { ...this.#rangeFields(range, options), ...readFields(options), countOnly: true };
    return { request, read: ({ count }) => Number(count) };
  }

  put<T>(
    key: KeyLike,
    value: T | ValueLike,
    options: PutOptions<T>,
  ): Operation<Sparse<PutRequest>, PutResponse, Written<T>> {
    const decoding = decodeOptions(this.#namespace, options.codec);
    const { codec, lease, prevKv = false, ignoreValue = false, ignoreLease = false } = options;
    const request = {
      key: wireKey(key, this.#namespace),
      value: encodeValue(value, codec),
      ...(lease === undefined ? {} : { lease: parseLeaseId(typeof lease === 'object' ? lease.id : lease) }),
      prevKv,
      ignoreValue,
      ignoreLease,
    };
    return {
      request,
      read: (response) => ({
        revision: getHeader(response).revision,
        prev: response.prevKv ? new KeyValue(response.prevKv, decoding) : undefined,
      }),
    };
  }

  delete<T>(
    range: KeyRange,
    options: DeleteOptions<T>,
  ): Operation<Sparse<DeleteRangeRequest>, DeleteRangeResponse, Deleted<T>> {
    const decoding = decodeOptions(this.#namespace, options.codec);
    const request = { ...this.#rangeFields(range, options), prevKv: options.prevKv === true };
    return {
      request,
      read: (response) => ({
        revision: getHeader(response).revision,
        deleted: Number(response.deleted),
        prev: response.prevKvs.map((kv) => new KeyValue(kv, decoding)),
      }),
    };
  }

  /** `withLocks` is not sent. It travels in the request so that `leavesOutLocks` (lock-keys.ts) can read it. */
  #rangeFields(range: KeyRange, { withLocks }: RangeOptions): WireRange & RangeOptions {
    return { ...wireRange(range, this.#namespace), ...(withLocks === true && { withLocks }) };
  }
}

function readFields({ revision = 0n, serializable = false }: ReadOptions<unknown>) {
  return { revision: checkNonNegativeInt64(revision, 'revision'), serializable };
}

const bounds = ['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision'] as const;

function revisionBoundFields(options: ListOptions<unknown>): Sparse<RangeRequest> {
  const fields: Record<string, bigint> = {};
  for (const name of bounds) if (options[name] !== undefined) fields[name] = checkNonNegativeInt64(options[name], name);
  return fields;
}

export function sortFields({ by, order }: NonNullable<ListOptions['sort']>): Sparse<RangeRequest> {
  const sortTarget = sortTargets.get(by);
  if (sortTarget === undefined) throw invalidArgument(`sort.by must be one of ${[...sortTargets.keys()].join(', ')}`);
  return { sortTarget, sortOrder: order === 'descending' ? SortOrder.DESCEND : SortOrder.ASCEND };
}
