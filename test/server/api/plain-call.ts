/** Makes RPCs with plain JavaScript values: strings for bytes, and numbers or strings for 64-bit integers. */
import { methodTypes, wireType } from '../../../src/server/api/wire/codec.ts';
import { type Int, toBigInt } from '../../../src/server/api/wire/int64.ts';
import { bytes, type RawStream, type Status, text, type WireClient } from './wire-client.ts';

/** Fields by their names in camelCase; text stands for bytes. */
export interface Fields {
  readonly [name: string]: string | number | Int | Uint8Array | Fields | readonly Fields[];
}
/** A response. Headers keep only their revision. */
export type Plain = { readonly [name: string]: unknown };

const services = {
  Lock: 'v3lockpb',
  Election: 'v3electionpb',
  KV: 'etcdserverpb',
  Lease: 'etcdserverpb',
} as const;

function methodPath(method: string): string {
  const [service = ''] = method.split('/');
  return `/${services[service as keyof typeof services]}.${method}`;
}

/** Calls a method such as `Lock/Lock`. Returns the response or the error status. */
export async function plainCall(
  client: WireClient,
  method: string,
  fields: Fields,
  timeoutMs?: number,
): Promise<Plain | Status> {
  const path = methodPath(method);
  const types = methodTypes(path);
  const sent = wireType<object>(types.request).encode(toMessage(fields));
  const response = await client.raw(path, sent, {}, timeoutMs);
  return 'code' in response ? response : toPlain(wireType<object>(types.response).decode(response));
}

/** Like `plainCall`, but returns the open call, so that it can be canceled. */
export function plainStream(client: WireClient, method: string, fields: Fields): RawStream {
  const path = methodPath(method);
  return client.serverStream(path, wireType<object>(methodTypes(path).request).encode(toMessage(fields)));
}

/** An open Observe stream. */
export function observe(client: WireClient, name: string): { readonly raw: RawStream; next(): Promise<string> } {
  const raw = client.serverStream(
    methodPath('Election/Observe'),
    wireType<object>('v3electionpb.LeaderRequest').encode({ name: bytes(name) }),
  );
  const next = async (): Promise<string> => {
    const response = toPlain(wireType<object>('v3electionpb.LeaderResponse').decode(await raw.next()));
    const { header, kv } = response as { header: Plain; kv: Plain };
    return `${kv['key']}=${kv['value']} c${kv['createRevision']} m${kv['modRevision']} at ${header['revision']}`;
  };
  return { raw, next };
}

function toMessage(fields: Fields): object {
  return Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, toMessageField(field)]));
}

function toMessageField(field: Fields[string]): unknown {
  if (typeof field === 'string') return bytes(field);
  if (typeof field !== 'object' || field instanceof Uint8Array || 'low' in field) return field;
  return Array.isArray(field) ? field.map(toMessage) : toMessage(field as Fields);
}

function toPlain(message: object): Plain {
  const entries = Object.entries(message).map(([name, field]): [string, unknown] => {
    if (name === 'header') return [name, { revision: Number(toBigInt((field as { revision: Int }).revision)) }];
    return [name, plainField(field)];
  });
  return Object.fromEntries(entries);
}

function plainField(field: unknown): unknown {
  if (field instanceof Uint8Array) return text(field);
  if (Array.isArray(field)) return field.map(plainField);
  if (typeof field !== 'object' || field === null) return field;
  if (!('low' in field)) return toPlain(field);
  const wide = toBigInt(field as Int);
  return Number.isSafeInteger(Number(wide)) ? Number(wide) : String(wide);
}
