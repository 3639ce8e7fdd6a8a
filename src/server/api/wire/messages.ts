/** Types and codecs of the messages of `proto/`, as the server reads and writes them. */
import { declarations } from '../../../proto/declarations.ts';
import type { Messages, Oneofs } from '../../../proto/generated/messages.ts';
import { type WireType, wireType } from './codec.ts';
import type { Int } from './int64.ts';

type NullableField<T> = { [Field in keyof T]-?: null extends T[Field] ? Field : never }[keyof T];

/** For each oneof of a message, a property that holds the name of the field that is set. */
type OneofCase<T> = {
  readonly [Name in keyof Oneofs as Oneofs[Name] extends NullableField<T> ? Name : never]: Oneofs[Name] | undefined;
};

/** A generated type as the server reads it: 64-bit fields are `Int`, and unset messages are null. */
type Decoded<T> = T extends bigint
  ? Int
  : T extends Uint8Array | string | number | boolean | null
    ? T
    : T extends readonly (infer Item)[]
      ? readonly Decoded<Item>[]
      : { readonly [Field in keyof T]-?: Decoded<Exclude<T[Field], undefined>> } & OneofCase<T>;

/** Adds names for the RPCs whose messages are not called `XRequest` and `XResponse`. */
interface AliasedMessages extends Messages {
  GrantRequest: Messages['NewLease'];
  ReflectionRequest: Messages['ServerReflectionRequest'];
  ReflectionResponse: Messages['ServerReflectionResponse'];
}

type AllMessages = { [Name in keyof AliasedMessages]: Decoded<AliasedMessages[Name]> };

/** The message of this name, as the server reads it. */
export type Message<Name extends keyof AllMessages> = AllMessages[Name];

export type HeaderMessage = Message<'ResponseHeader'>;
export type KeyValueMessage = Message<'KeyValue'>;
export type RangeRequest = Message<'RangeRequest'>;
export type RangeResponse = Message<'RangeResponse'>;
export type PutRequest = Message<'PutRequest'>;
export type DeleteRangeRequest = Message<'DeleteRangeRequest'>;
export type CompareMessage = Message<'Compare'>;
export type RequestOp = Message<'RequestOp'>;
export type TxnRequest = Message<'TxnRequest'>;
export type WatchRequest = Message<'WatchRequest'>;
export type WatchCreateRequest = Message<'WatchCreateRequest'>;
export type WatchResponse = Message<'WatchResponse'>;
export type ReflectionRequest = Message<'ReflectionRequest'>;
export type ReflectionResponse = Message<'ReflectionResponse'>;

/** Each `X` for which `Names` has both `XRequest` and `XResponse`. */
type PairName<Names, Each = Names> = Each extends `${infer Name}Request`
  ? `${Name}Response` extends Names
    ? Name
    : never
  : never;

/** The common prefix of the names of an RPC's two messages, such as `LeaseGrant`. */
export type RpcName = PairName<keyof AllMessages>;

/** The codecs by message name, such as `wire.LeaseGrantRequest`. */
export const wire = Object.fromEntries(
  Object.entries({
    ...declarations,
    GrantRequest: declarations.NewLease,
    ReflectionRequest: declarations.ServerReflectionRequest,
    ReflectionResponse: declarations.ServerReflectionResponse,
  }).map(([name, { fullName }]) => [name, wireType(fullName)]),
) as { readonly [Name in keyof AllMessages]: WireType<Message<Name>> };
