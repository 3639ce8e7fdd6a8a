/**
 * The schema of administrative RPCs (alarms, members, users, snapshots, cluster status) and of some leasehold extensions.
 * `messages.ts` derives their types from these strings.
 */

/** Each field is `name=number:type`; `*` marks a repeated field. */
// biome-ignore format: a table
export const operatorSchema = {
  // `action`: 0 get, 1 activate, 2 deactivate. `alarm`: 0 none, 1 NOSPACE, 2 CORRUPT.
  AlarmRequest: 'action=1:int32 memberID=2:uint64 alarm=3:int32',
  AlarmMember: 'memberID=1:uint64 alarm=2:int32',
  AlarmResponse: 'header=1:ResponseHeader alarms=2:*AlarmMember',
  DefragmentRequest: '',
  DefragmentResponse: 'header=1:ResponseHeader',
  HashKVRequest: 'revision=1:int64',
  HashKVResponse: 'header=1:ResponseHeader hash=2:uint32 compactRevision=3:int64 hashRevision=4:int64',
  SnapshotRequest: '',
  SnapshotResponse: 'header=1:ResponseHeader remainingBytes=2:uint64 blob=3:bytes version=4:string',
  MoveLeaderRequest: 'targetID=1:uint64',
  MoveLeaderResponse: 'header=1:ResponseHeader',
  // `action`: 0 validate, 1 enable, 2 cancel.
  DowngradeRequest: 'action=1:int32 version=2:string',
  DowngradeResponse: 'header=1:ResponseHeader version=2:string',
  // `shortcut`: the client can fall back to LeaseGrant, so the member may reject the request as unimplemented.
  LeasedTxnRequest: 'txn=1:TxnRequest leases=2:*NewLease shortcut=3:bool',
  // For each event: why its key was deleted, and the lease whose expiry or revocation deleted it.
  // `causes`: 0 unknown or a put, 1 deleted by a request, 2 lease expired, 3 lease revoked.
  WatchCausesResponse: `header=1:ResponseHeader watchId=2:int64 created=3:bool canceled=4:bool compactRevision=5:int64
    cancelReason=6:string fragment=7:bool events=11:*Event causes=100:*int32 endedLeases=101:*int64`,
  RangeStreamResponse: 'rangeResponse=1:RangeResponse',

  MemberAddRequest: 'peerURLs=1:*string isLearner=2:bool',
  MemberAddResponse: 'header=1:ResponseHeader member=2:Member members=3:*Member',
  MemberRemoveRequest: 'ID=1:uint64',
  MemberRemoveResponse: 'header=1:ResponseHeader members=2:*Member',
  MemberUpdateRequest: 'ID=1:uint64 peerURLs=2:*string',
  MemberUpdateResponse: 'header=1:ResponseHeader members=2:*Member',
  MemberPromoteRequest: 'ID=1:uint64',
  MemberPromoteResponse: 'header=1:ResponseHeader members=2:*Member',

  AuthEnableRequest: '',
  AuthEnableResponse: 'header=1:ResponseHeader',
  AuthDisableRequest: '',
  AuthDisableResponse: 'header=1:ResponseHeader',
  AuthStatusRequest: '',
  AuthStatusResponse: 'header=1:ResponseHeader enabled=2:bool authRevision=3:uint64',
  UserAddOptions: 'noPassword=1:bool',
  // `permType`: 0 read, 1 write, 2 both.
  Permission: 'permType=1:int32 key=2:bytes rangeEnd=3:bytes',
  AuthUserAddRequest: 'name=1:string password=2:string options=3:UserAddOptions hashedPassword=4:string',
  AuthUserAddResponse: 'header=1:ResponseHeader',
  AuthUserGetRequest: 'name=1:string',
  AuthUserGetResponse: 'header=1:ResponseHeader roles=2:*string',
  AuthUserListRequest: '',
  AuthUserListResponse: 'header=1:ResponseHeader users=2:*string',
  AuthUserDeleteRequest: 'name=1:string',
  AuthUserDeleteResponse: 'header=1:ResponseHeader',
  AuthUserChangePasswordRequest: 'name=1:string password=2:string hashedPassword=3:string',
  AuthUserChangePasswordResponse: 'header=1:ResponseHeader',
  AuthUserGrantRoleRequest: 'user=1:string role=2:string',
  AuthUserGrantRoleResponse: 'header=1:ResponseHeader',
  AuthUserRevokeRoleRequest: 'name=1:string role=2:string',
  AuthUserRevokeRoleResponse: 'header=1:ResponseHeader',
  AuthRoleAddRequest: 'name=1:string',
  AuthRoleAddResponse: 'header=1:ResponseHeader',
  AuthRoleGetRequest: 'role=1:string',
  AuthRoleGetResponse: 'header=1:ResponseHeader perm=2:*Permission',
  AuthRoleListRequest: '',
  AuthRoleListResponse: 'header=1:ResponseHeader roles=2:*string',
  AuthRoleDeleteRequest: 'role=1:string',
  AuthRoleDeleteResponse: 'header=1:ResponseHeader',
  AuthRoleGrantPermissionRequest: 'name=1:string perm=2:Permission',
  AuthRoleGrantPermissionResponse: 'header=1:ResponseHeader',
  AuthRoleRevokePermissionRequest: 'role=1:string key=2:bytes rangeEnd=3:bytes',
  AuthRoleRevokePermissionResponse: 'header=1:ResponseHeader',

  // The Look RPC returns every member's status, as one `MemberLook` each.
  // `history`: also return each member's `Totals`, sampled every five seconds over the last five minutes.
  LookRequest: 'history=1:bool',
  LookResponse: 'header=1:ResponseHeader members=2:*MemberLook',
  MemberLook: 'id=1:uint64 name=2:string clientUrls=3:*string isLearner=4:bool report=5:MemberReport',
  // `expiryLagMs`: the sum of the delays from deadline to expiry, over the leases counted in `expiries`. `lines`: recent log lines.
  // `upMs`: uptime. `soonest`: ids of the leases that expire next. `frozenLeftMs`: how much longer lease expiry is suspended.
  // `tokenActivity`: when etcd's "simple" auth tokens were last used on streams. Only members exchange it; it is empty for clients.
  MemberReport: `release=1:string leader=2:uint64 term=3:uint64 commitIndex=4:uint64 appliedIndex=5:uint64 sizeBytes=6:int64
    errors=7:*string renewals=8:int64 expiries=9:int64 expiryLagMs=10:int64 roundTrips=11:*RoundTrip lines=12:*LogLine upMs=13:int64
    soonest=14:*int64 history=15:*Totals frozenLeftMs=16:int64 tokenActivity=17:bytes problems=18:*Problem longestPauseMs=19:int64
    liveBytes=20:int64 quotaBytes=21:int64 heaviestClients=30:*ClientLoad`,
  Totals: 'upMs=1:int64 renewals=2:int64 expiries=3:int64 expiryLagMs=4:int64',
  // `queued` requests wait for admission control, and `delayMs` is the longest recent wait. `refused` counts rejections at a limit.
  ClientLoad: `user=1:string address=2:string connections=3:int64 requestsPerSecond=4:int64 bytesPerSecond=5:int64 queued=6:int64
    streams=7:int64 watchers=8:int64 lockWaiters=9:int64 refused=10:int64 delayMs=11:int64`,
  // `kind`: for example `slow_disk` or `one_way_link`.
  Problem: 'member=1:uint64 kind=2:string',
  RoundTrip: 'member=1:uint64 microseconds=2:int64',
  // `fields`: the line's other fields, as JSON.
  LogLine: 'timeMs=1:int64 level=2:string text=3:string fields=4:string',
  // `forMs`: how long to suspend lease expiry; 0 resumes it. `why`: a reason for the members' logs.
  FreezeRequest: 'forMs=1:int64 why=2:string',
  FreezeResponse: 'header=1:ResponseHeader',
  SoonestRequest: 'limit=1:int64',
  // `exact` is false if the leader did not respond, so that only the leases with the shortest TTLs were considered.
  SoonestResponse: 'header=1:ResponseHeader leases=2:*SoonLease count=3:int64 exact=4:bool',
  SoonLease: 'id=1:int64 ttlMs=2:int64 grantedTtlMs=3:int64 keys=4:*bytes keyCount=5:int64',
  ExplainRequest: 'id=1:int64',
  // `remembersMs`: the member's uptime. `life`: the lease, if it still exists. `incidents`: events such as leader changes and pauses.
  ExplainResponse:
    'header=1:ResponseHeader remembersMs=2:int64 life=3:LeaseLife end=4:LeaseEnd renewals=5:LeaseRenewals incidents=6:*Incident',
  // `grantedMs`, `leftMs`: the granted and remaining TTL. `key`: the most recently attached key.
  LeaseLife: 'grantedMs=1:int64 leftMs=2:int64 keyCount=3:int64 key=4:bytes',
  // `agoMs`: the time since the lease ended. `grantedMs`: its TTL. `lateMs`: the delay from its deadline to its expiry.
  // `cause`: 0 unknown, 1 expired, 2 revoked, 3 removed with its last key. `revision` deleted its keys, of which `key` is the first.
  LeaseEnd:
    'cause=1:int32 agoMs=2:int64 grantedMs=3:int64 lateMs=4:int64 revision=5:int64 keyCount=6:int64 key=7:bytes revokedBy=8:string',
  // `lastAgoMs`: the time since the last renewal, or since the grant if `onlyGranted`. `client`: the result of pinging the client at
  // expiry. `backAgoMs`: the time since the client responded again, or tried to renew, after the lease had ended.
  // `client` codes: 0 unknown, 1 responded, 2 connection closed, 3 its host got the ping but the process did not respond, 4 the ping did
  // not reach its host, 5 no response, and unknown whether the ping arrived.
  LeaseRenewals: 'lastAgoMs=1:int64 address=2:string user=3:string client=4:int32 backAgoMs=5:int64 onlyGranted=6:bool',
  // `kind`: 0 `member` became the leader, 1 process paused, 2 snapshot installed, 3 lease expiry suspended, 4 lease expiry resumed.
  Incident: 'kind=1:int32 agoMs=2:int64 member=3:uint64 lastedMs=4:int64',
} as const satisfies Readonly<Record<string, string>>;

/** RPCs by short name: full method, request, response. */
export const operatorCalls = {
  /**
   * These four are leasehold extensions; other servers return `unimplemented`. Look returns every member's status, Freeze suspends lease
   * expiry, Soonest lists the leases that expire next, and Explain reports why a lease ended.
   */
  look: ['/leasehold.v1.Cluster/Look', 'LookRequest', 'LookResponse'],
  freeze: ['/leasehold.v1.Lease/Freeze', 'FreezeRequest', 'FreezeResponse'],
  soonest: ['/leasehold.v1.Lease/Soonest', 'SoonestRequest', 'SoonestResponse'],
  explain: ['/leasehold.v1.Lease/Explain', 'ExplainRequest', 'ExplainResponse'],
  /** New in etcd 3.7; older servers return `unimplemented`. */
  rangeStream: ['/etcdserverpb.KV/RangeStream', 'RangeRequest', 'RangeStreamResponse'],
  alarm: ['/etcdserverpb.Maintenance/Alarm', 'AlarmRequest', 'AlarmResponse'],
  defragment: ['/etcdserverpb.Maintenance/Defragment', 'DefragmentRequest', 'DefragmentResponse'],
  hashKV: ['/etcdserverpb.Maintenance/HashKV', 'HashKVRequest', 'HashKVResponse'],
  snapshot: ['/etcdserverpb.Maintenance/Snapshot', 'SnapshotRequest', 'SnapshotResponse'],
  moveLeader: ['/etcdserverpb.Maintenance/MoveLeader', 'MoveLeaderRequest', 'MoveLeaderResponse'],
  downgrade: ['/etcdserverpb.Maintenance/Downgrade', 'DowngradeRequest', 'DowngradeResponse'],
  memberAdd: ['/etcdserverpb.Cluster/MemberAdd', 'MemberAddRequest', 'MemberAddResponse'],
  memberRemove: ['/etcdserverpb.Cluster/MemberRemove', 'MemberRemoveRequest', 'MemberRemoveResponse'],
  memberUpdate: ['/etcdserverpb.Cluster/MemberUpdate', 'MemberUpdateRequest', 'MemberUpdateResponse'],
  memberPromote: ['/etcdserverpb.Cluster/MemberPromote', 'MemberPromoteRequest', 'MemberPromoteResponse'],
  authEnable: ['/etcdserverpb.Auth/AuthEnable', 'AuthEnableRequest', 'AuthEnableResponse'],
  authDisable: ['/etcdserverpb.Auth/AuthDisable', 'AuthDisableRequest', 'AuthDisableResponse'],
  authStatus: ['/etcdserverpb.Auth/AuthStatus', 'AuthStatusRequest', 'AuthStatusResponse'],
  userAdd: ['/etcdserverpb.Auth/UserAdd', 'AuthUserAddRequest', 'AuthUserAddResponse'],
  userGet: ['/etcdserverpb.Auth/UserGet', 'AuthUserGetRequest', 'AuthUserGetResponse'],
  userList: ['/etcdserverpb.Auth/UserList', 'AuthUserListRequest', 'AuthUserListResponse'],
  userDelete: ['/etcdserverpb.Auth/UserDelete', 'AuthUserDeleteRequest', 'AuthUserDeleteResponse'],
  userChangePassword: [
    '/etcdserverpb.Auth/UserChangePassword',
    'AuthUserChangePasswordRequest',
    'AuthUserChangePasswordResponse',
  ],
  userGrantRole: ['/etcdserverpb.Auth/UserGrantRole', 'AuthUserGrantRoleRequest', 'AuthUserGrantRoleResponse'],
  userRevokeRole: ['/etcdserverpb.Auth/UserRevokeRole', 'AuthUserRevokeRoleRequest', 'AuthUserRevokeRoleResponse'],
  roleAdd: ['/etcdserverpb.Auth/RoleAdd', 'AuthRoleAddRequest', 'AuthRoleAddResponse'],
  roleGet: ['/etcdserverpb.Auth/RoleGet', 'AuthRoleGetRequest', 'AuthRoleGetResponse'],
  roleList: ['/etcdserverpb.Auth/RoleList', 'AuthRoleListRequest', 'AuthRoleListResponse'],
  roleDelete: ['/etcdserverpb.Auth/RoleDelete', 'AuthRoleDeleteRequest', 'AuthRoleDeleteResponse'],
  roleGrantPermission: [
    '/etcdserverpb.Auth/RoleGrantPermission',
    'AuthRoleGrantPermissionRequest',
    'AuthRoleGrantPermissionResponse',
  ],
  roleRevokePermission: [
    '/etcdserverpb.Auth/RoleRevokePermission',
    'AuthRoleRevokePermissionRequest',
    'AuthRoleRevokePermissionResponse',
  ],
} as const;
