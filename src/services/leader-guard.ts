/**
 * Implements `hasleader: true` in a call's metadata (etcd: v3rpc/interceptor.go). A member that knows no leader refuses such calls and
 * new streams, and ends open streams with the same error after three election timeouts. A member that knows a leader but is cut off from it
 * ends them with a timeout instead, after which clients resume at another member.
 */
import { NO_MEMBER } from '../store/entry.ts';
import { type RpcError, rpcError, TryAnotherMember } from '../wire/errors.ts';
import type { CallContext, ServiceTable } from '../wire/transport.ts';
import { type Guard, guarded } from './guarded.ts';
import type { Member } from './member.ts';
import { OpenStreams } from './open-streams.ts';

const metadataName = 'hasleader';
const keepAliveMethod = '/etcdserverpb.Lease/LeaseKeepAlive';
/** Checks in a row without a leader, an election timeout apart, before streams end. */
const leaderlessLooksMax = 3;

/** The table with the guard in front of every method. */
export function guardLeader(table: ServiceTable, member: Member): ServiceTable {
  const isLeaderless = (): boolean => member.status().leader === NO_MEMBER;
  const streams: OpenStreams = new OpenStreams(() => {
    let leaderlessLooks = 0;
    return member.clock.every(member.options.electionTimeoutMs, () => {
      leaderlessLooks = isLeaderless() || member.isCutOff ? leaderlessLooks + 1 : 0;
      if (leaderlessLooks < leaderlessLooksMax) return;
      for (const { outgoing } of streams.all()) outgoing.fail(rpcError(isLeaderless() ? 'noLeader' : 'timedOut'));
    });
  });
  const guard: Guard = {
    refusal: (ctx) => (asksForLeader(ctx) && isLeaderless() ? rpcError('noLeader') : undefined),
    admitted: (outgoing, ctx) => {
      if (asksForLeader(ctx)) streams.add(outgoing, ctx);
    },
  };
  const lenient: Guard = {
    ...guard,
    refusal: (ctx) => (isLeaderless() && lostLeaderRecently(member) ? undefined : guard.refusal(ctx)),
  };
  const redirecting: Guard = {
    ...guard,
    refusal: (ctx) => (member.isCutOff ? redirect(lenient.refusal(ctx) ?? cutOffError(ctx)) : lenient.refusal(ctx)),
  };
  return Object.fromEntries(
    Object.entries(table).map(([name, method]) => {
      if (name === keepAliveMethod) return [name, guarded(method, redirecting)];
      const isEtcdStream = method.kind !== 'unary' && !name.startsWith('/leasehold.');
      return [name, guarded(method, isEtcdStream ? lenient : guard)];
    }),
  );
}

/**
 * etcd notices a dead leader only after an election timeout, and admits the streams that its clients reopen in that time. Members here
 * notice it at once, but must admit them too: Go's client cancels a watch permanently on "no leader".
 */
function lostLeaderRecently({ notes, options }: Member): boolean {
  const change = notes.incidents.findLast(({ type }) => type === 'leader');
  return change !== undefined && notes.nowMs - change.atMs < options.electionTimeoutMs;
}

/** After an ordinary error, Go's client waits half a second and may pick this member again, until its leases have expired (V13). */
function redirect({ code, message }: RpcError): RpcError {
  return new TryAnotherMember(code, message);
}

/** The error of a keep-alive stream on a member that is cut off. "No leader" would end the sessions of Go clients that require one. */
export function cutOffError(ctx: CallContext): RpcError {
  return rpcError(asksForLeader(ctx) ? 'timedOut' : 'noLeader');
}

function asksForLeader(ctx: CallContext): boolean {
  return ctx.metadata.get(metadataName) === 'true';
}
