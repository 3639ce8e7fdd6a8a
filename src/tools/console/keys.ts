/** Reads keys through the JSON API. */
import type { ByteRange } from '../../client/listing/key-scan.ts';
import type { StoredKey } from '../../client/listing/queues.ts';
import { callUnary } from './api.ts';
import { decodeBase64 } from './format.ts';

export type JsonKey = Readonly<Partial<Record<'key' | 'value' | 'lease' | 'create_revision' | 'mod_revision', string>>>;

export function encodeBase64(key: string | Uint8Array): string {
  const bytes = typeof key === 'string' ? new TextEncoder().encode(key) : key;
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

export function parseKeyValue(json: JsonKey): StoredKey {
  return {
    key: decodeBase64(json.key),
    value: decodeBase64(json.value),
    lease: BigInt(json.lease ?? 0),
    createRevision: BigInt(json.create_revision ?? 0),
    modRevision: BigInt(json.mod_revision ?? 0),
  };
}

interface JsonRange {
  readonly header: { readonly revision: string };
  readonly kvs?: readonly JsonKey[];
  readonly more?: boolean;
}

export function readRange(
  from: Uint8Array,
  to: Uint8Array,
  revision: bigint,
  options: object = {},
): Promise<JsonRange> {
  return callUnary('/v3/kv/range', {
    key: encodeBase64(from),
    range_end: encodeBase64(to),
    revision: String(revision),
    ...options,
  });
}

export function prefixRange(prefix: string): ByteRange {
  if (prefix === '') return { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
  const key = new TextEncoder().encode(prefix);
  // UTF-8 has no byte 0xff, so the last byte can be incremented.
  return { key, rangeEnd: key.with(-1, (key.at(-1) as number) + 1) };
}
