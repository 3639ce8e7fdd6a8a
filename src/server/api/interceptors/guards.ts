/**
 * Guards that reject an RPC before it reaches its method, or end an open stream: for an unsupported client or a learner
 * (`guardClients`), a missing leader (`guardLeader`), and a state that must not be served (`guardState`). etcd's
 * counterpart is v3rpc/interceptor.go.
 * Invariants: D6 (diverged members stop serving), V13 (leases survive one faulty member).
 */

import { isUtf8 } from 'node:buffer';
import { AscendingMap } from '../../../base/collections/ascending-map.ts';
import { NO_MEMBER } from '../../../core/raft/entry.ts';
import { type Method, type Outgoing, onCallEnd } from '../../../transport/rpc/service.ts';
import { RpcError, TryAnotherMember } from '../../../transport/rpc/status.ts';
import type { CallContext } from '../call-context.ts';
import type { HostTimer } from '../host-clock.ts';
import type { Member } from '../member.ts';
import type { Interceptor } from '../method.ts';
import { type RpcTraits, traitsOf } from '../rpc-traits.ts';
import { rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';

interface Guard {
  /** Returns the error to reject the RPC with, or undefined to admit it. `request` is passed only for unary RPCs. */
  readonly check: (ctx: CallContext, request?: Uint8Array) => RpcError | undefined;
  /** Called for each admitted stream before its method runs. */
  readonly onStream?: (outgoing: Outgoing, ctx: CallContext) => void;
}

export function withGuard(method: Method, { check, onStream }: Guard): Method {
  const admitStream = (outgoing: Outgoing, ctx: CallContext): boolean => {
    const error = check(ctx);
    if (error === undefined) onStream?.(outgoing, ctx);
    else outgoing.fail(error);
    return error === undefined;
  };
  switch (method.kind) {
    case 'unary':
      return {
        kind: 'unary',
        call: (request, ctx, reply) => {
          const error = check(ctx, request);
          if (error === undefined) method.call(request, ctx, reply);
          else reply.failed(error);
        },
      };
    case 'serverStream':
      return {
        kind: 'serverStream',
        call: (request, outgoing, ctx) => {
          if (admitStream(outgoing, ctx)) method.call(request, outgoing, ctx);
        },
      };
    case 'bidi':
      return {
        kind: 'bidi',
        call: (incoming, outgoing, ctx) => {
          if (admitStream(outgoing, ctx)) method.call(incoming, outgoing, ctx);
        },
      };
  }
}

interface OpenStream {
  readonly outgoing: Outgoing;
  readonly ctx: CallContext;
}

/** The open streams that a guard may have to end, and a timer that runs while there are any. */
class OpenStreams {
  readonly #streams = new AscendingMap<OpenStream>();
  readonly #startTimer: () => HostTimer;
  #timer: HostTimer | undefined;
  #lastId = 0;

  constructor(startTimer: () => HostTimer) {
    this.#startTimer = startTimer;
  }

  add(outgoing: Outgoing, ctx: CallContext): void {
    const id = ++this.#lastId;
    this.#streams.add(id, { outgoing, ctx });
    this.#timer ??= this.#startTimer();
    onCallEnd(ctx, () => {
      this.#streams.delete(id);
      if (this.#streams.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
  }

  all(): readonly OpenStream[] {
    return this.#streams.values();
  }
}

/** The metadata key in which clientv3 sends its version. */
export const clientVersionKey = 'client-api-version';
/** Versions 3.3 to 3.5, as their clients send them. */
const olderClient = /^3\.[345](\.|$)/;
const ascii = /^[ -~]*$/;

/**
 * Rejects RPCs whose client API version is not UTF-8, and those that a learner does not serve. A client that a learner
 * rejects tries another member only if it recognizes the status code, which etcd changed in 3.6.
 */
export function guardClients(member: Member): Interceptor {
  const check = (traits: RpcTraits, ctx: CallContext, request?: Uint8Array): RpcError | undefined => {
    const version = ctx.metadata.get(clientVersionKey) ?? '';
    if (member.isLearner && !isServedByLearner(traits, request)) return learnerError(version);
    // Metadata strings hold one byte per character.
    return version === '' || ascii.test(version) || isUtf8(Buffer.from(version, 'latin1'))
      ? undefined
      : rpcError('invalidClientVersion');
  };
  return (method, name) => {
    const traits = traitsOf(name);
    return withGuard(method, { check: (ctx, request) => check(traits, ctx, request) });
  };
}

function isServedByLearner({ servedBy }: RpcTraits, request: Uint8Array | undefined): boolean {
  if (servedBy !== 'serializable') return servedBy === 'learner';
  return request !== undefined && wire.RangeRequest.decode(request).serializable;
}

function learnerError(version: string): RpcError {
  const error = rpcError('notForLearners');
  return olderClient.test(version) ? new RpcError('Unavailable', error.message) : error;
}

const hasLeaderKey = 'hasleader';
const keepAliveMethod = '/etcdserverpb.Lease/LeaseKeepAlive';
/** Streams end after this many consecutive checks without a leader, one election timeout apart. */
const leaderlessChecksMax = 3;

/**
 * Implements the `hasleader: true` metadata. A member without a leader rejects such RPCs, and ends open streams with
 * the same error after three election timeouts. A member that is cut off (broken peer links or a hung disk keep it from
 * serving) ends them with a timeout instead, so that clients resume on another member. It rejects new unary RPCs and
 * leasehold's streams even if it still knows a leader.
 */
export function guardLeader(member: Member): Interceptor {
  const isLeaderless = (): boolean => member.leader === NO_MEMBER;
  const streams: OpenStreams = new OpenStreams(() => {
    let leaderlessChecks = 0;
    return member.clock.every(member.options.electionTimeoutMs, () => {
      leaderlessChecks = isLeaderless() || member.isCutOff ? leaderlessChecks + 1 : 0;
      if (leaderlessChecks < leaderlessChecksMax) return;
      for (const { outgoing } of streams.all()) outgoing.fail(rpcError(isLeaderless() ? 'noLeader' : 'timedOut'));
    });
  });
  const guard: Guard = {
    check: (ctx) => (requiresLeader(ctx) && isLeaderless() ? rpcError('noLeader') : undefined),
    onStream: (outgoing, ctx) => {
      if (requiresLeader(ctx)) streams.add(outgoing, ctx);
    },
  };
  const lenient: Guard = {
    ...guard,
    check: (ctx) => (isLeaderless() && lostLeaderRecently(member) ? undefined : guard.check(ctx)),
  };
  const redirectsIfCutOff: Guard = {
    ...guard,
    check: (ctx) => (member.isCutOff ? redirect(lenient.check(ctx) ?? cutOffError(ctx)) : lenient.check(ctx)),
  };
  // A write would only time out, with an unknown outcome, and its client could not repeat it on another member.
  const strict: Guard = {
    ...guard,
    check: (ctx) => (requiresLeader(ctx) && member.isCutOff ? rpcError('noLeader') : guard.check(ctx)),
  };
  return (method, name) => {
    if (name === keepAliveMethod) return withGuard(method, redirectsIfCutOff);
    const isEtcdStream = method.kind !== 'unary' && !name.startsWith('/leasehold.');
    return withGuard(method, isEtcdStream ? lenient : strict);
  };
}

/**
 * etcd notices a dead leader only after an election timeout, and admits the streams that its clients reopen in that
 * time. Members here notice it at once, but must admit them too: Go's client cancels a watch permanently on "no
 * leader".
 */
function lostLeaderRecently({ leaseHistory, options }: Member): boolean {
  const change = leaseHistory.incidents.findLast(({ type }) => type === 'leader');
  return change !== undefined && leaseHistory.hostMs - change.atMs < options.electionTimeoutMs;
}

/**
 * Lets gRPC retry on another member at once (V13). Go's clientv3 does not, because it commits to a keep-alive stream as
 * soon as it has opened it. `Reconnects` makes that client unlikely to pick this member.
 */
function redirect({ code, message }: RpcError): RpcError {
  return new TryAnotherMember(code, message);
}

/**
 * The error of a keep-alive stream on a cut-off member. "No leader" would end the keep-alives of Go clients that set
 * `hasleader`.
 */
export function cutOffError(ctx: CallContext): RpcError {
  return rpcError(requiresLeader(ctx) ? 'timedOut' : 'noLeader');
}

function requiresLeader(ctx: CallContext): boolean {
  return ctx.metadata.get(hasLeaderKey) === 'true';
}

/**
 * Whether a member that has not caught up serves renewals. One out of space may miss a user's deletion (A1). If it has
 * missed that authentication was enabled, the leader ignores its renewals.
 */
export function forwardsRenewals({ catchUp, state }: Member): boolean {
  return catchUp.phase === 'checking' || (catchUp.phase === 'outOfSpace' && !state.users.enabled);
}

/** How often the credentials of idle streams are checked. Each read and write is also checked individually. */
const credentialCheckIntervalMs = 1_000;

/**
 * Guards the services that access keys and leases. If this member's state differs from that of the other members (D6),
 * RPCs fail with etcd's `corrupt cluster`, and so do open streams, which may have delivered wrong data. A member that
 * still waits for a snapshot responds with `no leader`. One that is out of space ends its streams, except as
 * `forwardsRenewals` allows.
 *
 * Also ends idle streams whose credentials are stale: the user was deleted, its password was set, or authentication was
 * enabled. Clients reopen them with a new token. Keep-alive streams are left to fail at their next request, with etcd's
 * error.
 */
export function guardState(member: Member): Interceptor {
  const streams = new OpenStreams(() => member.clock.every(credentialCheckIntervalMs, checkCredentials));
  const keepAlives = new WeakSet<CallContext>();
  let { settings } = member.state.users;
  const checkCredentials = (): void => {
    const { users, authorizer } = member.state;
    if (users.settings === settings) return;
    settings = users.settings;
    for (const { outgoing, ctx } of streams.all()) {
      if (!keepAlives.has(ctx) && authorizer.checkCaller(ctx.caller) !== undefined) {
        outgoing.fail(rpcError('usersChanged'));
      }
    }
  };
  member.onSuspended(() =>
    queueMicrotask(() => {
      for (const { outgoing } of streams.all()) outgoing.fail(rpcError(member.suspendReason ?? 'corrupt'));
    }),
  );
  member.catchUp.onChange(() => {
    if (member.catchUp.phase !== 'outOfSpace') return;
    for (const { outgoing, ctx } of streams.all()) {
      ctx.connection?.goAway?.();
      if (!keepAlives.has(ctx) || !forwardsRenewals(member)) outgoing.fail(rpcError('memberLacksSpace'));
    }
  });
  const createGuard = (name: string): Guard => ({
    check: () => (member.suspendReason === undefined ? undefined : rpcError(member.suspendReason)),
    onStream: (outgoing, ctx) => {
      if (name.endsWith('KeepAlive')) keepAlives.add(ctx);
      streams.add(outgoing, ctx);
    },
  });
  return (method, name) => withGuard(method, createGuard(name));
}
