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
 * decoded as plain objects. A `Map` with string or number keys is decoded as an object, and a `Set` as an array.
 * `encode` throws `invalid_argument` for any other value, such as a function or a `Float32Array`. `decode` throws a
 * SyntaxError for anything but msgpack.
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
 * Copies a value into the few types that msgpackr writes correctly. It would drop or garble others, and fill wide typed
 * arrays with uninitialized memory. `ancestors` are the objects that contain the value, which may be from another
 * realm.
 */
function prepare(value: unknown, path: string, ancestors: readonly object[]): unknown {
  if (typeof value !== 'object' || value === null) return preparePrimitive(value, path);
  if (types.isDate(value)) return new Date(value.getTime());
  if (types.isArrayBuffer(value)) return Buffer.from(value);
  if (types.isUint8Array(value) || types.isUint8ClampedArray(value)) return Buffer.from(value);
  if (ancestors.includes(value)) return refuse(path, 'a circular reference');
  const inner = [...ancestors, value];
  if (Array.isArray(value) || types.isSet(value)) {
    return Array.from(value, (each, index) => prepare(each, `${path}[${index}]`, inner));
  }
  if (types.isMap(value)) return prepareEntries([...value], path, inner);
  if ('toJSON' in value && typeof value.toJSON === 'function') return prepare(value.toJSON(), path, inner);
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  // A class may name its own type. Built-in types keep their contents outside their properties.
  if (type !== 'Object' && (type in globalThis || ArrayBuffer.isView(value) || Object.keys(value).length === 0)) {
    return refuse(path, `of type ${type}`);
  }
  return prepareEntries(
    Object.entries(value).filter(([, each]) => each !== undefined),
    path,
    inner,
  );
}

function preparePrimitive(value: unknown, path: string): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return refuse(path, `a ${typeof value}`);
  if (typeof value === 'string' && /\p{Surrogate}/u.test(value)) {
    return refuse(path, 'a string with half of a surrogate pair');
  }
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
    if (!['string', 'number', 'bigint'].includes(typeof key)) refuse(path, `a Map with a key of type ${typeof key}`);
    // Keys are decoded as strings, and msgpackr renames `__proto__`.
    const name = String(key);
    if (name === '__proto__' || names.has(name)) refuse(`${path}.${name}`, 'a key that would not be decoded');
    names.add(name);
    prepared.set(preparePrimitive(key, `a key of ${path}`), prepare(value, `${path}.${name}`, ancestors));
  }
  return prepared;
}

function refuse(path: string, problem: string): never {
  throw invalidArgument(
    `msgpack cannot store ${path}, which is ${problem}; use JSON's values, bytes, dates and bigints`,
  );
}
