/**
 * etcd's Maintenance service: status, hashes, defragmentation, leadership transfer, alarms, snapshots and downgrade.
 * Invariants (docs/internals/invariants.md): D1 (replicas have identical state).
 */

import { etcdClusterVersion, etcdVersion } from '../../ops/version.ts';
import { NO_MEMBER } from '../../storage/format/entry.ts';
import type { ServiceMethods } from '../access-levels.ts';
import { ResponseHeaders } from '../header.ts';
import type { Member, MemberStatus } from '../member.ts';
import { unary } from '../method.ts';
import { errorText, rejectionError, rpcError } from '../wire/errors.ts';
import { toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import { wire } from '../wire/messages.ts';
import { readScheduler } from '../wire/read-scheduler.ts';
import { alarmMethod, alarmText } from './alarm.ts';
import { downgradeMethod } from './downgrade.ts';
import { snapshotMethod } from './snapshot.ts';

/** The minimum reported size. etcd never reports 0, and its tools divide by the size. */
const emptyStoreBytes = 4_096;

export function maintenanceService(member: Member, onBug: (error: unknown) => void): ServiceMethods {
  const headers = new ResponseHeaders(member);
  return {
    '/etcdserverpb.Maintenance/Status': unary(wire.StatusRequest, wire.StatusResponse, async () => {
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
    '/etcdserverpb.Maintenance/HashKV': unary(wire.HashKVRequest, wire.HashKVResponse, async (message, ctx) => {
      await member.whenFullyApplied();
      const hashed = await readScheduler.runSteps(
        member.state.hashKv(Math.max(0, toNumber(message.revision))),
        ctx.peer,
      );
      if (hashed.type === 'rejected') throw rejectionError(hashed.reason);
      return {
        header: headers.now(),
        hash: hashed.hash,
        compactRevision: hashed.compactRevision,
        hashRevision: hashed.revision,
      };
    }),
    '/etcdserverpb.Maintenance/MoveLeader': unary(
      wire.MoveLeaderRequest,
      wire.MoveLeaderResponse,
      async (message, ctx) => {
        if (!member.status().isLeader) throw rpcError('notLeader');
        const target = toBigInt(message.targetID);
        const transferee = member.members().find((entry) => entry.id === target);
        if (transferee === undefined || transferee.isLearner) throw rpcError('badLeaderTransferee');
        if (target !== member.header().memberId && !(await member.moveLeader(target, ctx))) {
          throw rpcError('transferTimedOut');
        }
        // etcd's response has no header either.
        return {};
      },
    ),
    '/etcdserverpb.Maintenance/Alarm': alarmMethod(member, headers),
    // etcd's response has no header either.
    '/etcdserverpb.Maintenance/Defragment': unary(wire.DefragmentRequest, wire.DefragmentResponse, async (_, ctx) => {
      await member.defragment(ctx);
      return {};
    }),
    '/etcdserverpb.Maintenance/Hash': unary(wire.HashRequest, wire.HashResponse, async () => {
      // The hash covers the whole state, including leases and alarms. It is equal on members with the same applied index (D1).
      await member.whenFullyApplied();
      const { digest, revision } = member.digest();
      return { header: headers.at(revision), hash: Number.parseInt(digest.slice(0, 8), 16) };
    }),
    '/etcdserverpb.Maintenance/Snapshot': snapshotMethod(member, onBug),
    '/etcdserverpb.Maintenance/Downgrade': downgradeMethod(member, headers),
  };
}

/** Returns `StatusResponse.errors`, using etcd's texts where they exist. */
export function statusErrors(status: MemberStatus, { suspendReason }: Member): readonly string[] {
  const leaderless = status.leader === NO_MEMBER ? [errorText('noLeader')] : [];
  const stateless = suspendReason === 'noLeader' ? ['leasehold: this member waits for the state of another'] : [];
  const damaged = status.diskDamage === undefined ? [] : [`leasehold: ${status.diskDamage}`];
  return [...leaderless, ...stateless, ...damaged, ...status.alarms.map(alarmText)];
}
