/**
 * Types and codecs of the messages that services read and write. The fields of etcd's messages are declared once, in the client library
 * (`client/wire/messages.ts`, `client/wire/schema.ts`), and tested against `proto/` there; this file adds how the server reads them.
 */
import type { Messages } from '../../client/wire/codec.ts';
import { type WireType, wireType } from './codec.ts';
import type { Int } from './int64.ts';

/** The oneofs of etcd's messages, each keyed by a field that is unique to its message. */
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

/** etcd's message of this name, as the server reads it. */
export type Message<Name extends keyof Messages> = Decoded<Messages[Name]>;

/** The fields common to all etcd responses. */
export type BaseResponse = Message<'CompactionResponse'>;
export type HeaderMessage = Message<'ResponseHeader'>;
export type KeyValueMessage = Message<'KeyValue'>;
export type RangeRequest = Message<'RangeRequest'>;
export type RangeResponse = Message<'RangeResponse'>;
export type PutRequest = Message<'PutRequest'>;
export type PutResponse = Message<'PutResponse'>;
export type DeleteRangeRequest = Message<'DeleteRangeRequest'>;
export type DeleteRangeResponse = Message<'DeleteRangeResponse'>;
export type CompareMessage = Message<'Compare'>;
export type RequestOp = Message<'RequestOp'>;
export type ResponseOp = Message<'ResponseOp'>;
export type TxnRequest = Message<'TxnRequest'>;
export type TxnResponse = Message<'TxnResponse'>;
export type WatchRequest = Message<'WatchRequest'>;
export type WatchCreateRequest = Message<'WatchCreateRequest'>;
export type WatchResponse = Message<'WatchResponse'>;

export interface HealthResponse {
  readonly status: number;
}
export interface ReflectionRequest {
  readonly host: string;
  readonly messageRequest:
    | 'fileByFilename'
    | 'fileContainingSymbol'
    | 'fileContainingExtension'
    | 'allExtensionNumbersOfType'
    | 'listServices'
    | undefined;
  readonly fileByFilename: string | null;
  readonly fileContainingSymbol: string | null;
  readonly fileContainingExtension: { readonly containingType: string; readonly extensionNumber: number } | null;
  readonly allExtensionNumbersOfType: string | null;
  readonly listServices: string | null;
}
export interface ReflectionResponse {
  readonly validHost: string;
  readonly originalRequest: ReflectionRequest | null;
  readonly messageResponse:
    | 'fileDescriptorResponse'
    | 'allExtensionNumbersResponse'
    | 'listServicesResponse'
    | 'errorResponse'
    | undefined;
  readonly fileDescriptorResponse: { readonly fileDescriptorProto: readonly Uint8Array[] } | null;
  readonly allExtensionNumbersResponse: {
    readonly baseTypeName: string;
    readonly extensionNumber: readonly number[];
  } | null;
  readonly listServicesResponse: { readonly service: readonly { readonly name: string }[] } | null;
  readonly errorResponse: { readonly errorCode: number; readonly errorMessage: string } | null;
}

function etcd<Name extends keyof Messages>(name: Name): WireType<Message<Name>> {
  return wireType(`etcdserverpb.${name}`);
}

export const wire = {
  RangeRequest: etcd('RangeRequest'),
  RangeResponse: etcd('RangeResponse'),
  PutRequest: etcd('PutRequest'),
  PutResponse: etcd('PutResponse'),
  DeleteRangeRequest: etcd('DeleteRangeRequest'),
  DeleteRangeResponse: etcd('DeleteRangeResponse'),
  TxnRequest: etcd('TxnRequest'),
  TxnResponse: etcd('TxnResponse'),
  CompactionRequest: etcd('CompactionRequest'),
  CompactionResponse: etcd('CompactionResponse'),
  WatchRequest: etcd('WatchRequest'),
  WatchResponse: etcd('WatchResponse'),
  LeaseGrantRequest: etcd('LeaseGrantRequest'),
  LeaseGrantResponse: etcd('LeaseGrantResponse'),
  LeaseRevokeRequest: etcd('LeaseRevokeRequest'),
  LeaseRevokeResponse: etcd('LeaseRevokeResponse'),
  LeaseKeepAliveRequest: etcd('LeaseKeepAliveRequest'),
  LeaseKeepAliveResponse: etcd('LeaseKeepAliveResponse'),
  LeaseTimeToLiveRequest: etcd('LeaseTimeToLiveRequest'),
  LeaseTimeToLiveResponse: etcd('LeaseTimeToLiveResponse'),
  LeaseLeasesRequest: etcd('LeaseLeasesRequest'),
  LeaseLeasesResponse: etcd('LeaseLeasesResponse'),
  MemberListRequest: etcd('MemberListRequest'),
  MemberListResponse: etcd('MemberListResponse'),
  MemberAddRequest: etcd('MemberAddRequest'),
  MemberAddResponse: etcd('MemberAddResponse'),
  MemberRemoveRequest: etcd('MemberRemoveRequest'),
  MemberRemoveResponse: etcd('MemberRemoveResponse'),
  MemberUpdateRequest: etcd('MemberUpdateRequest'),
  MemberUpdateResponse: etcd('MemberUpdateResponse'),
  AlarmRequest: etcd('AlarmRequest'),
  AlarmResponse: etcd('AlarmResponse'),
  StatusRequest: etcd('StatusRequest'),
  StatusResponse: etcd('StatusResponse'),
  HashKVRequest: etcd('HashKVRequest'),
  HashKVResponse: etcd('HashKVResponse'),
  HashRequest: wireType<object>('etcdserverpb.HashRequest'),
  HashResponse: wireType<BaseResponse & { readonly hash: number }>('etcdserverpb.HashResponse'),
  DefragmentRequest: etcd('DefragmentRequest'),
  DefragmentResponse: etcd('DefragmentResponse'),
  SnapshotRequest: etcd('SnapshotRequest'),
  SnapshotResponse: etcd('SnapshotResponse'),
  MoveLeaderRequest: etcd('MoveLeaderRequest'),
  DowngradeRequest: etcd('DowngradeRequest'),
  DowngradeResponse: etcd('DowngradeResponse'),
  MoveLeaderResponse: etcd('MoveLeaderResponse'),
  AuthEnableRequest: etcd('AuthEnableRequest'),
  AuthEnableResponse: etcd('AuthEnableResponse'),
  AuthDisableRequest: etcd('AuthDisableRequest'),
  AuthDisableResponse: etcd('AuthDisableResponse'),
  AuthStatusRequest: etcd('AuthStatusRequest'),
  AuthStatusResponse: etcd('AuthStatusResponse'),
  AuthenticateRequest: etcd('AuthenticateRequest'),
  AuthenticateResponse: etcd('AuthenticateResponse'),
  AuthUserAddRequest: etcd('AuthUserAddRequest'),
  AuthUserAddResponse: etcd('AuthUserAddResponse'),
  AuthUserGetRequest: etcd('AuthUserGetRequest'),
  AuthUserGetResponse: etcd('AuthUserGetResponse'),
  AuthUserListRequest: etcd('AuthUserListRequest'),
  AuthUserListResponse: etcd('AuthUserListResponse'),
  AuthUserDeleteRequest: etcd('AuthUserDeleteRequest'),
  AuthUserDeleteResponse: etcd('AuthUserDeleteResponse'),
  AuthUserChangePasswordRequest: etcd('AuthUserChangePasswordRequest'),
  AuthUserChangePasswordResponse: etcd('AuthUserChangePasswordResponse'),
  AuthUserGrantRoleRequest: etcd('AuthUserGrantRoleRequest'),
  AuthUserGrantRoleResponse: etcd('AuthUserGrantRoleResponse'),
  AuthUserRevokeRoleRequest: etcd('AuthUserRevokeRoleRequest'),
  AuthUserRevokeRoleResponse: etcd('AuthUserRevokeRoleResponse'),
  AuthRoleAddRequest: etcd('AuthRoleAddRequest'),
  AuthRoleAddResponse: etcd('AuthRoleAddResponse'),
  AuthRoleGetRequest: etcd('AuthRoleGetRequest'),
  AuthRoleGetResponse: etcd('AuthRoleGetResponse'),
  AuthRoleListRequest: etcd('AuthRoleListRequest'),
  AuthRoleListResponse: etcd('AuthRoleListResponse'),
  AuthRoleDeleteRequest: etcd('AuthRoleDeleteRequest'),
  AuthRoleDeleteResponse: etcd('AuthRoleDeleteResponse'),
  AuthRoleGrantPermissionRequest: etcd('AuthRoleGrantPermissionRequest'),
  AuthRoleGrantPermissionResponse: etcd('AuthRoleGrantPermissionResponse'),
  AuthRoleRevokePermissionRequest: etcd('AuthRoleRevokePermissionRequest'),
  AuthRoleRevokePermissionResponse: etcd('AuthRoleRevokePermissionResponse'),
  HealthCheckRequest: wireType<{ readonly service: string }>('grpc.health.v1.HealthCheckRequest'),
  HealthCheckResponse: wireType<HealthResponse>('grpc.health.v1.HealthCheckResponse'),
  ReflectionRequest: wireType<ReflectionRequest>('grpc.reflection.v1.ServerReflectionRequest'),
  ReflectionResponse: wireType<ReflectionResponse>('grpc.reflection.v1.ServerReflectionResponse'),
};
