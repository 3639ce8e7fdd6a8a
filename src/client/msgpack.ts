/**
 * `leasehold/client/msgpack`: a codec for msgpack, which is compact and readable in other languages. A separate export, so that only its
 * users load the msgpackr package.
 *
 * ```ts
 * import { msgpack } from 'leasehold/client/msgpack';
 * await client.put('config/db', { host: 'db-1' }, { codec: msgpack<{ host: string }>() });
 * ```
 *
 * @module leasehold/client/msgpack
 */
import { Packr } from 'msgpackr/pack';
import type { Codec } from './values.ts';

/** Decodes integers as numbers if exact, else as bigints. The package's types lack this option. */
const integers = { int64AsType: 'auto' } as object;
/** Writes only what every msgpack library reads: no extensions except dates. */
const packr = new Packr({ useRecords: false, variableMapSize: true, encodeUndefinedAsNil: true, ...integers });

/**
 * A codec for msgpack: JSON's values, and bytes, dates, and bigints of up to 64 bits. Integers are decoded as numbers if exact, else as
 * bigints. Undefined properties are left out. `decode` throws a SyntaxError for anything but msgpack.
 */
export function msgpack<T>(): Codec<T> {
  return { encode: (value) => packr.pack(widenIntegers(value)), decode: (bytes) => unpack(bytes) as T };
}

function unpack(bytes: Uint8Array): unknown {
  try {
    return packr.unpack(bytes);
  } catch (cause) {
    throw new SyntaxError(`invalid msgpack: ${cause instanceof Error ? cause.message : String(cause)}`, { cause });
  }
}

/** Converts large integers to bigints. msgpackr writes numbers beyond 32 bits as floats, which typed languages do not read as integers. */
function widenIntegers(value: unknown): unknown {
  if (typeof value === 'number') {
    const isLong = Number.isSafeInteger(value) && (value > 0xffff_ffff || value < -0x8000_0000);
    return isLong ? BigInt(value) : value;
  }
  if (Array.isArray(value)) return value.map(widenIntegers);
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [widenIntegers(key), widenIntegers(each)]));
  if (Object.prototype.toString.call(value) !== '[object Object]') return value;
  const object = value as { readonly toJSON?: unknown };
  if (typeof object.toJSON === 'function') return widenIntegers(object.toJSON());
  const members = Object.entries(object).filter(([, member]) => member !== undefined);
  return Object.fromEntries(members.map(([name, member]) => [name, widenIntegers(member)]));
}
