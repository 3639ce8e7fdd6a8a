/**
 * The TypeScript types of the protobuf messages, which the compiler derives from the strings in `schema.ts`. For example,
 * `'header=1:ResponseHeader ids=2:*int64'` becomes `{ header?: ResponseHeader | null; ids: readonly bigint[] }`.
 *
 * After decoding, a missing scalar has proto3's default, a missing message is null, and a missing field of a oneof is undefined.
 */
import type { operatorSchema } from './operator-schema.ts';
import type { MessageName, schema } from './schema.ts';

interface Scalars {
  bytes: Uint8Array;
  string: string;
  bool: boolean;
  int32: number;
  uint32: number;
  int64: bigint;
  uint64: bigint;
}

/** Splits a schema string at spaces and line breaks, into a union with one `{ name, type }` per field. */
type ParseFields<Text> = Text extends `${infer First} ${infer Rest}`
  ? ParseFields<First> | ParseFields<Rest>
  : Text extends `${infer Field}\n`
    ? ParseFields<Field>
    : Text extends `${infer Name}=${number}:${infer Type}`
      ? { name: Name; type: Type }
      : never;

type Fields<Name extends MessageName> = ParseFields<(typeof schema)[Name]>;

/** The fields that may have no value: nested messages, and the fields of a oneof. */
type NullableField = { type: MessageName | `?${string}` };

/** The TypeScript type for a field's type in the schema, where `*` marks a repeated field and `?` a field of a oneof. */
type Value<Type> = Type extends `*${infer Item}`
  ? readonly Value<Item>[]
  : Type extends `?${infer Item}`
    ? Value<Item>
    : Type extends MessageName
      ? Message<Type>
      : Scalars[Type & keyof Scalars];

/** This type and the next two are exported so that the declaration files of other modules can name them. */
export type PlainProperties<Name extends MessageName> = {
  readonly [Field in Exclude<Fields<Name>, NullableField> as Field['name']]: Value<Field['type']>;
};

export type NullableProperties<Name extends MessageName> = {
  readonly [Field in Extract<Fields<Name>, NullableField> as Field['name']]: Value<Field['type']> | null | undefined;
};

/** A decoded message. Nullable properties are optional, except in the messages of `operator-schema.ts`, where decoding always sets them. */
export type Message<Name extends MessageName> = PlainProperties<Name> &
  (Name extends keyof typeof operatorSchema ? NullableProperties<Name> : Partial<NullableProperties<Name>>);

type MessagesByName = { readonly [Name in MessageName]: Message<Name> };

/** The type of each message by its name. Generic code that uses `Messages[Name]` compiles only if this is an interface. */
export interface Messages extends MessagesByName {}

export type ResponseHeader = Message<'ResponseHeader'>;
export type KeyValue = Message<'KeyValue'>;
export type Event = Message<'Event'>;
export type RangeRequest = Message<'RangeRequest'>;
export type RangeResponse = Message<'RangeResponse'>;
export type PutRequest = Message<'PutRequest'>;
export type PutResponse = Message<'PutResponse'>;
export type DeleteRangeRequest = Message<'DeleteRangeRequest'>;
export type DeleteRangeResponse = Message<'DeleteRangeResponse'>;
export type RequestOp = Message<'RequestOp'>;
export type ResponseOp = Message<'ResponseOp'>;
export type Compare = Message<'Compare'>;
export type TxnRequest = Message<'TxnRequest'>;
export type TxnResponse = Message<'TxnResponse'>;
export type WatchCreateRequest = Message<'WatchCreateRequest'>;
export type WatchRequest = Message<'WatchRequest'>;
export type WatchResponse = Message<'WatchResponse'>;
export type LeaseInfo = Message<'LeaseInfo'>;
export type ListResponse = Message<'ListResponse'>;
export type Member = Message<'Member'>;
export type MemberListResponse = Message<'MemberListResponse'>;
export type StatusResponse = Message<'StatusResponse'>;
