/**
 * `leasehold/client/msgpack`: a codec for msgpack, which is compact and readable in other languages. A separate export,
 * so that only its users load the msgpackr package.
 *
 * ```ts
 * import { msgpack } from 'leasehold/client/msgpack';
 * await client.put('config/db', { host: 'db-1' }, { codec: msgpack<{ host: string }>() });
 * ```
 *
 * @module leasehold/client/msgpack
 */
import { types } from 'node:util';
import { Packr } from 'msgpackr/pack';
import { invalidArgument } from './errors.ts';
import type { Codec } from './values.ts';

/** Decodes integers as numbers if exact, else as bigints. The package's types lack this option. */
const integers = { int64AsType: 'auto' } as object;
/** Writes only what every msgpack library reads: no extensions except dates. */
const packr = new Packr({ useRecords: false, variableMapSize: true, encodeUndefinedAsNil: true, ...integers });

/**
 * A codec for msgpack: JSON's values, and bytes, dates, and bigints of up to 64 bits. Integers are decoded as numbers
 * if exact, else as bigints. As in JSON, `toJSON` is used, undefined properties are left out, and class instances are
 * decoded as plain objects. A `Map` is decoded as an object, a `Set` as an array, an `Error` as
 * `[name, message, cause]`, and a `RegExp` as `[source, flags]`. Half of a surrogate pair becomes U+FFFD.
 *
 * A function is stored as null. `encode` throws `invalid_argument` for what it cannot store whole: a symbol, a circular
 * reference, a built-in object such as a `Promise`, `Blob`, iterator or `Int8Array`, and `Map` keys that are objects or
 * equal as strings. `decode` throws a SyntaxError for anything but msgpack.
 */
export function msgpack<T>(): Codec<T> {
  return { encode: (value) => packr.pack(prepare(value, 'value', [])), decode: (bytes) => unpack(bytes) as T };
}

function unpack(bytes: Uint8Array): unknown {
  try {
    return packr.unpack(bytes);
  } catch (cause) {
    throw new SyntaxError(`invalid msgpack: ${cause instanceof Error ? cause.message : String(cause)}`, { cause });
  }
}

/**
 * Copies a value into the few types that msgpackr writes correctly. It would fill wide typed arrays with uninitialized
 * memory. `ancestors` are the objects that contain the value, which may be from another realm.
 */
function prepare(value: unknown, path: string, ancestors: readonly object[]): unknown {
  if (typeof value !== 'object' || value === null) return preparePrimitive(value, path);
  if (types.isDate(value)) return new Date(value.getTime());
  if (types.isAnyArrayBuffer(value)) return Buffer.from(value);
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (types.isDataView(value) || types.isUint8Array(value) || types.isUint8ClampedArray(value)) {
    return Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  }
  if (ancestors.includes(value)) return refuse(path, 'a circular reference');
  const inner = [...ancestors, value];
  if (Array.isArray(value) || types.isSet(value)) {
    return Array.from(value, (each, index) => prepare(each, `${path}[${index}]`, inner));
  }
  if (types.isMap(value)) return prepareEntries([...value], path, inner);
  if ('toJSON' in value && typeof value.toJSON === 'function') return prepare(value.toJSON(), path, inner);
  if (ArrayBuffer.isView(value)) return refuse(path, `of type ${type}`);
  if (type.endsWith('Generator') || type.includes('Iterator')) return refuse(path, 'an iterator');
  if (value instanceof Error || types.isNativeError(value)) {
    return prepare([value.name, value.message, value.cause], path, inner);
  }
  if (types.isRegExp(value)) return prepare([value.source, value.flags], path, inner);
  // A class may name its own type. Built-in types keep their contents outside their properties.
  if (type !== 'Object' && type in globalThis) return refuse(path, `of type ${type}`);
  return prepareEntries(
    Object.entries(value).filter(([, each]) => each !== undefined),
    path,
    inner,
  );
}

function preparePrimitive(value: unknown, path: string): unknown {
  if (typeof value === 'symbol') return refuse(path, 'a symbol');
  if (typeof value === 'function') return null;
  // msgpackr writes half of a surrogate pair in a short string as invalid UTF-8.
  if (typeof value === 'string') return value.toWellFormed();
  if (typeof value === 'bigint' && (value < -(2n ** 63n) || value >= 2n ** 64n)) {
    return refuse(path, 'longer than 64 bits');
  }
  // msgpackr writes numbers beyond 32 bits as floats, which typed languages do not read as integers.
  const isLong =
    typeof value === 'number' && Number.isSafeInteger(value) && (value > 0xffff_ffff || value < -0x8000_0000);
  return isLong ? BigInt(value) : value;
}

function prepareEntries(
  entries: readonly (readonly [unknown, unknown])[],
  path: string,
  ancestors: readonly object[],
): unknown {
  const names = new Set<string>();
  const prepared = new Map<unknown, unknown>();
  for (const [key, value] of entries) {
    const preparedKey = prepare(key, `a key of ${path}`, ancestors);
    // Keys are decoded as strings, and msgpackr renames `__proto__`.
    const isObject = typeof preparedKey === 'object' && preparedKey !== null;
    const name = isObject ? '(object)' : String(preparedKey ?? null);
    if (isObject || name === '__proto__' || names.has(name)) {
      refuse(`${path}.${name}`, 'under a key that would not be decoded as it was');
    }
    names.add(name);
    prepared.set(preparedKey, prepare(value, `${path}.${name}`, ancestors));
  }
  return prepared;
}

function refuse(path: string, problem: string): never {
  throw invalidArgument(
    `msgpack cannot store ${path}, which is ${problem}; use JSON's values, bytes, dates and bigints`,
  );
}
