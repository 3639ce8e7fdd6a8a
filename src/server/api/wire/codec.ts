/** Decodes and encodes the messages of `proto/` with protobufjs, and describes its methods. */
import protobuf from 'protobufjs';
import { asBuffer, emptyBytes } from '../../../base/bytes.ts';
import { messageDepthMax } from '../../../base/limits.ts';
import { declarations } from '../../../proto/declarations.ts';
import { protoFiles } from '../../../proto/generated/descriptors.ts';
import { methods } from '../../../proto/generated/methods.ts';
import { rpcError } from './errors.ts';
import type { Int } from './int64.ts';

type ProtoMethod = (typeof methods)[keyof typeof methods];

/** The gRPC method type, as used in metric labels. */
type CallKind = 'unary' | 'client_stream' | 'server_stream' | 'bidi_stream';

/** Message to encode. Every field may be missing, as in proto3. */
export type Sparse<T> = T extends Int | Uint8Array | string | boolean
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Sparse<Item>[]
    : T extends object
      ? { readonly [Field in keyof T]?: Sparse<T[Field]> | undefined }
      : T;

/** One message type. Decoding gives unset fields proto3's defaults; encoding takes sparse messages. */
export interface WireType<T> {
  readonly name: string;
  /** Drops unknown fields. Throws `malformed` for invalid bytes, `tooManyOps` for a txn nested too deep. */
  decode(bytes: Uint8Array): T;
  encode(message: Sparse<T>): Uint8Array;
}

/** protobufjs's error for messages nested too deeply. Its limit is global to the process. */
const depthError = 'max depth exceeded';

let loadedRoot: protobuf.Root | undefined;

/** Returns all types. The first call blocks while it builds them, so a member makes it before it joins Raft. */
export function loadTypes(): protobuf.Root {
  if (loadedRoot !== undefined) return loadedRoot;
  protobuf.Reader.recursionLimit = messageDepthMax;
  protobuf.util.recursionLimit = messageDepthMax;
  // protobufjs defaults to a plain array instead of a `Uint8Array`, so an omitted bytes field would crash the member.
  Object.assign(protobuf.types.defaults, { bytes: emptyBytes });
  const types = new protobuf.Root();
  for (const { packageName, nested } of protoFiles) types.define(packageName, nested);
  defineFlatTxn(types);
  types.resolveAll();
  cacheOneofCase(types.lookupType('etcdserverpb.FlatRequestOp'), 'request');
  cacheOneofCase(types.lookupType('etcdserverpb.FlatCompare'), 'targetUnion');
  loadedRoot = types;
  return types;
}

/** Defines `FlatTxnRequest`, a `TxnRequest` whose nested txns stay encoded, for `decodeNestedTxns`. */
function defineFlatTxn(types: protobuf.Root): void {
  const { fields, ...op } = types.lookupType('etcdserverpb.RequestOp').toJSON();
  const flatOp = { ...op, fields: { ...fields, requestTxn: { type: 'bytes', id: 4 } } };
  const { fields: lists } = types.lookupType('etcdserverpb.TxnRequest').toJSON();
  const flatLists = Object.fromEntries(
    Object.entries(lists).map(([name, field]) => [
      name,
      field.rule === 'repeated' ? { ...field, type: `Flat${field.type}` } : field,
    ]),
  );
  const namespace = types.lookup('etcdserverpb');
  if (!(namespace instanceof protobuf.Namespace)) throw new Error('proto/ does not declare the package etcdserverpb');
  namespace.addJSON({
    FlatCompare: types.lookupType('etcdserverpb.Compare').toJSON(),
    FlatRequestOp: flatOp,
    FlatTxnRequest: { fields: flatLists },
    FlatLeasedTxnRequest: {
      fields: {
        txn: { type: 'bytes', id: 1 },
        leases: { rule: 'repeated', type: 'leasehold.v1.NewLease', id: 2 },
        shortcut: { type: 'bool', id: 3 },
      },
    },
  });
}

/** Makes decoded messages store which field of a oneof is set. protobufjs otherwise scans all keys on every access. */
function cacheOneofCase(type: protobuf.Type, oneof: string): void {
  type OneofHolder = Record<string, unknown> & { chosen?: string };
  const choice = {
    get(this: OneofHolder): string | undefined {
      return this.chosen;
    },
    set(this: OneofHolder, field: string): void {
      if (this.chosen !== undefined && this.chosen !== field) delete this[this.chosen];
      this.chosen = field;
    },
  };
  Object.assign(type.ctor, { prototype: Object.create(type.ctor.prototype, { [oneof]: choice }) });
}

/** Returns the codec for a full type name, such as `etcdserverpb.PutRequest`. */
export function wireType<T>(name: string): WireType<T> {
  let cached: protobuf.Type | undefined;
  const type = (): protobuf.Type => {
    cached ??= lookupType(name);
    return cached;
  };
  return {
    name,
    decode(bytes: Uint8Array): T {
      const decoder = type();
      const reader = protobuf.Reader.create(asBuffer(bytes));
      reader.discardUnknown = true;
      try {
        return decoder.decode(reader) as unknown as T;
      } catch (error) {
        // Only txns can nest arbitrarily deep.
        throw rpcError(error instanceof Error && error.message === depthError ? 'tooManyOps' : 'malformed');
      }
    },
    encode(message: Sparse<T>): Uint8Array {
      return type()
        .encode(message as unknown as protobuf.Message)
        .finish();
    },
  };
}

/** Returns the kind of every method in `proto/`, by full name. */
export function declaredMethods(): ReadonlyMap<string, CallKind> {
  return new Map(Object.entries(methods).map(([name, { kind }]) => [name, kind]));
}

/** Declaration of a message type, for the JSON gateway, which uses the declared names of fields. */
export function lookupType(typeName: string): protobuf.Type {
  return loadTypes().lookupType(typeName);
}

/** Paths of a method's `google.api.http` option, main binding first; empty if HTTP cannot reach it. */
export function httpPaths(fullName: string): readonly string[] {
  return lookupMethod(fullName).paths;
}

export function methodTypes(fullName: string): { readonly request: string; readonly response: string } {
  const { request, response } = lookupMethod(fullName);
  return { request: declarations[request].fullName, response: declarations[response].fullName };
}

function lookupMethod(fullName: string): ProtoMethod {
  const method = (methods as Readonly<Record<string, ProtoMethod>>)[fullName];
  if (method === undefined) throw new Error(`no such method: ${fullName}`);
  return method;
}
