/**
 * How the interceptors treat each method. A method that one of them overlooks would be served without a check, or would
 * write without fair admission. So every column is required, and `ServiceMethods` accepts only the methods listed here.
 */
import { assert } from '../../base/assert.ts';
import type { Method } from '../../transport/rpc/service.ts';

/**
 * What a caller needs when authentication is enabled.
 *
 * - `none`: no credentials.
 * - `user`: to be any authenticated user.
 * - `root`: the root role.
 * - `keys`: permission for the affected keys, checked at apply time or when they are read.
 * - `self`: root, or to read its own account or roles.
 */
export type AccessLevel = 'none' | 'user' | 'root' | 'keys' | 'self';

export interface RpcTraits {
  readonly access: AccessLevel;
  /**
   * - `write`, `txn`: waits in the fair queue, with the cost of a single write or of a transaction.
   * - `lock`: may wait indefinitely, and is admitted by `LockQueues`.
   * - `watcher`: stays open indefinitely, and counts as a watcher.
   * - `counted`: only counts against the shared limits. Use it for reads and for an operator's rare writes.
   */
  readonly admission: 'write' | 'txn' | 'lock' | 'watcher' | 'counted';
  /** A member that catches up serves the methods that examine or maintain it. `checkCatchUp` decides on the others. */
  readonly catchUp: 'served' | 'held';
  /** Whether a learner serves it too: always, never, or for a serializable request. */
  readonly servedBy: 'learner' | 'voter' | 'serializable';
  /** A batch may carry unary methods that end soon, and need no connection of their own. */
  readonly transport: 'batch' | 'alone';
}

type Row = readonly [
  RpcTraits['access'],
  RpcTraits['admission'],
  RpcTraits['catchUp'],
  RpcTraits['servedBy'],
  RpcTraits['transport'],
];

const table = {
  '/etcdserverpb.KV/Range': ['keys', 'counted', 'held', 'serializable', 'batch'],
  '/etcdserverpb.KV/RangeStream': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.KV/Put': ['keys', 'write', 'held', 'voter', 'batch'],
  '/etcdserverpb.KV/DeleteRange': ['keys', 'write', 'held', 'voter', 'batch'],
  '/etcdserverpb.KV/Txn': ['keys', 'txn', 'held', 'voter', 'batch'],
  '/leasehold.v1.KV/Txn': ['keys', 'txn', 'held', 'voter', 'batch'],
  // Each call in a batch has the level of its own method.
  '/leasehold.v1.Batch/Call': ['none', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.KV/Compact': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Watch/Watch': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/leasehold.v1.Watch/Watch': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Lease/LeaseGrant': ['user', 'write', 'held', 'voter', 'batch'],
  '/etcdserverpb.Lease/LeaseRevoke': ['keys', 'write', 'held', 'voter', 'batch'],
  '/etcdserverpb.Lease/LeaseKeepAlive': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Lease/LeaseTimeToLive': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Lease/LeaseLeases': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/leasehold.v1.Lease/KeepAlive': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/leasehold.v1.Lease/Grant': ['user', 'write', 'held', 'voter', 'batch'],
  '/leasehold.v1.Lease/Freeze': ['root', 'counted', 'held', 'voter', 'alone'],
  // These two leave out leases with keys that the caller may not read.
  '/leasehold.v1.Lease/Soonest': ['user', 'counted', 'served', 'voter', 'alone'],
  '/leasehold.v1.Lease/List': ['user', 'counted', 'held', 'voter', 'alone'],
  '/leasehold.v1.Lease/Explain': ['keys', 'counted', 'served', 'voter', 'alone'],
  '/leasehold.v1.Lock/Acquire': ['keys', 'lock', 'held', 'voter', 'alone'],
  '/leasehold.v1.Lock/Renew': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/leasehold.v1.Lock/Release': ['keys', 'write', 'held', 'voter', 'alone'],
  '/leasehold.v1.Lock/HoldTimes': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/v3lockpb.Lock/Lock': ['keys', 'lock', 'held', 'voter', 'alone'],
  '/v3lockpb.Lock/Unlock': ['keys', 'write', 'held', 'voter', 'alone'],
  '/v3electionpb.Election/Campaign': ['keys', 'lock', 'held', 'voter', 'alone'],
  '/v3electionpb.Election/Proclaim': ['keys', 'write', 'held', 'voter', 'alone'],
  '/v3electionpb.Election/Leader': ['keys', 'counted', 'held', 'voter', 'alone'],
  '/v3electionpb.Election/Observe': ['keys', 'watcher', 'held', 'voter', 'alone'],
  '/v3electionpb.Election/Resign': ['keys', 'write', 'held', 'voter', 'alone'],
  '/etcdserverpb.Cluster/MemberList': ['user', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Cluster/MemberAdd': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Cluster/MemberRemove': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Cluster/MemberUpdate': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Cluster/MemberPromote': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Maintenance/Status': ['user', 'counted', 'served', 'learner', 'alone'],
  '/leasehold.v1.Cluster/Look': ['user', 'counted', 'served', 'learner', 'alone'],
  '/leasehold.v1.Cluster/EndRecovery': ['root', 'counted', 'held', 'voter', 'alone'],
  // Only root may raise and disarm alarms, which is checked at apply time.
  '/etcdserverpb.Maintenance/Alarm': ['user', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Maintenance/Defragment': ['root', 'counted', 'served', 'voter', 'alone'],
  '/etcdserverpb.Maintenance/Hash': ['root', 'counted', 'served', 'voter', 'alone'],
  '/etcdserverpb.Maintenance/HashKV': ['root', 'counted', 'served', 'voter', 'alone'],
  '/etcdserverpb.Maintenance/Snapshot': ['root', 'counted', 'held', 'learner', 'alone'],
  '/etcdserverpb.Maintenance/MoveLeader': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Maintenance/Downgrade': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/Authenticate': ['none', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/AuthStatus': ['none', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/AuthEnable': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/AuthDisable': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/UserAdd': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/UserGet': ['self', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/UserList': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/UserDelete': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/UserChangePassword': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/UserGrantRole': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/UserRevokeRole': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/RoleAdd': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/RoleGet': ['self', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/RoleList': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/RoleDelete': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/RoleGrantPermission': ['root', 'counted', 'held', 'voter', 'alone'],
  '/etcdserverpb.Auth/RoleRevokePermission': ['root', 'counted', 'held', 'voter', 'alone'],
  '/grpc.health.v1.Health/Check': ['none', 'counted', 'served', 'learner', 'alone'],
  '/grpc.health.v1.Health/Watch': ['none', 'watcher', 'served', 'learner', 'alone'],
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo': ['none', 'counted', 'served', 'learner', 'alone'],
  '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo': ['none', 'counted', 'served', 'learner', 'alone'],
} as const satisfies Readonly<Record<string, Row>>;

export const rpcTraits: ReadonlyMap<string, RpcTraits> = new Map(
  Object.entries(table).map(([name, [access, admission, catchUp, servedBy, transport]]) => [
    name,
    { access, admission, catchUp, servedBy, transport },
  ]),
);

export function traitsOf(name: string): RpcTraits {
  const traits = rpcTraits.get(name);
  assert(traits !== undefined, 'A1: every method must have an access level');
  return traits;
}

/** The methods of a service, by full name. */
export type ServiceMethods = { readonly [Name in keyof typeof table]?: Method };
