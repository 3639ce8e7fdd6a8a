/**
 * Encodes and decodes the messages of `proto/` with protobufjs. After decoding, a missing scalar has proto3's default,
 * a missing message is null, and a missing field of a oneof is undefined.
 */
import protobuf from 'protobufjs/light.js';
import { declarations, type MessageName, messageOf } from '../../proto/declarations.ts';
import type { Messages, ResponseHeader } from '../../proto/generated/messages.ts';
import { methods } from '../../proto/generated/methods.ts';
import { CallFailure, grpcCodes, invalidArgument } from '../errors.ts';
import { type CallName, calls } from './calls.ts';

export type { Messages };

/** A message to send: every field is optional, as in proto3. */
export type Sparse<T> = T extends bigint | Uint8Array | string | boolean | number
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Sparse<Item>[]
    : T extends object
      ? { readonly [Field in keyof T]?: Sparse<T[Field]> | undefined }
      : T;

type MethodOf<N extends CallName> = (typeof methods)[(typeof calls)[N]];
export type RequestOf<N extends CallName> = Sparse<Messages[MethodOf<N>['request']]>;
export type ResponseOf<N extends CallName> = Messages[MethodOf<N>['response']];

export interface WireCall<N extends CallName> {
  /** gRPC's name of the method: `/package.Service/Method`. */
  readonly path: string;
  encode(request: RequestOf<N>): Uint8Array;
  /** Throws a `CallFailure` for malformed bytes. */
  decode(bytes: Uint8Array): ResponseOf<N>;
}

/** Members accept 129 nested transactions. Each is two levels of messages, and the innermost operation a few more. */
const txnDepthMax = 129;
const messageDepthMax = 2 * txnDepthMax + 4;

let root: protobuf.Root | undefined;

export function wireCall<N extends CallName>(name: N): WireCall<N> {
  const path = calls[name];
  const { request, response } = methods[path];
  return {
    path,
    encode: (message) => encode(request, message),
    decode: (bytes) => decode(response, bytes) as ResponseOf<N>,
  };
}

export function encode<M extends MessageName>(name: M, message: Sparse<Messages[M]>): Uint8Array {
  const type = lookupType(name);
  try {
    return withDepthLimit(() => type.encode(toProtobufObject(message, type)).finish());
  } catch (error) {
    if (!(error instanceof Error) || error.message !== 'max depth exceeded') throw error;
    throw invalidArgument(`the transaction is nested more than ${txnDepthMax} deep; split it`);
  }
}

export function decode<M extends MessageName>(name: M, bytes: Uint8Array): Messages[M] {
  const type = lookupType(name);
  try {
    const options = { longs: BigInt, defaults: true, arrays: true };
    return withDepthLimit(() => type.toObject(type.decode(bytes), options)) as Messages[M];
  } catch (error) {
    throw new CallFailure(grpcCodes.internal, `the response is not a valid ${name}: ${String(error)}`, true);
  }
}

/** The limits of protobufjs are global, and the application may rely on them, so they are restored afterwards. */
function withDepthLimit<T>(convert: () => T): T {
  const { util, Reader } = protobuf;
  const [utilLimit, readerLimit] = [util.recursionLimit, Reader.recursionLimit];
  util.recursionLimit = messageDepthMax;
  Reader.recursionLimit = messageDepthMax;
  try {
    return convert();
  } finally {
    util.recursionLimit = utilLimit;
    Reader.recursionLimit = readerLimit;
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
  const { fields, oneofs = {} } = declarations[name];
  for (const [label, field] of Object.entries(fields)) {
    const message = messageOf(field);
    if (message !== undefined) lookupType(message);
    // An enum is encoded as an int32.
    const fieldType = message ?? (field.type in protobuf.types.basic ? field.type : 'int32');
    type.add(new protobuf.Field(label, field.id, fieldType, field.rule));
  }
  for (const [label, { oneof }] of Object.entries(oneofs)) type.add(new protobuf.OneOf(label, oneof));
  return type;
}

/**
 * Prepares a message for protobufjs: 64-bit numbers become `Long`s, and empty bytes are omitted as in proto3. The
 * latter matters because etcd treats a `rangeEnd` that is present but empty as "no upper bound", even for a delete.
 */
function toProtobufObject(message: object, type: protobuf.Type): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const name in message) {
    const value: unknown = message[name as keyof object];
    const field = type.fields[name];
    if (value === undefined || value === null || field === undefined) continue;
    if (ArrayBuffer.isView(value) && value.byteLength === 0 && field.partOf === null) continue;
    fields[name] = toProtobufValue(value, field.resolve().resolvedType);
  }
  return fields;
}

function toProtobufValue(value: unknown, type: protobuf.Field['resolvedType']): unknown {
  if (typeof value === 'bigint') return toLong(value);
  if (Array.isArray(value)) return value.map((each) => toProtobufValue(each, type));
  return type instanceof protobuf.Type ? toProtobufObject(value as object, type) : value;
}

/** Its type is spelled out, so that the package's declarations do not depend on those of protobufjs. */
export function toLong(value: bigint): { low: number; high: number; unsigned: boolean } {
  return { low: Number(BigInt.asIntN(32, value)), high: Number(BigInt.asIntN(32, value >> 32n)), unsigned: false };
}
