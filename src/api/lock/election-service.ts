/**
 * etcd's Election service, built on `LockQueues`. "Leader" here means the client that won the election, not the Raft leader. Its key is the
 * oldest and holds the proclaimed value, which a former leader cannot change (F5). Every error has code Unknown, as in etcd.
 * Invariants (docs/internals/invariants.md): F5 (former election leaders cannot proclaim).
 */

import { type LeaseId, NO_LEASE } from '../../state/commands/command.ts';
import { leaveCommand, oldestKeyRange, queuePrefix } from '../../state/lock/queue.ts';
import type { ServiceMethods } from '../access-levels.ts';
import type { Admission } from '../admission/admission.ts';
import { ResponseHeaders } from '../header.ts';
import { openAuthorizedRange, readInSteps } from '../kv/read.ts';
import type { Member } from '../member.ts';
import { unary, write } from '../method.ts';
import { keyValueMessage, normalizeBytes } from '../wire/convert.ts';
import { rejectionError, rpcError, withUnknownCode } from '../wire/errors.ts';
import { toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import { type LeaderKeyMessage, lockWire } from '../wire/lock-messages.ts';
import type { CallContext } from '../wire/transport.ts';
import { proclaim } from './acquire-call.ts';
import { ObserveStream } from './observe-stream.ts';
import type { LockQueues } from './queues.ts';

export function electionService(member: Member, admission: Admission, queues: LockQueues): ServiceMethods {
  const headers = new ResponseHeaders(member);
  return {
    '/v3electionpb.Election/Campaign': unary(
      lockWire.CampaignRequest,
      lockWire.CampaignResponse,
      (message, ctx, bytes) =>
        withUnknownCode(async () => {
          const [name, value] = [normalizeBytes(message.name), normalizeBytes(message.value)];
          const requested = toBigInt(message.lease);
          const acquisition = await queues.acquire({ name, lease: requested, value, replacesValue: true, bytes }, ctx);
          if (acquisition === 'gone')
            throw rpcError((await leaseExists(member, requested, ctx)) ? 'electionNotLeader' : 'leaseNotFound');
          const { key, token, lease, joinRevision } = acquisition;
          return { header: headers.at(joinRevision), leader: { name, key, rev: token, lease: toInt64(lease) } };
        }),
    ),
    '/v3electionpb.Election/Proclaim': unary(
      lockWire.ProclaimRequest,
      lockWire.ProclaimResponse,
      (message, ctx, bytes) =>
        withUnknownCode(async () => {
          const { key, createRevision, ...leader } = parseLeaderKey(message.leader);
          // etcd's server grants a lease if the request names none, and attaches the key to it.
          const lease = leader.lease === NO_LEASE ? await queues.grant(ctx) : leader.lease;
          const revision = await proclaim(
            member,
            { key, createRevision, lease },
            normalizeBytes(message.value),
            ctx,
            bytes,
          );
          if (revision === undefined) throw rpcError('electionNotLeader');
          return { header: headers.at(revision) };
        }),
    ),
    '/v3electionpb.Election/Leader': unary(lockWire.LeaderRequest, lockWire.LeaderResponse, ({ name }, ctx) =>
      withUnknownCode(async () => {
        await member.barrier(ctx);
        const requested = oldestKeyRange(queuePrefix(normalizeBytes(name)));
        const { result: found, revision } = await readInSteps(member, admission, ctx, (state) =>
          openAuthorizedRange(state, ctx, requested),
        );
        if (found.type === 'rejected') throw rejectionError(found.reason);
        const [kv] = found.kvs;
        if (kv === undefined) throw rpcError('electionNoLeader');
        return { header: headers.at(revision), kv: keyValueMessage(kv) };
      }),
    ),
    '/v3electionpb.Election/Observe': {
      kind: 'serverStream',
      call: (request, outgoing, ctx) => {
        const { name } = lockWire.LeaderRequest.decode(request);
        new ObserveStream(member, queuePrefix(normalizeBytes(name)), outgoing, ctx);
      },
    },
    '/v3electionpb.Election/Resign': unary(lockWire.ResignRequest, lockWire.ResignResponse, (message, ctx, bytes) =>
      withUnknownCode(async () => {
        const { key, createRevision } = parseLeaderKey(message.leader);
        const { revision } = await write(member, leaveCommand(key, createRevision), 'txn', ctx, bytes);
        return { header: headers.at(revision) };
      }),
    ),
  };
}

function parseLeaderKey(leader: LeaderKeyMessage | null): {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly lease: LeaseId;
} {
  if (leader === null) throw rpcError('leaderFieldMissing');
  if (leader.key.length === 0) throw rpcError('emptyKey');
  return { key: leader.key, createRevision: toNumber(leader.rev), lease: toBigInt(leader.lease) };
}

/** Whether the caller's lease still exists after its key was deleted. */
async function leaseExists(member: Member, lease: LeaseId, ctx: CallContext): Promise<boolean> {
  return lease !== NO_LEASE && (await member.timeToLive(lease, ctx)).type !== 'gone';
}
