/** Builds transaction conditions, which compare one key, or every key of a range, with a constant. */
import { CompareResult } from '../../proto/generated/enums.ts';
import { checkMethods } from '../arguments/check.ts';
import {
  checkNonNegativeInt64,
  type KeyLike,
  type KeyRange,
  type LeaseIdLike,
  parseLeaseId,
  toBytes,
  type ValueLike,
  wireRange,
} from '../values.ts';
import { compareTarget, type Guard } from './guard.ts';

/** One property of a key, to compare with a constant. */
export interface Comparable<V> {
  eq(value: V): Guard;
  ne(value: V): Guard;
  gt(value: V): Guard;
  lt(value: V): Guard;
}

/**
 * Comparable properties of a key. A missing key has version, revisions and lease 0, and fails every comparison of its
 * value. In a range, every key must pass; an empty range counts as one missing key.
 */
export interface Comparables {
  /** Number of puts since the key was created; 0 if it is missing. */
  readonly version: Comparable<bigint>;
  /** The revision at which the key was created. */
  readonly createRevision: Comparable<bigint>;
  /** The revision of the last put. */
  readonly modRevision: Comparable<bigint>;
  /** The stored bytes, in byte order. */
  readonly value: Comparable<ValueLike>;
  /** Id of the key's lease; 0 if none. */
  readonly lease: Comparable<LeaseIdLike>;
  /** True if the key exists. */
  exists(): Guard;
  /** True if the key does not exist. */
  missing(): Guard;
}

/** Validates the constant of a comparison. `name` is its name in errors. */
type Parser<V> = (value: V, name: string) => bigint | Uint8Array;

/** Selects the keys to compare; see `Txn.if`. */
export class Compares {
  readonly #namespace: Uint8Array;

  /** @internal */
  constructor(namespace: Uint8Array) {
    this.#namespace = namespace;
  }

  /** Compares one key. */
  key(key: KeyLike): Comparables {
    return this.range(key);
  }

  /** Compares every key of a range. */
  range(range: KeyRange): Comparables {
    const keys = wireRange(range, this.#namespace);
    const comparable = <V>(property: keyof typeof compareTarget, parse: Parser<V>): Comparable<V> => {
      const compare = (result: number, value: V): Guard => ({
        compare: [{ ...keys, target: compareTarget[property], result, [property]: parse(value, property) }],
      });
      return {
        eq: (value) => compare(CompareResult.EQUAL, value),
        ne: (value) => compare(CompareResult.NOT_EQUAL, value),
        gt: (value) => compare(CompareResult.GREATER, value),
        lt: (value) => compare(CompareResult.LESS, value),
      };
    };
    const version = comparable('version', checkNonNegativeInt64);
    return {
      version,
      createRevision: comparable('createRevision', checkNonNegativeInt64),
      modRevision: comparable('modRevision', checkNonNegativeInt64),
      value: comparable('value', toBytes),
      lease: comparable('lease', parseLeaseId),
      exists: () => version.gt(0n),
      missing: () => version.eq(0n),
    };
  }
}

checkMethods(Compares.prototype, ['c.key(key)', 'c.range(range)']);
