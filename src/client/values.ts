/**
 * Validates and converts user input: durations, lease ids, keys, values and ranges. Invalid input throws a `LeaseError`
 * with code `invalid_argument`.
 */
import { invalidArgument } from './errors.ts';
import { explainAmbiguousLength, parseLengthMs } from './lengths.ts';

/**
 * Milliseconds, or numbers with units: `'500ms'`, `'10s'`, `'1d12h'`, `'1w'`, `'90 minutes'`, `'1 day 02:00:00'`. A day
 * has 24 hours. Months and years are refused, because they differ in length.
 */
export type Duration = number | string;
/** A lease id: a bigint, or a string of decimal digits or of hex digits after `0x`. Never a number: ids exceed 2^53. */
export type LeaseIdLike = bigint | string;
/** A key; strings are encoded as UTF-8. */
export type KeyLike = string | Uint8Array;
/** A value to store; strings are encoded as UTF-8. */
export type ValueLike = string | Uint8Array;

/** Converts a duration to milliseconds. `name` is its name in errors. */
export function durationMs(duration: Duration, name: string): number {
  const ms = typeof duration === 'string' ? parseLengthMs(duration) : duration;
  if (ms !== undefined && Number.isFinite(ms) && ms >= 0) return ms;
  const given = typeof duration === 'number' || typeof duration === 'bigint' ? duration : JSON.stringify(duration);
  const ambiguity = typeof duration === 'string' ? explainAmbiguousLength(duration) : undefined;
  const remedy = ambiguity ?? "use milliseconds, or '500ms', '10s', '5m', '1h'";
  throw invalidArgument(`${name} ${given} is not a duration; ${remedy}`);
}

/** etcd's protocol uses whole seconds. Fractions are rounded up, so that a lease is never shorter than requested. */
export function ttlSeconds(ttl: Duration): bigint {
  const ms = durationMs(ttl, 'ttl');
  if (ms <= 0) throw invalidArgument(`ttl ${JSON.stringify(ttl)} is not positive`);
  return BigInt(Math.ceil(ms / 1_000));
}

const int64Max = 2n ** 63n - 1n;

/** Checks a revision, version or limit: a signed 64-bit integer, at least 0. `name` is its name in errors. */
export function checkNonNegativeInt64(value: bigint, name: string): bigint {
  if (typeof value !== 'bigint') {
    throw invalidArgument(`${name} ${String(value)} is a ${typeof value}; use a bigint (7n)`);
  }
  if (value < 0n) throw invalidArgument(`${name} ${value} is negative`);
  if (value > int64Max) throw invalidArgument(`${name} ${value} does not fit into 64 bits`);
  return value;
}

export function parseLeaseId(id: LeaseIdLike): bigint {
  if (typeof id === 'string' && !/^-?\d+$|^0x[0-9a-fA-F]{1,16}$/.test(id)) {
    throw invalidArgument(`lease id ${JSON.stringify(id)} is neither decimal digits nor hexadecimal after 0x`);
  }
  if (typeof id !== 'string' && typeof id !== 'bigint') {
    throw invalidArgument(
      `lease id ${String(id)} is a ${typeof id}; ids exceed 2^53, so use a bigint (123n) or a string`,
    );
  }
  const value = BigInt(id);
  if (value < -int64Max - 1n || value > int64Max) {
    throw invalidArgument(`lease id ${String(id)} does not fit into 64 bits`);
  }
  return value;
}

const utf8Encoder = new TextEncoder();

export function toBytes(value: KeyLike | ValueLike): Uint8Array {
  if (typeof value === 'string') return utf8Encoder.encode(value);
  if (value instanceof Uint8Array) return value;
  throw invalidArgument(`${typeof value} is neither a string nor bytes`);
}

/** JSON from a file may begin with a byte order mark, which this decoder drops. */
const jsonDecoder = new TextDecoder();

export function parseJson(bytes: Uint8Array): unknown {
  return JSON.parse(jsonDecoder.decode(bytes));
}

/** Encodes and decodes values; see `json`. */
export interface Codec<T> {
  /** Returns the value to store. If it throws, the call rejects with that error and sends nothing. */
  encode(value: T): ValueLike;
  /** Decodes a stored value. If it throws, reading `value` throws that error. */
  decode(bytes: Uint8Array): T;
}

/** Returns the bytes to store. Without a codec, the value must be a string or bytes. */
export function encodeValue<T>(value: T | ValueLike, codec: Codec<T> | undefined): Uint8Array {
  return toBytes(codec === undefined ? (value as ValueLike) : codec.encode(value as T));
}

/** A codec for JSON. `decode` throws a SyntaxError for anything else. */
export function json<T>(): Codec<T> {
  return { encode: (value) => JSON.stringify(value), decode: (bytes) => parseJson(bytes) as T };
}

/**
 * A single key, all keys with a prefix, the keys from `from` up to an optional `to` (exclusive), or all keys. Combined
 * forms are rejected, as is a `to` that no key precedes.
 */
export type KeyRange =
  KeyLike | { readonly prefix: KeyLike } | { readonly from: KeyLike; readonly to?: KeyLike } | { readonly all: true };

/** A range on the wire; an empty `rangeEnd` means just the one key. */
export interface WireRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

const zero = Uint8Array.of(0);
const empty = new Uint8Array();

/** Puts the range under the client's namespace, which also bounds open-ended ranges. */
export function wireRange(range: KeyRange, namespace: Uint8Array): WireRange {
  if (typeof range === 'string' || range instanceof Uint8Array) {
    const key = toBytes(range);
    if (key.length === 0) throw invalidArgument('empty key; select all keys with {all: true} or {prefix: ""}');
    return { key: concatBytes(namespace, key), rangeEnd: empty };
  }
  if (typeof range !== 'object' || range === null) throw invalidArgument(`${String(range)} is not a key range`);
  const unknown = Object.keys(range).find((field) => !['all', 'prefix', 'from', 'to'].includes(field));
  if (unknown !== undefined) {
    throw invalidArgument(`a range has no field ${unknown}; write { prefix }, { from, to } or { all: true }`);
  }
  const forms = ['all', 'prefix', 'from'].filter((form) => form in range);
  if (forms.length !== 1) {
    throw invalidArgument(`a range needs exactly one of all, prefix and from; this one has ${forms.length}`);
  }
  if ('to' in range && !('from' in range)) throw invalidArgument('a range with "to" also needs "from"');
  if ('all' in range) {
    if (range.all !== true) throw invalidArgument('"all" must be true; omit it to select specific keys');
    return prefixRange(namespace);
  }
  if ('prefix' in range) return prefixRange(concatBytes(namespace, toBytes(range.prefix)));
  const key = concatBytes(namespace, toBytes(range.from));
  const rangeEnd =
    range.to === undefined ? prefixRange(namespace).rangeEnd : concatBytes(namespace, checkRangeEnd(range.to));
  return { key: key.length === 0 ? zero : key, rangeEnd };
}

/**
 * On the wire, an empty range end means a single key and a zero byte means no upper bound. No key precedes either, so
 * both are rejected.
 */
function checkRangeEnd(to: KeyLike): Uint8Array {
  const end = toBytes(to);
  if (end.length === 0 || (end.length === 1 && end[0] === 0)) {
    throw invalidArgument('no key is before "to"; omit it for an open-ended range');
  }
  return end;
}

/** Returns the key with the namespace prepended. Throws `invalid_argument` for an empty key. */
export function wireKey(key: KeyLike, namespace: Uint8Array): Uint8Array {
  return wireRange(key, namespace).key;
}

export function hasPrefix(key: Uint8Array, prefix: Uint8Array): boolean {
  return key.length >= prefix.length && prefix.every((byte, i) => key[i] === byte);
}

export function withoutNamespace(key: Uint8Array, namespace: Uint8Array): Uint8Array {
  return namespace.length === 0 ? key : key.subarray(namespace.length);
}

/**
 * Returns the range of all keys that begin with `prefix`, like etcd's `GetPrefixRangeEnd`. It is unbounded if all bytes
 * are 0xff.
 */
function prefixRange(prefix: Uint8Array): WireRange {
  if (prefix.length === 0) return { key: zero, rangeEnd: zero };
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return { key: prefix, rangeEnd: zero };
  // `slice` would not copy a Buffer.
  const rangeEnd = Uint8Array.from(prefix.subarray(0, length));
  rangeEnd[length - 1] = (rangeEnd[length - 1] as number) + 1;
  return { key: prefix, rangeEnd };
}

export function concatBytes(...parts: readonly Uint8Array[]): Uint8Array {
  const result = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    result.set(part, offset);
    offset += part.length;
  }
  return result;
}

/** A string that identifies the bytes and sorts like them. */
export function keyId(key: Uint8Array): string {
  let id = '';
  for (const byte of key) id += String.fromCharCode(byte);
  return id;
}
