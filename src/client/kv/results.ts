/**
 * Result types of key-value operations. Keys exclude the client's namespace. Values are decoded on first access, so an
 * undecodable value does not fail the list or watch that contains it.
 */

import type { KeyValue as WireKeyValue } from '../../proto/generated/messages.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { type Codec, json, withoutNamespace } from '../values.ts';

export interface DecodeOptions<T> {
  readonly namespace: Uint8Array;
  readonly codec: Codec<T>;
}

const rawCodec: Codec<Uint8Array> = { encode: (value) => value, decode: (bytes) => bytes };

/** Without a codec, values stay bytes. The cast is safe because `T` defaults to `Uint8Array` when no codec is given. */
export function decodeOptions<T = Uint8Array>(namespace: Uint8Array, codec?: Codec<T>): DecodeOptions<T> {
  return { namespace, codec: codec ?? (rawCodec as unknown as Codec<T>) };
}

/**
 * A key and its value at one revision.
 * @example
 * const found = await client.get('config/db', { codec: json<Config>() });
 * found?.value.host;
 */
export class KeyValue<T = Uint8Array> {
  /** The key, without the client's namespace. */
  readonly key: Uint8Array;
  /** The stored value; empty if only keys were requested. */
  readonly bytes: Uint8Array;
  /** The revision at which the key was created. Deleting the key and putting it again gives it a new one. */
  readonly createRevision: bigint;
  /** The revision of the last put. */
  readonly modRevision: bigint;
  /** Number of puts since the key was created, starting at 1. */
  readonly version: bigint;
  /** Id of the key's lease; 0 if none. */
  readonly lease: bigint;
  readonly #codec: Codec<T>;
  #value: { readonly decoded: T } | undefined;

  /** @internal */
  constructor(kv: WireKeyValue, { namespace, codec }: DecodeOptions<T>) {
    this.key = withoutNamespace(kv.key, namespace);
    this.bytes = kv.value;
    this.createRevision = kv.createRevision;
    this.modRevision = kv.modRevision;
    this.version = kv.version;
    this.lease = kv.lease;
    this.#codec = codec;
  }

  /** The key as UTF-8. */
  get keyText(): string {
    return decodeUtf8(this.key);
  }

  /** The value, decoded once by the codec of the call; bytes without a codec. Throws whatever the codec throws. */
  get value(): T {
    this.#value ??= { decoded: this.#codec.decode(this.bytes) };
    return this.#value.decoded;
  }

  /** The value as UTF-8. */
  get text(): string {
    return decodeUtf8(this.bytes);
  }

  /** The value parsed as JSON, whatever the codec. Throws a SyntaxError if it is not JSON. */
  json<U = unknown>(): U {
    return json<U>().decode(this.bytes);
  }
}

/** Keys of a range at one revision. */
export interface Listing<T = Uint8Array> {
  /** In the requested order; by key if none was given. */
  readonly items: readonly KeyValue<T>[];
  /** True if `limit` left keys out. */
  readonly more: boolean;
  /** Number of keys in the range, regardless of `limit`. */
  readonly count: number;
  /** The cluster's revision at the time of the read. Watch from the next revision to see every later change. */
  readonly revision: bigint;
}

/** Result of a put. */
export interface Written<T = Uint8Array> {
  /** The revision of the write. */
  readonly revision: bigint;
  /** The previous key and value, if requested with `prevKv`. */
  readonly prev: KeyValue<T> | undefined;
}

/** Result of a delete. */
export interface Deleted<T = Uint8Array> {
  /** The revision of the delete, or the current revision if no key was deleted. */
  readonly revision: bigint;
  /** Number of deleted keys. */
  readonly deleted: number;
  /** The deleted keys and values, if requested with `prevKv`. */
  readonly prev: readonly KeyValue<T>[];
}
