/** etcd's Maintenance service: status, hashes, moving the leader. Alarms are in `alarm.ts`, snapshots in `snapshot.ts`. */

import { etcdClusterVersion, etcdVersion } from '../ops/version.ts';
import { NO_MEMBER } from '../store/entry.ts';
import { errorText, refusalError, rpcError } from '../wire/errors.ts';
import { bigintOf, int64Of, numberOf } from '../wire/int64.ts';
import { wire } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import { alarmMethod, alarmText } from './alarm.ts';
import { downgradeMethod } from './downgrade.ts';
import { Headers } from './header.ts';
import type { Member, MemberStatus } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';
import { snapshotMethod } from './snapshot.ts';

/** Size of an empty store. etcd's is never 0, and its tools divide by it. */
const emptyStoreBytes = 4_096;

/** `onBug`: see `toRpcError`. */
export function maintenanceService(member: Member, onBug: (error: unknown) => void): Served {
  const headers = new Headers(member);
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
        leader: int64Of(status.leader),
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
      await member.whole();
      const hashed = await readTurns.work(member.state.hashingKv(Math.max(0, numberOf(message.revision))), ctx.peer);
      if (hashed.type === 'refused') throw refusalError(hashed.refusal);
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
        const target = bigintOf(message.targetID);
        const known = member.members().find((entry) => entry.id === target);
        if (known === undefined || known.isLearner) throw rpcError('badLeaderTransferee');
        if (target !== member.header().memberId && !(await member.moveLeader(target, ctx))) {
          throw rpcError('transferTimedOut');
        }
        // Without a header, as etcd's.
        return {};
      },
    ),
    '/etcdserverpb.Maintenance/Alarm': alarmMethod(member, headers),
    // Without a header, as etcd's.
    '/etcdserverpb.Maintenance/Defragment': unary(wire.DefragmentRequest, wire.DefragmentResponse, async (_, ctx) => {
      await member.defragment(ctx);
      return {};
    }),
    '/etcdserverpb.Maintenance/Hash': unary(wire.HashRequest, wire.HashResponse, async () => {
      // Covers the whole state, with leases and alarms: equal on members that have applied the same (D1).
      await member.whole();
      const { digest, revision } = member.digest();
      return { header: headers.at(revision), hash: Number.parseInt(digest.slice(0, 8), 16) };
    }),
    '/etcdserverpb.Maintenance/Snapshot': snapshotMethod(member, onBug),
    '/etcdserverpb.Maintenance/Downgrade': downgradeMethod(member, headers),
  };
}

/** Errors in StatusResponse, in etcd's words where it has any. */
export function statusErrors(status: MemberStatus, { withheld }: Member): readonly string[] {
  const unled = status.leader === NO_MEMBER ? [errorText('noLeader')] : [];
  const stateless = withheld === 'noLeader' ? ['leasehold: this member waits for the state of another'] : [];
  const damaged = status.diskDamage === undefined ? [] : [`leasehold: ${status.diskDamage}`];
  return [...unled, ...stateless, ...damaged, ...status.alarms.map(alarmText)];
}
