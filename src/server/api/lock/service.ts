/**
 * etcd's Lock and Election services, both built on `LockQueues`. The create revision of a lock's key is its fencing
 * token (F1, F3). "Leader" here means the client that won an election, not the Raft leader. Its key is the oldest and
 * holds the proclaimed value, which a former leader cannot change (F5).
 * Invariants: F1 (fencing tokens increase), F3 (one owner per lock), F5 (former election leaders cannot proclaim).
 */

import { byteString, emptyBytes } from '../../../base/bytes.ts';
import { leaveCommand, oldestKeyRange, proclaimCommand, queuePrefix } from '../../../core/state/lock/queue.ts';
import { type LeaseId, NO_LEASE } from '../../../core/store/commands/command.ts';
import { leaseOfLockKey, parseLockKey } from '../../../proto/lock-key.ts';
import type { Method } from '../../../transport/rpc/service.ts';
import { RpcError } from '../../../transport/rpc/status.ts';
import { explainTeamDenial } from '../auth/team-leases.ts';
import type { CallContext } from '../call-context.ts';
import { readRange } from '../kv/read.ts';
import { checkDeleteRange } from '../kv/validate.ts';
import type { Member } from '../member.ts';
import { type Api, type UnaryHandler, unary, write } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import type { Sparse } from '../wire/codec.ts';
import { keyValueMessage, normalizeBytes } from '../wire/convert.ts';
import { rpcError, UnavailableError, unavailableError, unknownError } from '../wire/errors.ts';
import { toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import { type Message, type RpcName, wire } from '../wire/messages.ts';
import type { AcquireResult } from './acquire-call.ts';
import { ObserveStream } from './observe-stream.ts';
import type { LockQueues } from './queues.ts';

export function lockService({ member, headers }: Api, queues: LockQueues): ServiceMethods {
  const toResponse = (acquisition: AcquireResult): Sparse<Message<'LockResponse'>> => {
    if (acquisition === 'gone') throw rpcError('sessionExpired');
    return { header: headers.at(acquisition.acquireRevision), key: acquisition.key };
  };
  return {
    '/v3lockpb.Lock/Lock': lockUnary('Lock', (message, ctx, requestBytes) => {
      const [name, lease] = [normalizeBytes(message.name), toBigInt(message.lease)];
      const request = { name, lease, value: undefined, requestBytes };
      return queues.acquire(request, ctx).then(toResponse);
    }),
    '/v3lockpb.Lock/Unlock': lockUnary('Unlock', async ({ key }, ctx, requestBytes) => {
      const request = { key, rangeEnd: emptyBytes, prevKv: false };
      checkDeleteRange(request);
      const { revision } = await write(member, { type: 'deleteRange', ...request }, 'deleteRange', ctx, requestBytes);
      return { header: headers.at(revision) };
    }),
  };
}

export function electionService(api: Api, queues: LockQueues): ServiceMethods {
  const { member, headers } = api;
  return {
    '/v3electionpb.Election/Campaign': lockUnary('Campaign', async (message, ctx, requestBytes) => {
      const [name, value] = [normalizeBytes(message.name), normalizeBytes(message.value)];
      const request = { name, lease: toBigInt(message.lease), value, requestBytes };
      const acquisition = await queues.acquire(request, ctx);
      if (acquisition === 'gone') {
        throw rpcError((await leaseExists(member, request.lease, ctx)) ? 'electionNotLeader' : 'leaseNotFound');
      }
      const { key, token, lease, joinRevision } = acquisition;
      return { header: headers.at(joinRevision), leader: { name, key, rev: token, lease: toInt64(lease) } };
    }),
    '/v3electionpb.Election/Proclaim': lockUnary('Proclaim', async (message, ctx, requestBytes) => {
      const leader = parseLeaderKey(message.leader);
      // etcd's server grants a lease if the request names none, and attaches the key to it.
      const given = leader.lease === NO_LEASE ? await queues.grant(ctx) : leader.lease;
      const lease = leaseThatKeepsPlace(leader.key, given);
      const command = proclaimCommand(leader.key, leader.createRevision, normalizeBytes(message.value), lease);
      const { result, revision } = await write(member, command, 'txn', ctx, requestBytes);
      if (!result.succeeded) throw rpcError('electionNotLeader');
      return { header: headers.at(revision) };
    }),
    '/v3electionpb.Election/Leader': lockUnary('Leader', async ({ name }, ctx) => {
      await member.barrier(ctx);
      const { result, revision } = await readRange(api, ctx, oldestKeyRange(queuePrefix(normalizeBytes(name))));
      const [kv] = result.kvs;
      if (kv === undefined) throw rpcError('electionNoLeader');
      return { header: headers.at(revision), kv: keyValueMessage(kv) };
    }),
    '/v3electionpb.Election/Observe': {
      kind: 'serverStream',
      call: (request, outgoing, ctx) => {
        const { name } = wire.LeaderRequest.decode(request);
        new ObserveStream(api, queuePrefix(normalizeBytes(name)), outgoing, ctx);
      },
    },
    '/v3electionpb.Election/Resign': lockUnary('Resign', async (message, ctx, requestBytes) => {
      const { key, createRevision } = parseLeaderKey(message.leader);
      const { revision } = await write(member, leaveCommand(key, createRevision), 'txn', ctx, requestBytes);
      return { header: headers.at(revision) };
    }),
  };
}

/** Like `unary`, but the handler's errors get the code Unknown, as in etcd. `handler` must not throw, only reject. */
function lockUnary<Name extends RpcName>(name: Name, handler: NoInfer<UnaryHandler<Name>>): Method {
  return unary<Name>(name, (message, ctx, requestBytes) =>
    handler(message, ctx, requestBytes).catch((error: unknown) => throwUnknown(error, ctx)),
  );
}

function throwUnknown(error: unknown, { caller }: CallContext): never {
  const denial = explainTeamDenial(error, caller);
  if (denial !== undefined) throw denial;
  if (error instanceof UnavailableError) throw unknownError(unavailableError(error.reason));
  throw error instanceof RpcError && !endsWaitOnThisMember(error) ? unknownError(error) : error;
}

/** These errors keep their code, because clients retry on another member only after Unavailable. */
function endsWaitOnThisMember({ message }: RpcError): boolean {
  return message === rpcError('memberLacksSpace').message || message === rpcError('memberLags').message;
}

function parseLeaderKey(leader: Message<'LeaderKey'> | null) {
  if (leader === null) throw rpcError('leaderFieldMissing');
  if (leader.key.length === 0) throw rpcError('emptyKey');
  return { key: leader.key, createRevision: toNumber(leader.rev), lease: toBigInt(leader.lease) };
}

/** A key that is named after a short, chosen lease ID stays with that lease. With another, it would count as data. */
function leaseThatKeepsPlace(key: Uint8Array, lease: LeaseId): LeaseId {
  const text = byteString(key);
  return parseLockKey(text, lease, true) === undefined ? (leaseOfLockKey(text) ?? lease) : lease;
}

/** Whether the caller's lease still exists after its key was deleted. */
async function leaseExists(member: Member, lease: LeaseId, ctx: CallContext): Promise<boolean> {
  return lease !== NO_LEASE && (await member.timeToLive(lease, ctx)).type !== 'gone';
}
