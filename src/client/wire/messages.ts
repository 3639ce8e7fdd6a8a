/**
 * Types of the messages in `schema.ts`: 64-bit numbers are bigints. A missing field has proto3's default, a missing message is null, a
 * missing field of a oneof is undefined. A test compares the field names with the schema.
 */

export interface ResponseHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: bigint;
  readonly raftTerm: bigint;
}
export interface BaseResponse {
  readonly header?: ResponseHeader | null | undefined;
}
export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
  readonly value: Uint8Array;
  readonly lease: bigint;
}
export interface Event {
  /** 0 is a put, 1 a delete. */
  readonly type: number;
  readonly kv?: KeyValue | null | undefined;
  readonly prevKv?: KeyValue | null | undefined;
}

export interface RangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit: bigint;
  readonly revision: bigint;
  readonly sortOrder: number;
  readonly sortTarget: number;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: bigint;
  readonly maxModRevision: bigint;
  readonly minCreateRevision: bigint;
  readonly maxCreateRevision: bigint;
}
export interface RangeResponse extends BaseResponse {
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: bigint;
}
export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}
export interface PutResponse extends BaseResponse {
  readonly prevKv?: KeyValue | null | undefined;
}
export interface DeleteRangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}
export interface DeleteRangeResponse extends BaseResponse {
  readonly deleted: bigint;
  readonly prevKvs: readonly KeyValue[];
}
export interface RequestOp {
  readonly requestRange?: RangeRequest | null | undefined;
  readonly requestPut?: PutRequest | null | undefined;
  readonly requestDeleteRange?: DeleteRangeRequest | null | undefined;
  readonly requestTxn?: TxnRequest | null | undefined;
}
export interface ResponseOp {
  readonly responseRange?: RangeResponse | null | undefined;
  readonly responsePut?: PutResponse | null | undefined;
  readonly responseDeleteRange?: DeleteRangeResponse | null | undefined;
  readonly responseTxn?: TxnResponse | null | undefined;
}
export interface Compare {
  readonly result: number;
  readonly target: number;
  readonly key: Uint8Array;
  readonly version?: bigint | null | undefined;
  readonly createRevision?: bigint | null | undefined;
  readonly modRevision?: bigint | null | undefined;
  readonly value?: Uint8Array | null | undefined;
  readonly lease?: bigint | null | undefined;
  readonly rangeEnd: Uint8Array;
}
export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}
export interface TxnResponse extends BaseResponse {
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}
export interface CompactionRequest {
  readonly revision: bigint;
  readonly physical: boolean;
}

export interface WatchCreateRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly startRevision: bigint;
  readonly progressNotify: boolean;
  /** 0: no puts, 1: no deletes. */
  readonly filters: readonly number[];
  readonly prevKv: boolean;
  readonly watchId: bigint;
  readonly fragment: boolean;
}
export interface WatchCancelRequest {
  readonly watchId: bigint;
}
export interface WatchRequest {
  readonly createRequest?: WatchCreateRequest | null | undefined;
  readonly cancelRequest?: WatchCancelRequest | null | undefined;
  readonly progressRequest?: Empty | null | undefined;
}
export interface WatchResponse extends BaseResponse {
  readonly watchId: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: bigint;
  readonly cancelReason: string;
  readonly fragment: boolean;
  readonly events: readonly Event[];
}

export interface LeaseGrantRequest {
  readonly TTL: bigint;
  readonly ID: bigint;
}
export interface LeaseGrantResponse extends BaseResponse {
  readonly ID: bigint;
  readonly TTL: bigint;
  readonly error: string;
}
export interface LeaseId {
  readonly ID: bigint;
}
export interface LeaseKeepAliveResponse extends BaseResponse {
  readonly ID: bigint;
  readonly TTL: bigint;
}
/** Up to 1,000 ids. */
export interface KeepAliveRequest {
  readonly ids: readonly bigint[];
}
/** Results for some of the requested ids: each one's TTL in milliseconds from when the request was sent, or 0 if the lease is gone. */
export interface KeepAliveResponse extends BaseResponse {
  readonly ids: readonly bigint[];
  readonly ttlMs: readonly bigint[];
}
export interface LeaseTimeToLiveRequest {
  readonly ID: bigint;
  readonly keys: boolean;
}
export interface LeaseTimeToLiveResponse extends BaseResponse {
  readonly ID: bigint;
  readonly TTL: bigint;
  readonly grantedTTL: bigint;
  readonly keys: readonly Uint8Array[];
}
export interface LeaseLeasesResponse extends BaseResponse {
  readonly leases: readonly LeaseId[];
}

export interface NewLease {
  readonly id: bigint;
  readonly ttlMs: bigint;
}
export interface GrantResponse extends BaseResponse {
  readonly id: bigint;
  readonly ttlMs: bigint;
}
export interface ListRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The `next` of the previous page. */
  readonly after: bigint;
  readonly limit: bigint;
  /** Only leases whose remaining TTL is below this; 0 for all. */
  readonly leftBelowMs: bigint;
  readonly withoutKeys: boolean;
  readonly keysMax: bigint;
}
export interface LeaseInfo {
  readonly id: bigint;
  /** The granted TTL, of which `leftMs` remains. */
  readonly grantedMs: bigint;
  readonly leftMs: bigint;
  readonly keyCount: bigint;
  readonly keys: readonly Uint8Array[];
  /** The lease is removed with its last key. The server calls such a lease key-bound. */
  readonly withItsKeys: boolean;
}
export interface ListResponse extends BaseResponse {
  readonly leases: readonly LeaseInfo[];
  /** The cursor of the next page; 0 after the last page. */
  readonly next: bigint;
}

export interface Member {
  readonly ID: bigint;
  readonly name: string;
  readonly peerURLs: readonly string[];
  readonly clientURLs: readonly string[];
  readonly isLearner: boolean;
}
export interface MemberListRequest {
  readonly linearizable: boolean;
}
export interface MemberListResponse extends BaseResponse {
  readonly members: readonly Member[];
}
export interface StatusResponse extends BaseResponse {
  readonly version: string;
  readonly dbSize: bigint;
  readonly leader: bigint;
  readonly raftIndex: bigint;
  readonly raftTerm: bigint;
  readonly raftAppliedIndex: bigint;
  readonly errors: readonly string[];
  readonly dbSizeInUse: bigint;
  readonly isLearner: boolean;
  readonly storageVersion: string;
  readonly dbSizeQuota: bigint;
  readonly downgradeInfo?: DowngradeInfo | null | undefined;
}
export interface DowngradeInfo {
  readonly enabled: boolean;
  readonly targetVersion: string;
}
export interface AuthenticateRequest {
  readonly name: string;
  readonly password: string;
}
export interface AuthenticateResponse extends BaseResponse {
  readonly token: string;
}

export type Empty = Readonly<Record<never, never>>;
export type HeaderOnly = BaseResponse;

/** The type of each message by its name. */
export interface Messages {
  ResponseHeader: ResponseHeader;
  KeyValue: KeyValue;
  Event: Event;
  RangeRequest: RangeRequest;
  RangeResponse: RangeResponse;
  PutRequest: PutRequest;
  PutResponse: PutResponse;
  DeleteRangeRequest: DeleteRangeRequest;
  DeleteRangeResponse: DeleteRangeResponse;
  RequestOp: RequestOp;
  ResponseOp: ResponseOp;
  Compare: Compare;
  TxnRequest: TxnRequest;
  TxnResponse: TxnResponse;
  CompactionRequest: CompactionRequest;
  CompactionResponse: HeaderOnly;
  WatchRequest: WatchRequest;
  WatchCreateRequest: WatchCreateRequest;
  WatchCancelRequest: WatchCancelRequest;
  WatchProgressRequest: Empty;
  WatchResponse: WatchResponse;
  LeaseGrantRequest: LeaseGrantRequest;
  LeaseGrantResponse: LeaseGrantResponse;
  LeaseRevokeRequest: LeaseId;
  LeaseRevokeResponse: HeaderOnly;
  LeaseKeepAliveRequest: LeaseId;
  LeaseKeepAliveResponse: LeaseKeepAliveResponse;
  KeepAliveRequest: KeepAliveRequest;
  KeepAliveResponse: KeepAliveResponse;
  LeaseTimeToLiveRequest: LeaseTimeToLiveRequest;
  LeaseTimeToLiveResponse: LeaseTimeToLiveResponse;
  LeaseLeasesRequest: Empty;
  LeaseStatus: LeaseId;
  LeaseLeasesResponse: LeaseLeasesResponse;
  NewLease: NewLease;
  GrantResponse: GrantResponse;
  ListRequest: ListRequest;
  ListResponse: ListResponse;
  LeaseInfo: LeaseInfo;
  Member: Member;
  MemberListRequest: MemberListRequest;
  MemberListResponse: MemberListResponse;
  StatusRequest: Empty;
  StatusResponse: StatusResponse;
  DowngradeInfo: DowngradeInfo;
  AuthenticateRequest: AuthenticateRequest;
  AuthenticateResponse: AuthenticateResponse;
}
