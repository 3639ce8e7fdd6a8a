/** Converts keys to and from the JSON API. */
import type { StoredKey } from '../listing/queues.ts';
import { decodeBase64 } from './format.ts';

export type JsonKey = Readonly<Partial<Record<'key' | 'value' | 'lease' | 'create_revision' | 'mod_revision', string>>>;

export function encodeBase64(key: string | Uint8Array): string {
  const bytes = typeof key === 'string' ? new TextEncoder().encode(key) : key;
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

export function parseKeyValue(json: JsonKey): StoredKey & { readonly modRevision: bigint } {
  return {
    key: decodeBase64(json.key),
    value: decodeBase64(json.value),
    lease: BigInt(json.lease ?? 0),
    createRevision: BigInt(json.create_revision ?? 0),
    modRevision: BigInt(json.mod_revision ?? 0),
  };
}
