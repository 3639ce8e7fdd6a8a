/**
 * Decides which requests are administrative *acts*, which go into the audit log, and describes their objects. No
 * description has a password.
 *
 * Most methods in `acts` are always acts. Deletions, transactions and revokes are not: a holder that releases its lock
 * sends the same request as an operator who takes it away. Our clients therefore *declare* an act, with the metadata
 * `administrativeKey`. For other clients, the member judges by whose lease the request ends.
 */
import { decodeScheduleValue, parseJobKey } from '../../../client/listing/jobs.ts';
import { administrativeKey, jobActs } from '../../../proto/administrative.ts';
import { AlarmAction } from '../../../proto/generated/enums.ts';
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
    if (action === AlarmAction.GET) return undefined;
    return { action: action === AlarmAction.ACTIVATE ? 'alarm activate' : 'alarm disarm', object };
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
 * A txn is an act only if it is declared. The value of `administrativeKey` and the first operation show which act:
 *
 *     sender           value               first operation on success                   action
 *     leasectl del     'true'              a nested txn (`client/kv/around-locks.ts`)   del
 *     client.job       one of `jobActs`    a put or deletion of the job's schedule      the value
 *     client.unlock    'true'              the deletion of a lock's key                 unlock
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
  // The last part may be a single key. A range excludes its end, so this one ends at the key after that.
  const rangeEnd = last.rangeEnd.length > 0 ? last.rangeEnd : Buffer.concat([last.key, Buffer.of(0)]);
  const object = ofRange({ key: first.key, rangeEnd });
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
  // Without authentication there are no users or teams, so nothing else shows that a lock is another's.
  if (!isDeclared && !member.state.authorizer.enabled) return undefined;
  const jobAct = describeJobAct(ctx, range.key);
  if (jobAct !== undefined) return { ...jobAct, hadEffect };
  const key = text(range.key);
  const lease = leaseOfLockKey(key);
  const isUnlock =
    lease !== undefined && (isDeclared || isOfOtherTeam(lease, ctx) || isOfOtherUser(lease, ctx, member));
  return isUnlock ? { action: 'unlock', object: ofLockKey(key), hadEffect } : undefined;
}

/** The release of an HTTP lock counts as its holder's own, and is no act, unless the lock is another team's. */
function describeRelease(request: Uint8Array, ctx: CallContext): Act | undefined {
  const { key, lease } = parseLockId(wire.ReleaseRequest.decode(request).id);
  const hadEffect = (response: Uint8Array): boolean => wire.ReleaseResponse.decode(response).released;
  return isOfOtherTeam(lease, ctx) ? { action: 'unlock', object: ofLockKey(text(key)), hadEffect } : undefined;
}

/** Describes a declared write of a job's schedule. `value` is the new schedule, and is absent for a deletion. */
function describeJobAct(ctx: CallContext, key: Uint8Array | undefined, value?: Uint8Array): Act | undefined {
  const action = jobActs.find((each) => each === ctx.metadata.get(administrativeKey));
  if (action === undefined || key === undefined) return undefined;
  const job = parseJobKey(text(key));
  if (job?.isSchedule !== true) return undefined;
  const schedule = value && decodeScheduleValue(value);
  const newPause = action === 'job pause' ? schedule?.pauses?.at(-1) : undefined;
  const requestedRun = action === 'job run' ? schedule?.request : undefined;
  const until = newPause?.untilMs === undefined ? undefined : new Date(newPause.untilMs).toISOString();
  const { occurrence, attempt } = requestedRun ?? {};
  return { action, object: { job: job.namespace + job.name, until, why: newPause?.why, occurrence, attempt } };
}

function ofLockKey(key: string): LogFields {
  return { lock: key.slice(0, key.lastIndexOf('/')), key };
}

/**
 * A revoke is an act if it ends the lease of another client. The first case that applies decides:
 * 1. It is declared, or the lease's ID shows another team: it is an act.
 * 2. It comes from our library, which would have declared it: it is none.
 * 3. Otherwise the member guesses. A lease with keys counts as another's, unless this connection was the last to grant
 *    or renew it here. So one that was granted and renewed only through other members counts as another's too.
 */
function describeRevoke(request: Uint8Array, ctx: CallContext, { state, leaseCallers }: Member): Act | undefined {
  const lease = toBigInt(wire.LeaseRevokeRequest.decode(request).ID);
  const isSurelyOthers = ctx.metadata.get(administrativeKey) !== undefined || isOfOtherTeam(lease, ctx);
  const isFromLibrary = ctx.metadata.get('user-agent')?.startsWith(libraryUserAgent) === true;
  if (!isSurelyOthers && isFromLibrary) return undefined;
  const [newest] = state.lessor.newestKeysOf(lease, 1);
  const mayBeOthers = newest !== undefined && leaseCallers.getLastRenewal(lease)?.caller.address !== ctx.peer;
  const key = newest && Buffer.from(newest.key, 'latin1').toString();
  return isSurelyOthers || mayBeOthers ? { action: 'lease revoke', object: { lease, key } } : undefined;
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
