/**
 * The access level that each method requires when authentication is enabled. `ServiceMethods` accepts only the methods
 * in this table, so none can be served without a check.
 */
import type { Method } from '../../transport/rpc/service.ts';

/**
 * - `none`: no credentials are required.
 * - `user`: any authenticated user.
 * - `root`: a user with the root role.
 * - `keys`: a user with permission for the affected keys, checked at apply time or when they are read.
 * - `self`: root, or a user that reads its own account or roles.
 */
export type AccessLevel = 'none' | 'user' | 'root' | 'keys' | 'self';

const table = {
  '/etcdserverpb.KV/Range': 'keys',
  '/etcdserverpb.KV/RangeStream': 'keys',
  '/etcdserverpb.KV/Put': 'keys',
  '/etcdserverpb.KV/DeleteRange': 'keys',
  '/etcdserverpb.KV/Txn': 'keys',
  '/leasehold.v1.KV/Txn': 'keys',
  // Each call in a batch has the level of its own method.
  '/leasehold.v1.Batch/Call': 'none',
  '/etcdserverpb.KV/Compact': 'root',
  '/etcdserverpb.Watch/Watch': 'keys',
  '/leasehold.v1.Watch/Watch': 'keys',
  '/etcdserverpb.Lease/LeaseGrant': 'user',
  '/etcdserverpb.Lease/LeaseRevoke': 'keys',
  '/etcdserverpb.Lease/LeaseKeepAlive': 'keys',
  '/etcdserverpb.Lease/LeaseTimeToLive': 'keys',
  '/etcdserverpb.Lease/LeaseLeases': 'keys',
  '/leasehold.v1.Lease/KeepAlive': 'keys',
  '/leasehold.v1.Lease/Grant': 'user',
  '/leasehold.v1.Lease/Freeze': 'root',
  // These two leave out leases with keys that the caller may not read.
  '/leasehold.v1.Lease/Soonest': 'user',
  '/leasehold.v1.Lease/List': 'user',
  '/leasehold.v1.Lease/Explain': 'keys',
  '/leasehold.v1.Lock/HoldTimes': 'keys',
  '/v3lockpb.Lock/Lock': 'keys',
  '/v3lockpb.Lock/Unlock': 'keys',
  '/v3electionpb.Election/Campaign': 'keys',
  '/v3electionpb.Election/Proclaim': 'keys',
  '/v3electionpb.Election/Leader': 'keys',
  '/v3electionpb.Election/Observe': 'keys',
  '/v3electionpb.Election/Resign': 'keys',
  '/etcdserverpb.Cluster/MemberList': 'user',
  '/etcdserverpb.Cluster/MemberAdd': 'root',
  '/etcdserverpb.Cluster/MemberRemove': 'root',
  '/etcdserverpb.Cluster/MemberUpdate': 'root',
  '/etcdserverpb.Cluster/MemberPromote': 'root',
  '/etcdserverpb.Maintenance/Status': 'user',
  '/leasehold.v1.Cluster/Look': 'user',
  '/leasehold.v1.Cluster/EndRecovery': 'root',
  // Only root may raise and disarm alarms, which is checked at apply time.
  '/etcdserverpb.Maintenance/Alarm': 'user',
  '/etcdserverpb.Maintenance/Defragment': 'root',
  '/etcdserverpb.Maintenance/Hash': 'root',
  '/etcdserverpb.Maintenance/HashKV': 'root',
  '/etcdserverpb.Maintenance/Snapshot': 'root',
  '/etcdserverpb.Maintenance/MoveLeader': 'root',
  '/etcdserverpb.Maintenance/Downgrade': 'root',
  '/etcdserverpb.Auth/Authenticate': 'none',
  '/etcdserverpb.Auth/AuthStatus': 'none',
  '/etcdserverpb.Auth/AuthEnable': 'root',
  '/etcdserverpb.Auth/AuthDisable': 'root',
  '/etcdserverpb.Auth/UserAdd': 'root',
  '/etcdserverpb.Auth/UserGet': 'self',
  '/etcdserverpb.Auth/UserList': 'root',
  '/etcdserverpb.Auth/UserDelete': 'root',
  '/etcdserverpb.Auth/UserChangePassword': 'root',
  '/etcdserverpb.Auth/UserGrantRole': 'root',
  '/etcdserverpb.Auth/UserRevokeRole': 'root',
  '/etcdserverpb.Auth/RoleAdd': 'root',
  '/etcdserverpb.Auth/RoleGet': 'self',
  '/etcdserverpb.Auth/RoleList': 'root',
  '/etcdserverpb.Auth/RoleDelete': 'root',
  '/etcdserverpb.Auth/RoleGrantPermission': 'root',
  '/etcdserverpb.Auth/RoleRevokePermission': 'root',
  '/grpc.health.v1.Health/Check': 'none',
  '/grpc.health.v1.Health/Watch': 'none',
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo': 'none',
  '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo': 'none',
} as const satisfies Readonly<Record<string, AccessLevel>>;

export const accessLevels: ReadonlyMap<string, AccessLevel> = new Map(Object.entries(table));

/** The methods of a service, by full name. */
export type ServiceMethods = { readonly [Name in keyof typeof table]?: Method };
