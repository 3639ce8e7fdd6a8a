/**
 * etcd's Election service on the queue of `services/queues.ts`. The first key's value is what its leader proclaims. Every error has code
 * Unknown, as in etcd. F5: a past leader changes nothing.
 */

import { leaveCommand, oldestIn, queuePrefix } from '../lock/queue.ts';
import { type LeaseId, NO_LEASE } from '../state/command.ts';
import { bytesOf, keyValueMessage } from '../wire/convert.ts';
import { refusalError, rpcError, unknownErrors } from '../wire/errors.ts';
import { bigintOf, int64Of, numberOf } from '../wire/int64.ts';
import { type LeaderKeyMessage, queueWire } from '../wire/queue-messages.ts';
import type { CallContext } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import { Headers } from './header.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';
import { ObserveStream } from './observe-stream.ts';
import { proclaim } from './queue-call.ts';
import type { Queues } from './queues.ts';
import { openFor, steppedRead } from './stepped-reads.ts';
import { write } from './write.ts';

export function electionService(member: Member, admission: Admission, queues: Queues): Served {
  const headers = new Headers(member);
  return {
    '/v3electionpb.Election/Campaign': unary(
      queueWire.CampaignRequest,
      queueWire.CampaignResponse,
      (message, ctx, bytes) =>
        unknownErrors(async () => {
          const [name, value] = [bytesOf(message.name), bytesOf(message.value)];
          const asked = bigintOf(message.lease);
          const turn = await queues.turn({ name, lease: asked, value, proclaims: true, bytes }, ctx);
          if (turn === 'gone')
            throw rpcError((await lives(member, asked, ctx)) ? 'electionNotLeader' : 'leaseNotFound');
          const { key, token, lease, enteredAt } = turn;
          return { header: headers.at(enteredAt), leader: { name, key, rev: token, lease: int64Of(lease) } };
        }),
    ),
    '/v3electionpb.Election/Proclaim': unary(
      queueWire.ProclaimRequest,
      queueWire.ProclaimResponse,
      (message, ctx, bytes) =>
        unknownErrors(async () => {
          const { key, createRevision, ...leader } = leaderOf(message.leader);
          // etcd's server opens a session for a leader without a lease, and attaches the key to it.
          const lease = leader.lease === NO_LEASE ? await queues.grant(ctx) : leader.lease;
          const revision = await proclaim(member, { key, createRevision, lease }, bytesOf(message.value), ctx, bytes);
          if (revision === undefined) throw rpcError('electionNotLeader');
          return { header: headers.at(revision) };
        }),
    ),
    '/v3electionpb.Election/Leader': unary(queueWire.LeaderRequest, queueWire.LeaderResponse, ({ name }, ctx) =>
      unknownErrors(async () => {
        await member.barrier(ctx);
        const asked = oldestIn(queuePrefix(bytesOf(name)));
        const { result: found, revision } = await steppedRead(member, admission, ctx, (state) =>
          openFor(state, ctx, asked),
        );
        if (found.type === 'refused') throw refusalError(found.refusal);
        const [kv] = found.kvs;
        if (kv === undefined) throw rpcError('electionNoLeader');
        return { header: headers.at(revision), kv: keyValueMessage(kv) };
      }),
    ),
    '/v3electionpb.Election/Observe': {
      kind: 'serverStream',
      call: (request, outgoing, ctx) => {
        const { name } = queueWire.LeaderRequest.decode(request);
        new ObserveStream(member, queuePrefix(bytesOf(name)), outgoing, ctx);
      },
    },
    '/v3electionpb.Election/Resign': unary(queueWire.ResignRequest, queueWire.ResignResponse, (message, ctx, bytes) =>
      unknownErrors(async () => {
        const { key, createRevision } = leaderOf(message.leader);
        const { revision } = await write(member, leaveCommand(key, createRevision), 'txn', ctx, bytes);
        return { header: headers.at(revision) };
      }),
    ),
  };
}

function leaderOf(leader: LeaderKeyMessage | null): {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly lease: LeaseId;
} {
  if (leader === null) throw rpcError('leaderFieldMissing');
  if (leader.key.length === 0) throw rpcError('emptyKey');
  return { key: leader.key, createRevision: numberOf(leader.rev), lease: bigintOf(leader.lease) };
}

/** Whether the caller's lease outlived its key. */
async function lives(member: Member, lease: LeaseId, ctx: CallContext): Promise<boolean> {
  return lease !== NO_LEASE && (await member.timeToLive(lease, ctx)).type !== 'gone';
}
