/**
 * Types and codecs of the messages that services read and write. The fields of most messages are declared once, in the client library
 * (`client/wire/messages.ts`, `client/wire/schema.ts`), and tested against `proto/` there; this file adds how the server reads them.
 */
import type { Messages } from '../../client/wire/codec.ts';
import { type WireType, wireType } from './codec.ts';
import type { Int } from './int64.ts';

/** A message that has the field on the left has the oneof that is named on the right. */
interface Oneofs {
  requestPut: 'request';
  responsePut: 'response';
  createRequest: 'requestUnion';
  target: 'targetUnion';
}

/** Adds a property, named after the oneof, that holds the name of the field that is set. */
type OneofCase<T> = { readonly [Field in keyof T & keyof Oneofs as Oneofs[Field]]: keyof T | undefined };

/** A type of the client library as the server reads it: 64-bit fields are `Int`, and unset messages are null. */
type Decoded<T> = T extends bigint
  ? Int
  : T extends Uint8Array | string | number | boolean | null
    ? T
    : T extends readonly (infer Item)[]
      ? readonly Decoded<Item>[]
      : { readonly [Field in keyof T]-?: Decoded<Exclude<T[Field], undefined>> } & OneofCase<T>;

/** Messages that the client library does not declare. */
interface ServerOnlyMessages {
  HashRequest: object;
  HashResponse: BaseResponse & { readonly hash: number };
  HealthCheckRequest: { readonly service: string };
  HealthCheckResponse: { readonly status: number };
  LockRequest: { readonly name: Uint8Array; readonly lease: Int };
  LockResponse: BaseResponse & { readonly key: Uint8Array };
  UnlockRequest: { readonly key: Uint8Array };
  UnlockResponse: BaseResponse;
  LeaderKey: { readonly name: Uint8Array; readonly key: Uint8Array; readonly rev: Int; readonly lease: Int };
  CampaignRequest: { readonly name: Uint8Array; readonly lease: Int; readonly value: Uint8Array };
  CampaignResponse: BaseResponse & { readonly leader: Message<'LeaderKey'> | null };
  ProclaimRequest: { readonly leader: Message<'LeaderKey'> | null; readonly value: Uint8Array };
  ProclaimResponse: BaseResponse;
  LeaderRequest: { readonly name: Uint8Array };
  LeaderResponse: BaseResponse & { readonly kv: KeyValueMessage | null };
  ResignRequest: { readonly leader: Message<'LeaderKey'> | null };
  ResignResponse: BaseResponse;
  GrantRequest: Message<'NewLease'>;
}

type AllMessages = { [Name in keyof Messages]: Decoded<Messages[Name]> } & ServerOnlyMessages;

/** The message of this name, as the server reads it. */
export type Message<Name extends keyof AllMessages> = AllMessages[Name];

/** The fields common to all etcd responses. */
type BaseResponse = Message<'CompactionResponse'>;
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

/** The fields of a oneof, and a property `Name` that holds the name of the field that is set. */
type Oneof<Name extends string, Fields> = { readonly [Field in keyof Fields]: Fields[Field] | null } & {
  readonly [Case in Name]: keyof Fields | undefined;
};

interface ReflectionQueries {
  fileByFilename: string;
  fileContainingSymbol: string;
  fileContainingExtension: { readonly containingType: string; readonly extensionNumber: number };
  allExtensionNumbersOfType: string;
  listServices: string;
}
interface ReflectionResults {
  fileDescriptorResponse: { readonly fileDescriptorProto: readonly Uint8Array[] };
  allExtensionNumbersResponse: { readonly baseTypeName: string; readonly extensionNumber: readonly number[] };
  listServicesResponse: { readonly service: readonly { readonly name: string }[] };
  errorResponse: { readonly errorCode: number; readonly errorMessage: string };
}
export interface ReflectionRequest extends Oneof<'messageRequest', ReflectionQueries> {
  readonly host: string;
}
export interface ReflectionResponse extends Oneof<'messageResponse', ReflectionResults> {
  readonly validHost: string;
  readonly originalRequest: ReflectionRequest | null;
}

/** Each `X` for which `Names` has both `XRequest` and `XResponse`. */
type PairName<Names, Each = Names> = Each extends `${infer Name}Request`
  ? `${Name}Response` extends Names
    ? Name
    : never
  : never;

type Codecs<Names extends keyof AllMessages> = { readonly [Name in Names]: WireType<Message<Name>> };

/** Returns the codecs `XRequest` and `XResponse` for each name `X`. */
function codecPairs<Name extends PairName<keyof AllMessages>>(protoPackage: string, names: readonly Name[]) {
  const messages = names.flatMap((name) => [`${name}Request`, `${name}Response`]);
  const entries = messages.map((name) => [name, wireType(`${protoPackage}.${name}`)]);
  return Object.fromEntries(entries) as Codecs<`${Name}Request` | `${Name}Response`>;
}

/** The common prefix of the names of an RPC's two messages, such as `LeaseGrant`. */
export type RpcName = PairName<keyof typeof wire & keyof AllMessages>;

/** The codecs by message name, such as `wire.LeaseGrantRequest`. */
export const wire = {
  ...codecPairs('etcdserverpb', ['Range', 'Put', 'DeleteRange', 'Txn', 'Compaction', 'Watch']),
  ...codecPairs('etcdserverpb', ['LeaseGrant', 'LeaseRevoke', 'LeaseKeepAlive', 'LeaseTimeToLive', 'LeaseLeases']),
  ...codecPairs('etcdserverpb', ['MemberList', 'MemberAdd', 'MemberRemove', 'MemberUpdate']),
  ...codecPairs('etcdserverpb', ['Alarm', 'Status', 'Hash', 'HashKV']),
  ...codecPairs('etcdserverpb', ['Defragment', 'Snapshot', 'MoveLeader', 'Downgrade']),
  ...codecPairs('etcdserverpb', ['AuthEnable', 'AuthDisable', 'AuthStatus', 'Authenticate']),
  ...codecPairs('etcdserverpb', ['AuthUserAdd', 'AuthUserGet', 'AuthUserList', 'AuthUserDelete']),
  ...codecPairs('etcdserverpb', ['AuthUserChangePassword', 'AuthUserGrantRole', 'AuthUserRevokeRole']),
  ...codecPairs('etcdserverpb', ['AuthRoleAdd', 'AuthRoleGet', 'AuthRoleList', 'AuthRoleDelete']),
  ...codecPairs('etcdserverpb', ['AuthRoleGrantPermission', 'AuthRoleRevokePermission']),
  ...codecPairs('v3lockpb', ['Lock', 'Unlock']),
  ...codecPairs('v3electionpb', ['Campaign', 'Proclaim', 'Leader', 'Resign']),
  ...codecPairs('grpc.health.v1', ['HealthCheck']),
  ...codecPairs('leasehold.v1', ['KeepAlive', 'List', 'Soonest', 'Explain', 'Freeze', 'Look']),
  GrantRequest: wireType<Message<'GrantRequest'>>('leasehold.v1.NewLease'),
  GrantResponse: wireType<Message<'GrantResponse'>>('leasehold.v1.GrantResponse'),
  MemberReport: wireType<Message<'MemberReport'>>('leasehold.v1.MemberReport'),
  ReflectionRequest: wireType<ReflectionRequest>('grpc.reflection.v1.ServerReflectionRequest'),
  ReflectionResponse: wireType<ReflectionResponse>('grpc.reflection.v1.ServerReflectionResponse'),
};
