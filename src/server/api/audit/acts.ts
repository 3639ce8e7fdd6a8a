/**
 * Decides which requests are administrative *acts*, which go into the audit log, and describes their objects. No
 * description has a password.
 *
 * Most methods in `acts` are always one. Deletions, transactions and revokes are not: a holder that releases its lock
 * sends the same request as an operator who takes it away. Our clients therefore *declare* an act, with the metadata
 * `administrativeKey`. For other clients, the member judges by whose lease the request ends.
 */
import { decodeScheduleValue, parseJobKey } from '../../../client/listing/jobs.ts';
import { administrativeKey, jobActs } from '../../../proto/administrative.ts';
import { leaseOfLockKey } from '../../../proto/lock-key.ts';
import { parseTeamUser, teamOfLease } from '../../../proto/team.ts';
import { libraryUserAgent } from '../../../proto/user-agent.ts';
import type { LogFields } from '../../log/logger.ts';
import type { CallContext } from '../call-context.ts';
import { parseLockId } from '../lock/http/id.ts';
import type { Member } from '../member.ts';
import type { WireType } from '../wire/codec.ts';
import { toBigInt, toNumber } from '../wire/int64.ts';
import { type Message, wire } from '../wire/messages.ts';

export interface Act {
  /** The message of the line. */
  readonly action: string;
  readonly object: LogFields;
  /** Whether a successful response shows that the request had an effect; by default it does. */
  readonly hadEffect?: (response: Uint8Array) => boolean;
}

/** Returns undefined for an ordinary request. */
export type Describe = (request: Uint8Array, ctx: CallContext, member: Member) => Act | undefined;

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const always =
  <Request>(
    action: string,
    type: WireType<Request>,
    toObject: (request: Request) => LogFields = () => ({}),
  ): Describe =>
  (request) => ({ action, object: toObject(type.decode(request)) });
const ofMember = ({ ID }: Message<'MemberRemoveRequest'>): LogFields => ({ member: toBigInt(ID) });
const ofAccount = ({ name }: { readonly name: string }): LogFields => ({ account: name });

export const acts: Readonly<Record<string, Describe>> = {
  '/etcdserverpb.KV/Txn': describeTxn,
  '/etcdserverpb.KV/DeleteRange': describeDeletion,
  '/etcdserverpb.KV/Compact': always('compaction', wire.CompactionRequest, ({ revision }) => ({
    revision: toNumber(revision),
  })),
  '/etcdserverpb.Lease/LeaseRevoke': describeRevoke,
  '/leasehold.v1.Lock/Release': describeRelease,
  '/leasehold.v1.Lease/Freeze': (request) => {
    const { forMs, why } = wire.FreezeRequest.decode(request);
    return { action: 'lease freeze', object: { seconds: toNumber(forMs) / 1_000, why } };
  },
  '/leasehold.v1.Cluster/EndRecovery': (_request, _ctx, { recoveryWait }) => ({
    action: 'recovery end',
    object: { secondsLeft: Math.ceil(recoveryWait.locksMs / 1_000) },
  }),
  '/etcdserverpb.Cluster/MemberAdd': always('member add', wire.MemberAddRequest, ({ peerURLs }) => ({
    urls: peerURLs.join(),
  })),
  '/etcdserverpb.Cluster/MemberRemove': always('member remove', wire.MemberRemoveRequest, ofMember),
  '/etcdserverpb.Cluster/MemberUpdate': always('member update', wire.MemberUpdateRequest, (request) => ({
    ...ofMember(request),
    urls: request.peerURLs.join(),
  })),
  '/etcdserverpb.Cluster/MemberPromote': always('member promote', wire.MemberPromoteRequest, ofMember),
  '/etcdserverpb.Maintenance/Alarm': (request) => {
    const { action, memberID, alarm } = wire.AlarmRequest.decode(request);
    const object = { member: toBigInt(memberID), alarm: ['NONE', 'NOSPACE', 'CORRUPT'][alarm] };
    return action === 0 ? undefined : { action: action === 1 ? 'alarm activate' : 'alarm disarm', object };
  },
  '/etcdserverpb.Maintenance/Defragment': always('defrag', wire.DefragmentRequest),
  '/etcdserverpb.Maintenance/Snapshot': (_request, _ctx, { state }) => ({
    action: 'snapshot save',
    object: { revision: state.revision },
  }),
  '/etcdserverpb.Maintenance/MoveLeader': always('move-leader', wire.MoveLeaderRequest, ({ targetID }) => ({
    member: toBigInt(targetID),
  })),
  '/etcdserverpb.Auth/AuthEnable': always('auth enable', wire.AuthEnableRequest),
  '/etcdserverpb.Auth/AuthDisable': always('auth disable', wire.AuthDisableRequest),
  '/etcdserverpb.Auth/UserAdd': always('user add', wire.AuthUserAddRequest, ofAccount),
  '/etcdserverpb.Auth/UserDelete': always('user delete', wire.AuthUserDeleteRequest, ofAccount),
  '/etcdserverpb.Auth/UserChangePassword': always('user passwd', wire.AuthUserChangePasswordRequest, ofAccount),
  '/etcdserverpb.Auth/UserGrantRole': always('user grant-role', wire.AuthUserGrantRoleRequest, ({ user, role }) => ({
    account: user,
    role,
  })),
  '/etcdserverpb.Auth/UserRevokeRole': always('user revoke-role', wire.AuthUserRevokeRoleRequest, ({ name, role }) => ({
    account: name,
    role,
  })),
  '/etcdserverpb.Auth/RoleAdd': always('role add', wire.AuthRoleAddRequest, ({ name }) => ({ role: name })),
  '/etcdserverpb.Auth/RoleDelete': always('role delete', wire.AuthRoleDeleteRequest, ({ role }) => ({ role })),
  '/etcdserverpb.Auth/RoleGrantPermission': always(
    'role grant-permission',
    wire.AuthRoleGrantPermissionRequest,
    ({ name, perm }) => ({
      role: name,
      ...(perm && { access: ['read', 'write', 'readwrite'][perm.permType], ...ofRange(perm) }),
    }),
  ),
  '/etcdserverpb.Auth/RoleRevokePermission': always(
    'role revoke-permission',
    wire.AuthRoleRevokePermissionRequest,
    (request) => ({ role: request.role, ...ofRange(request) }),
  ),
};

function ofRange({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): LogFields {
  return { key: text(key), ...(rangeEnd.length > 0 && { rangeEnd: text(rangeEnd) }) };
}

/**
 * A txn is an act only if it is declared. Its first operation shows which one: a nested txn for `leasectl del`, a write
 * of a job's schedule for `client.job`, or else the deletion of a lock's key for `client.unlock`.
 */
function describeTxn(request: Uint8Array, ctx: CallContext): Act | undefined {
  if (ctx.metadata.get(administrativeKey) === undefined) return undefined;
  const {
    requestDeleteRange: deletion,
    requestPut: put,
    requestTxn,
  } = wire.TxnRequest.decode(request).success[0] ?? {};
  if (requestTxn) return describeDataDeletion(requestTxn);
  const hadEffect = (response: Uint8Array): boolean => wire.TxnResponse.decode(response).succeeded;
  const jobAct = describeJobAct(ctx, (put ?? deletion)?.key, put?.value);
  if (jobAct !== undefined) return { ...jobAct, hadEffect };
  return deletion ? { action: 'unlock', object: ofLockKey(text(deletion.key)), hadEffect } : undefined;
}

/** `leasectl del` spares the keys of locks, and deletes the parts between them in nested txns. Logs the whole range. */
function describeDataDeletion(txn: Message<'TxnRequest'>): Act | undefined {
  const partsOf = ({ success }: Message<'TxnRequest'>): Message<'DeleteRangeRequest'>[] =>
    success.flatMap(({ requestTxn, requestDeleteRange }) =>
      requestTxn ? partsOf(requestTxn) : (requestDeleteRange ?? []),
    );
  const hasDeleted = ({ responses }: Message<'TxnResponse'>): boolean =>
    responses.some(({ responseTxn: inner, responseDeleteRange: part }) =>
      inner ? hasDeleted(inner) : toNumber(part?.deleted ?? 0) > 0,
    );
  const parts = partsOf(txn);
  const [first, last] = [parts[0], parts.at(-1)];
  if (first === undefined || last === undefined) return undefined;
  const object = ofRange({ key: first.key, rangeEnd: last.rangeEnd.length > 0 ? last.rangeEnd : last.key });
  return { action: 'del', object, hadEffect: (response) => hasDeleted(wire.TxnResponse.decode(response)) };
}

/**
 * The deletion of a range is an act if it is declared, or includes keys of locks. That of one key is an act if it is
 * declared and removes a job's schedule or a lock, or if it removes the lock of another user.
 */
function describeDeletion(request: Uint8Array, ctx: CallContext, member: Member): Act | undefined {
  const isDeclared = ctx.metadata.get(administrativeKey) !== undefined;
  const range = wire.DeleteRangeRequest.decode(request);
  const hadEffect = (response: Uint8Array): boolean => toNumber(wire.DeleteRangeResponse.decode(response).deleted) > 0;
  if (range.rangeEnd.length > 0) {
    return isDeclared || member.state.hasLockKeys(range)
      ? { action: 'del', object: ofRange(range), hadEffect }
      : undefined;
  }
  if (!isDeclared && !member.state.authorizer.enabled) return undefined;
  const jobAct = describeJobAct(ctx, range.key);
  if (jobAct !== undefined) return { ...jobAct, hadEffect };
  const key = text(range.key);
  const lease = leaseOfLockKey(key);
  const isUnlock =
    lease !== undefined && (isDeclared || isOfOtherTeam(lease, ctx) || isOfOtherUser(lease, ctx, member));
  return isUnlock ? { action: 'unlock', object: ofLockKey(key), hadEffect } : undefined;
}

/** A holder's own release is no act. */
function describeRelease(request: Uint8Array, ctx: CallContext): Act | undefined {
  const { key, lease } = parseLockId(wire.ReleaseRequest.decode(request).id);
  const hadEffect = (response: Uint8Array): boolean => wire.ReleaseResponse.decode(response).released;
  return isOfOtherTeam(lease, ctx) ? { action: 'unlock', object: ofLockKey(text(key)), hadEffect } : undefined;
}

function describeJobAct(ctx: CallContext, key: Uint8Array | undefined, value?: Uint8Array): Act | undefined {
  const action = jobActs.find((each) => each === ctx.metadata.get(administrativeKey));
  const job = action && key && parseJobKey(text(key));
  if (action === undefined || job?.isSchedule !== true) return undefined;
  const { pauses, request } = (value && decodeScheduleValue(value)) ?? {};
  const { untilMs, why } = (action === 'job pause' ? pauses?.at(-1) : undefined) ?? {};
  const { occurrence, attempt } = (action === 'job run' ? request : undefined) ?? {};
  const until = untilMs === undefined ? undefined : new Date(untilMs).toISOString();
  return { action, object: { job: job.namespace + job.name, until, why, occurrence, attempt } };
}

function ofLockKey(key: string): LogFields {
  return { lock: key.slice(0, key.lastIndexOf('/')), key };
}

/**
 * A revoke is an act if it ends the lease of another client. Our library declares that, and the ID shows whether a
 * lease is another team's. For other clients this is a guess: a lease with keys counts as another's unless the same
 * connection granted or renewed it last.
 */
function describeRevoke(request: Uint8Array, ctx: CallContext, { state, leaseCallers }: Member): Act | undefined {
  const lease = toBigInt(wire.LeaseRevokeRequest.decode(request).ID);
  const isOthers = ctx.metadata.get(administrativeKey) !== undefined || isOfOtherTeam(lease, ctx);
  if (!isOthers && ctx.metadata.get('user-agent')?.startsWith(libraryUserAgent) === true) return undefined;
  const [newest] = state.lessor.newestKeysOf(lease, 1);
  const mayBeOthers = newest !== undefined && leaseCallers.getLastRenewal(lease)?.caller.address !== ctx.peer;
  const key = newest && Buffer.from(newest.key, 'latin1').toString();
  return isOthers || mayBeOthers ? { action: 'lease revoke', object: { lease, key } } : undefined;
}

function isOfOtherTeam(lease: bigint, { caller }: CallContext): boolean {
  const team = teamOfLease(lease);
  return caller !== undefined && team !== undefined && team !== parseTeamUser(caller.user)?.number;
}

/**
 * Only a member through which the lease was granted or renewed knows its user. A team has one user for each of its
 * files, and these count as the same, so a team's lease is left to `isOfOtherTeam`.
 */
function isOfOtherUser(lease: bigint, { caller }: CallContext, { leaseCallers }: Member): boolean {
  const holder = leaseCallers.getLastRenewal(lease)?.caller.user;
  return teamOfLease(lease) === undefined && caller !== undefined && Boolean(holder) && holder !== caller.user;
}
