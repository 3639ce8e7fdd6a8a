/**
 * Decodes and encodes messages by the `.proto` files in `proto/`. The only file of this folder with unchecked casts: a test compares the
 * messages' shapes with the proto files.
 */
import protobuf from 'protobufjs';
import { assert } from '../base/assert.ts';
import { asBuffer, emptyBytes } from '../base/bytes.ts';
import { messageDepthMax } from '../base/limits.ts';
import type { Steps } from '../base/steps.ts';
import { rpcError } from './errors.ts';
import type { Int } from './int64.ts';
import type { CallKind, ProtoMethod } from './proto-files.ts';
import { declared } from './protos.ts';
import { makingTypes } from './type-steps.ts';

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

/** protobufjs's error for messages nested too deep. Its limit is the whole process's. */
const depthError = 'max depth exceeded';

/** Their code is made with the types: the first txn would make that of all in one step. */
const txnTypes = ['RangeRequest', 'PutRequest', 'DeleteRangeRequest', 'FlatCompare', 'FlatRequestOp', 'FlatTxnRequest'];

let known: protobuf.Root | undefined;

const loading = loadingTypes();

/** All types. The first message that needs one does what is left of their loading. */
function root(): protobuf.Root {
  for (let goesOn = true; goesOn && known === undefined; ) goesOn = loadsTypes();
  assert(known !== undefined, 'wire: the types load');
  return known;
}

function* loadingTypes(): Steps<void> {
  protobuf.Reader.recursionLimit = messageDepthMax;
  protobuf.util.recursionLimit = messageDepthMax;
  // Its own is an array, which is no `Uint8Array`: a field that a client left out would end the member.
  Object.assign(protobuf.types.defaults, { bytes: emptyBytes });
  yield false;
  const types = yield* makingTypes(declared('types'));
  yield false;
  defineFlatTxn(types);
  types.resolveAll();
  rememberChoice(types.lookupType('etcdserverpb.FlatRequestOp'), 'request');
  rememberChoice(types.lookupType('etcdserverpb.FlatCompare'), 'targetUnion');
  known = types;
  for (const name of txnTypes) {
    yield false;
    types.lookupType(`etcdserverpb.${name}`).setup();
  }
}

/** Does a step of that loading, which takes 20 to 40 ms in all, or makes the code of one of `txnTypes`. Returns whether more are left. */
export function loadsTypes(): boolean {
  return loading.next().done !== true;
}

/** Defines `FlatTxnRequest`: a `TxnRequest` with the txns in it as bytes, for `txn-steps.ts`. */
function defineFlatTxn(types: protobuf.Root): void {
  const { fields, ...op } = types.lookupType('etcdserverpb.RequestOp').toJSON();
  const flatOp = { ...op, fields: { ...fields, requestTxn: { type: 'bytes', id: 4 } } };
  const { fields: lists } = types.lookupType('etcdserverpb.TxnRequest').toJSON();
  const flatLists = Object.fromEntries(
    Object.entries(lists).map(([name, field]) => [name, { ...field, type: `Flat${field.type}` }]),
  );
  const space = types.lookup('etcdserverpb');
  if (!(space instanceof protobuf.Namespace)) throw new Error('proto/ declares etcdserverpb');
  space.addJSON({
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

/** Lets decoded messages remember which field of a oneof is set. protobufjs searches all their keys each time it is asked. */
function rememberChoice(type: protobuf.Type, oneof: string): void {
  type Choosing = Record<string, unknown> & { chosen?: string };
  const choice = {
    get(this: Choosing): string | undefined {
      return this.chosen;
    },
    set(this: Choosing, field: string): void {
      if (this.chosen !== undefined && this.chosen !== field) delete this[this.chosen];
      this.chosen = field;
    },
  };
  Object.assign(type.ctor, { prototype: Object.create(type.ctor.prototype, { [oneof]: choice }) });
}

/** Makes the code of all messages, a type at each step: otherwise each one's first use takes some milliseconds. */
export function* preparing(): Steps<void> {
  const spaces: protobuf.Namespace[] = [root()];
  for (const space of spaces) {
    yield false;
    if (space instanceof protobuf.Type) space.setup();
    for (const each of space.nestedArray) if (each instanceof protobuf.Namespace) spaces.push(each);
  }
}

/** The type with this full name, e.g. `etcdserverpb.PutRequest`, for messages of shape `T`. */
export function wireType<T>(name: string): WireType<T> {
  let known: protobuf.Type | undefined;
  const type = (): protobuf.Type => {
    known ??= root().lookupType(name);
    return known;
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
        // Only txns nest without end.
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

/** Every method in `proto/`, by full name, and how it is called. */
export function declaredMethods(): ReadonlyMap<string, CallKind> {
  return new Map(Object.entries(declared('methods')).map(([name, { kind }]) => [name, kind]));
}

/** Declaration of a message type, for the JSON gateway, which uses the declared names of fields. */
export function reflected(typeName: string): protobuf.Type {
  return root().lookupType(typeName);
}

/** Paths of a method's `google.api.http` option, main binding first; empty if HTTP cannot reach it. */
export function httpPaths(fullName: string): readonly string[] {
  return methodOf(fullName).paths;
}

/** Field names of a message type, for the test that checks the shapes of messages against the proto files. */
export function fieldNames(typeName: string): readonly string[] {
  return Object.keys(reflected(typeName).fields);
}

/** Request and answer type names of a method, e.g. for a client or a fuzzer. */
export function methodTypes(fullName: string): { readonly request: string; readonly answer: string } {
  const { request, answer } = methodOf(fullName);
  return { request, answer };
}

function methodOf(fullName: string): ProtoMethod {
  const method = declared('methods')[fullName];
  if (method === undefined) throw new Error(`no such method: ${fullName}`);
  return method;
}
