/** Encodes and decodes the messages of `schema.ts` with protobufjs. */
import protobuf from 'protobufjs/light.js';
import { CallFailure, grpcCodes } from '../errors.ts';
import type { Messages, ResponseHeader } from './messages.ts';
import { type CallName, calls, type MessageName, type RequestName, type ResponseName, schema } from './schema.ts';

export type { Messages };

/** A message to send: every field is optional, as in proto3. */
export type Sparse<T> = T extends bigint | Uint8Array | string | boolean | number
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Sparse<Item>[]
    : T extends object
      ? { readonly [Field in keyof T]?: Sparse<T[Field]> | undefined }
      : T;

export type RequestOf<N extends CallName> = Sparse<Messages[RequestName<N>]>;
export type ResponseOf<N extends CallName> = Messages[ResponseName<N>];

export interface WireCall<N extends CallName> {
  /** gRPC's name of the method: `/package.Service/Method`. */
  readonly path: string;
  encode(request: RequestOf<N>): Uint8Array;
  /** Throws a `CallFailure` for malformed bytes. */
  decode(bytes: Uint8Array): ResponseOf<N>;
}

let root: protobuf.Root | undefined;

export function wireCall<N extends CallName>(name: N): WireCall<N> {
  const [path, request, response] = calls[name];
  return {
    path,
    encode: (message) => encode(request, message),
    decode: (bytes) => decode(response, bytes) as ResponseOf<N>,
  };
}

export function encode<M extends MessageName>(name: M, message: Sparse<Messages[M]>): Uint8Array {
  const type = lookupType(name);
  return type.encode(type.fromObject(toProtobufObject(message, type))).finish();
}

export function decode<M extends MessageName>(name: M, bytes: Uint8Array): Messages[M] {
  const type = lookupType(name);
  try {
    return type.toObject(type.decode(bytes), { longs: BigInt, defaults: true, arrays: true }) as Messages[M];
  } catch (error) {
    throw new CallFailure(grpcCodes.internal, `the response is not a valid ${name}: ${String(error)}`, true);
  }
}

/** Returns the header of a response, or all zeros if none was sent, as other clients do. */
export function getHeader(response: { readonly header?: ResponseHeader | null | undefined }): ResponseHeader {
  return response.header ?? { clusterId: 0n, memberId: 0n, revision: 0n, raftTerm: 0n };
}

/** Builds types on first use, with the types of their fields: most processes need only a few. */
function lookupType(name: MessageName): protobuf.Type {
  root ??= new protobuf.Root();
  const cached = root.get(name);
  if (cached instanceof protobuf.Type) return cached;
  const type = new protobuf.Type(name);
  root.add(type);
  const oneofFields: string[] = [];
  for (const { label, id, rule, kind } of parseSchemaFields(name)) {
    if (kind in schema) lookupType(kind as MessageName);
    type.add(new protobuf.Field(label, id, kind, rule === '*' ? 'repeated' : undefined));
    if (rule === '?') oneofFields.push(label);
  }
  if (oneofFields.length > 0) type.add(new protobuf.OneOf('oneof', oneofFields));
  return type;
}

export interface SchemaField {
  /** The field's name and number in `proto/`. */
  readonly label: string;
  readonly id: number;
  /** `*` for repeated, `?` for a field of a oneof. */
  readonly rule: string;
  /** Name of a scalar or of a message. */
  readonly kind: string;
}

/** The fields of a message in the order of `proto/`. */
export function parseSchemaFields(name: MessageName): readonly SchemaField[] {
  const matches = schema[name].matchAll(/(\w+)=(\d+):([*?]?)(\w+)/g);
  return Array.from(matches, ([, label = '', id = '', rule = '', kind = '']) => ({
    label,
    id: Number(id),
    rule,
    kind,
  }));
}

/**
 * Prepares a message for protobufjs: 64-bit numbers become decimal strings, and empty bytes are omitted as in proto3. The latter matters
 * because etcd treats a `rangeEnd` that is present but empty as "no upper bound", even for a delete.
 */
function toProtobufObject(message: object, type: protobuf.Type | null): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(message)) {
    if (value === undefined || value === null) continue;
    const field = type?.fields[name]?.resolve();
    if (value instanceof Uint8Array && value.length === 0 && field?.partOf === null) continue;
    fields[name] = toProtobufValue(value, field?.resolvedType instanceof protobuf.Type ? field.resolvedType : null);
  }
  return fields;
}

function toProtobufValue(value: unknown, type: protobuf.Type | null): unknown {
  if (typeof value === 'bigint') return String(value);
  if (Array.isArray(value)) return value.map((each) => toProtobufValue(each, type));
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  return toProtobufObject(value, type);
}
