/**
 * Implements etcd's `hasleader: true` metadata, with which a client asks to fail instead of waiting for a leader. A
 * member without a leader rejects such RPCs, and ends their open streams after three election timeouts.
 *
 * A member can also be *cut off*: it may still know a leader, but broken peer links or a hung disk keep it from
 * serving. It then ends those streams with a timeout, so that clients resume on another member. Which new RPCs it
 * rejects depends on how clients react, so there are three checks.
 * Invariants: V13 (leases survive one faulty member).
 */

import { NO_MEMBER } from '../../../core/raft/entry.ts';
import type { Outgoing } from '../../../transport/rpc/service.ts';
import { type RpcError, TryAnotherMember } from '../../../transport/rpc/status.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import type { Interceptor } from '../method.ts';
import { rpcError } from '../wire/errors.ts';
import { type Check, OpenStreams, withCheck } from './check.ts';

const hasLeaderKey = 'hasleader';
const keepAliveMethod = '/etcdserverpb.Lease/LeaseKeepAlive';
/** Streams end after this many consecutive checks without a leader, one election timeout apart. */
const leaderlessChecksMax = 3;

export function checkLeader(member: Member): Interceptor {
  const isLeaderless = (): boolean => member.leader === NO_MEMBER;
  const streams: OpenStreams = new OpenStreams(() => {
    let leaderlessChecks = 0;
    return member.clock.every(member.options.electionTimeoutMs, () => {
      leaderlessChecks = isLeaderless() || member.isCutOff ? leaderlessChecks + 1 : 0;
      if (leaderlessChecks < leaderlessChecksMax) return;
      for (const { outgoing } of streams.all()) outgoing.fail(rpcError(isLeaderless() ? 'noLeader' : 'timedOut'));
    });
  });
  const onStream = (outgoing: Outgoing, ctx: CallContext): void => {
    if (requiresLeader(ctx)) streams.add(outgoing, ctx);
  };

  // On a member that is cut off, a write would only time out. Its outcome would be unknown, and its client could not
  // repeat it on another member. So unary RPCs and leasehold's streams are rejected there too.
  const checkCall: Check = (ctx) =>
    requiresLeader(ctx) && (member.isCutOff || isLeaderless()) ? rpcError('noLeader') : undefined;

  // etcd notices a dead leader only after an election timeout, and accepts the streams that its clients reopen in that
  // time. Members here notice it at once, but must accept them too: Go's client gives up a watch after "no leader".
  const checkEtcdStream: Check = (ctx) =>
    isLeaderless() && !lostLeaderRecently(member) && requiresLeader(ctx) ? rpcError('noLeader') : undefined;

  // A member that is cut off cannot renew leases. It refuses every keep-alive stream, with or without `hasleader`, in a
  // way that lets gRPC retry on another member at once (V13). Go's clientv3 does not retry, because it commits to the
  // stream as soon as it has opened it. `Reconnects` makes that client unlikely to pick this member.
  const checkKeepAlive: Check = (ctx) => {
    if (!member.isCutOff) return checkEtcdStream(ctx);
    const { code, message } = checkEtcdStream(ctx) ?? cutOffError(ctx);
    return new TryAnotherMember(code, message);
  };

  return (method, name) => {
    if (name === keepAliveMethod) return withCheck(method, checkKeepAlive, onStream);
    const isEtcdStream = method.kind !== 'unary' && !name.startsWith('/leasehold.');
    return withCheck(method, isEtcdStream ? checkEtcdStream : checkCall, onStream);
  };
}

function lostLeaderRecently({ leaseHistory, options }: Member): boolean {
  const change = leaseHistory.incidents.findLast(({ type }) => type === 'leader');
  return change !== undefined && leaseHistory.hostMs - change.atMs < options.electionTimeoutMs;
}

/**
 * The error of a keep-alive stream on a cut-off member. "No leader" would end the keep-alives of Go clients that set
 * `hasleader`, so these get a timeout.
 */
export function cutOffError(ctx: CallContext): RpcError {
  return rpcError(requiresLeader(ctx) ? 'timedOut' : 'noLeader');
}

function requiresLeader(ctx: CallContext): boolean {
  return ctx.metadata.get(hasLeaderKey) === 'true';
}
