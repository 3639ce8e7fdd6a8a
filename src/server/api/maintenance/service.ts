/**
 * etcd's Maintenance service: status, hashes, defragmentation, leadership transfer, alarms, snapshots and downgrade.
 * Invariants: D1 (replicas have identical state).
 */

import { etcdClusterVersion, etcdVersion } from '../../../base/version.ts';
import { NO_MEMBER } from '../../../core/raft/entry.ts';
import type { Member, MemberStatus } from '../member.ts';
import { type Api, unary } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { errorText, rejectionError, rpcError } from '../wire/errors.ts';
import { toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import { alarmMessage, alarmText, runAlarmAction } from './alarm.ts';
import { snapshotMethod } from './snapshot.ts';

/** The minimum reported size. etcd never reports 0, and its tools divide by the size. */
const emptyStoreBytes = 4_096;
/** Indexed by etcd's DowngradeAction. */
const downgradeActions = ['validate', 'enable', 'cancel'] as const;
const [major, minor] = etcdClusterVersion.split('.').map(Number) as [number, number];

export function maintenanceService(api: Api): ServiceMethods {
  const { member, headers } = api;
  return {
    '/etcdserverpb.Maintenance/Status': unary('Status', async () => {
      const status = member.status();
      // Both sizes are equal: memory has no free pages, and a compaction frees it at once.
      const size = Math.max(status.sizeBytes, emptyStoreBytes);
      return {
        header: headers.now(),
        version: etcdVersion,
        dbSize: size,
        dbSizeInUse: size,
        leader: toInt64(status.leader),
        raftIndex: status.commitIndex,
        raftTerm: status.term,
        raftAppliedIndex: status.appliedIndex,
        errors: statusErrors(status, member),
        isLearner: status.isLearner,
        storageVersion: etcdClusterVersion,
        dbSizeQuota: status.quotaBytes,
        downgradeInfo: {},
      };
    }),
    '/etcdserverpb.Maintenance/HashKV': unary('HashKV', async (message, ctx) => {
      await member.whenFullyApplied();
      const revision = Math.max(0, toNumber(message.revision));
      const hashed = await member.scheduler.runSteps('bulk', member.state.hashKv(revision), ctx.peer);
      if (hashed.type === 'rejected') throw rejectionError(hashed.reason);
      const { hash, compactRevision } = hashed;
      return { header: headers.now(), hash, compactRevision, hashRevision: hashed.revision };
    }),
    '/etcdserverpb.Maintenance/MoveLeader': unary('MoveLeader', async (message, ctx) => {
      if (!member.status().isLeader) throw rpcError('notLeader');
      const target = toBigInt(message.targetID);
      const transferee = member.members().find((entry) => entry.id === target);
      if (transferee === undefined || transferee.isLearner) throw rpcError('badLeaderTransferee');
      if (target !== member.header().memberId && !(await member.moveLeader(target, ctx))) {
        throw rpcError('transferTimedOut');
      }
      // As in etcd, the response has no header.
      return {};
    }),
    '/etcdserverpb.Maintenance/Alarm': unary('Alarm', async (message, ctx, bytes) => {
      const alarms = await runAlarmAction(member, message, ctx, bytes);
      return { header: headers.now(), alarms: alarms.map(alarmMessage) };
    }),
    // As in etcd, the response has no header.
    '/etcdserverpb.Maintenance/Defragment': unary('Defragment', async (_, ctx) => {
      await member.defragment(ctx);
      return {};
    }),
    '/etcdserverpb.Maintenance/Hash': unary('Hash', async () => {
      // The hash covers the whole state, including leases and alarms. It is equal on members with the same applied
      // index (D1).
      await member.whenFullyApplied();
      const { digest, revision } = member.digest();
      return { header: headers.at(revision), hash: Number.parseInt(digest.slice(0, 8), 16) };
    }),
    '/etcdserverpb.Maintenance/Snapshot': snapshotMethod(api),
    // Requests are validated as in etcd. Enabling is rejected because leasehold downgrades without preparation, so
    // there is never anything to cancel.
    '/etcdserverpb.Maintenance/Downgrade': unary('Downgrade', async (message, ctx) => {
      const action = downgradeActions[message.action];
      if (action === undefined) throw rpcError('unknownAction');
      if (action !== 'cancel') {
        checkDowngradeTarget(message.version);
        await member.barrier(ctx);
      }
      if (action === 'enable') throw rpcError('noDowngrade');
      return { header: headers.now(), version: `${major}.${minor}` };
    }),
  };
}

/** The target must be the previous minor version, given in full or by its first two numbers. */
function checkDowngradeTarget(target: string): void {
  const match = /^(\d+)\.(\d+)(\.\d+(-[\w.-]*)?(\+[\w.-]*)?)?$/.exec(target);
  if (match === null) throw rpcError('wrongVersionFormat');
  if (Number(match[1]) !== major || Number(match[2]) !== minor - 1) throw rpcError('invalidTargetVersion');
}

/** Returns `StatusResponse.errors`, using etcd's texts where they exist. */
export function statusErrors(status: MemberStatus, { suspendReason, catchUp }: Member): readonly string[] {
  const leaderless = status.leader === NO_MEMBER ? [errorText('noLeader')] : [];
  const awaitingSnapshot =
    suspendReason === 'noLeader' ? ['leasehold: this member waits for the state of another'] : [];
  const behind = catchUp.refusal === undefined ? [] : [errorText(catchUp.refusal)];
  const damaged = status.diskDamage === undefined ? [] : [`leasehold: ${status.diskDamage}`];
  const diverged = status.hasDiverged === true ? ['leasehold: the history of this member has diverged'] : [];
  return [...leaderless, ...awaitingSnapshot, ...behind, ...damaged, ...diverged, ...status.alarms.map(alarmText)];
}
