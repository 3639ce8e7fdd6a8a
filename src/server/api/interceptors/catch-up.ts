/**
 * Keeps clients away from a member that is catching up (`CatchUp`), without costing them a request
 * (docs/internals/api.md#catching-up). New gRPC connections become ready late, so that load balancers choose other
 * members. An RPC that arrives anyway is refused in a way that its client retries, and its connection is shut down, so
 * that the retry goes elsewhere.
 *
 * A catch-up `isInProgress` in three of `CatchUp`'s phases. In `checking`, the member does not know yet how far behind
 * it is, so RPCs are *held*: they wait here for the next phase. The other two have a `refusal`, which is their error.
 *
 *     RPC                         checking    behind     outOfSpace
 *     renewal                     runs        refused    runs while authentication is disabled
 *     txn that releases a lock    held        runs       runs
 *     snapshot                    runs        runs       refused
 *     local member list           runs        runs       runs
 *     any other                   held        refused    refused
 *
 * Methods with the trait `catchUp: 'served'` always run. A suspended member runs no renewal (`isServed`), and
 * clientv3's releases count as any other RPC (`forwardsRelease`).
 * Invariants: K5 (serializable reads return real past states), V6 (pending work is bounded), V14 (unused locks are
 * granted).
 */
import { waitingBytesMax } from '../../../base/limits.ts';
import { attemptMs } from '../../../transport/grpc/reconnects.ts';
import { hasCallEnded, type Incoming, type Method, onCallEnd, type Sink } from '../../../transport/rpc/service.ts';
import { RpcError, TryAnotherMember } from '../../../transport/rpc/status.ts';
import { requestWeight } from '../admission/costs.ts';
import type { CallContext } from '../call-context.ts';
import { isReleaseRequest } from '../lock/release-request.ts';
import type { Member } from '../member.ts';
import type { Api, Interceptor } from '../method.ts';
import { traitsOf } from '../rpc-traits.ts';
import { rpcError, toRpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import { clientVersionKey } from './clients.ts';

/**
 * gRPC clients use a connection only once the server has sent its HTTP/2 preface. Returns undefined if that may be sent
 * at once. Otherwise the promise resolves when the member serves again, or after a delay, so that operators can still
 * query it. Behind a load balancer, the lock holders that this member has just sent away may reach it again. Their
 * leases are about to expire, and a long delay would keep them from renewing elsewhere in time. So the delay is short
 * at first, and grows with the time since the member served.
 */
export function delayPreface({ catchUp, clock }: Member): Promise<void> | undefined {
  if (!catchUp.isInProgress) return undefined;
  return new Promise((resolve) => {
    const finish = (): void => {
      timer.cancel();
      unsubscribe();
      resolve();
    };
    const delayMs = attemptMs(catchUp.msSinceServing);
    const timer = clock.after(delayMs, finish);
    const unsubscribe = catchUp.onChange(() => {
      if (!catchUp.isInProgress) finish();
    });
  });
}

const snapshotMethod = '/etcdserverpb.Maintenance/Snapshot';
const renewLockMethod = '/leasehold.v1.Lock/Renew';
const txnMethod = '/etcdserverpb.KV/Txn';
const memberListMethod = '/etcdserverpb.Cluster/MemberList';

/** An RPC that has not reached its method. */
interface HeldCall {
  readonly ctx: CallContext;
  readonly method: Method;
  readonly requestBytes: number;
  isServed(): boolean;
  run(): void;
  fail(error: RpcError): void;
}

/** This interceptor must precede authentication, which would otherwise check callers against outdated users. */
export function checkCatchUp(api: Api): Interceptor {
  const { member } = api;
  const held = new HeldCalls(api);
  return (method, name) => {
    if (traitsOf(name).catchUp === 'served') return method;
    const isKeepAlive = name.endsWith('KeepAlive') || name === renewLockMethod;
    /** Whether the RPC's cell in the table at the top is "runs". `request` is given only for unary RPCs. */
    const isServed = (ctx: CallContext, request?: Uint8Array): boolean => {
      if (!member.catchUp.isInProgress) return true;
      // The state of a suspended member is corrupt or missing, and must not be served at all.
      if (isKeepAlive) return forwardsRenewals(member) && member.suspendReason === undefined;
      if (name === txnMethod) return forwardsRelease(member, ctx, request as Uint8Array);
      // A member that is out of space may have stopped applying the log. Its snapshots would replace good backups.
      if (name === snapshotMethod) return member.catchUp.phase !== 'outOfSpace';
      return name === memberListMethod && request !== undefined && !wire.MemberListRequest.decode(request).linearizable;
    };
    switch (method.kind) {
      case 'unary':
        return {
          kind: 'unary',
          call: (request, ctx, reply) => {
            if (isServed(ctx, request)) return method.call(request, ctx, reply);
            held.holdOrRefuse({
              ctx,
              method,
              requestBytes: request.length,
              isServed: () => isServed(ctx, request),
              run: () => method.call(request, ctx, reply),
              fail: (error) => reply.failed(error),
            });
          },
        };
      case 'serverStream':
        return {
          kind: 'serverStream',
          call: (request, outgoing, ctx) => {
            if (isServed(ctx)) return method.call(request, outgoing, ctx);
            held.holdOrRefuse({
              ctx,
              method,
              requestBytes: request.length,
              isServed: () => isServed(ctx),
              run: () => method.call(request, outgoing, ctx),
              fail: (error) => outgoing.fail(error),
            });
          },
        };
      case 'bidi':
        return {
          kind: 'bidi',
          call: (incoming, outgoing, ctx) => {
            if (isServed(ctx)) return method.call(incoming, outgoing, ctx);
            const run = pauseUntilStarted(incoming, (resumed) => method.call(resumed, outgoing, ctx));
            const fail = (error: RpcError): void => outgoing.fail(error);
            held.holdOrRefuse({ ctx, method, requestBytes: 0, isServed: () => isServed(ctx), run, fail });
          },
        };
    }
  };
}

/**
 * Whether to pass on a txn that releases a lock, although other requests are refused. A keep-alive stream that was open
 * before may still renew the lock's lease, so without the deletion an unused lock would stay held (V14). In `checking`,
 * nothing is refused yet, and the txn is held like any other.
 *
 * The deletion takes effect even if this member does not get to apply it and respond. Like any write, it is authorized
 * when it is applied, so this member's outdated users do no harm (A1). Go's clientv3 would not repeat it after a
 * timeout, so that client is sent to another member instead.
 */
function forwardsRelease({ catchUp }: Member, ctx: CallContext, txn: Uint8Array): boolean {
  return catchUp.refusal !== undefined && !isClientv3(ctx) && isReleaseRequest(txn);
}

/**
 * Whether a member that has not caught up accepts new renewal RPCs. It does while `checking`, because they have no time
 * to be held, and the leader decides them. Once it is `behind`, a refusal moves the holder to a member that can serve
 * its other requests too. One that is out of space may miss that a user was deleted (A1), so it accepts them only while
 * authentication is disabled. If that has been enabled without its knowledge, the leader ignores its renewals.
 */
export function forwardsRenewals({ catchUp, state }: Member): boolean {
  return catchUp.phase === 'checking' || (catchUp.phase === 'outOfSpace' && !state.users.enabled);
}

function isClientv3(ctx: CallContext): boolean {
  return ctx.metadata.get(clientVersionKey) !== undefined;
}

/** Holds RPCs while the phase is `checking`. The next phase decides whether they run or are refused. */
class HeldCalls {
  readonly #api: Api;
  /** The held calls, each with its arrival time. */
  readonly #calls = new Map<HeldCall, number>();
  #bytes = 0;

  constructor(api: Api) {
    this.#api = api;
    // Calls are held only in `checking`, so any change of the phase ends their wait.
    api.member.catchUp.onChange(() => {
      for (const [call, arrivedMs] of [...this.#calls]) this.#release(call, arrivedMs);
    });
  }

  holdOrRefuse(call: HeldCall): void {
    const { catchUp, clock } = this.#api.member;
    const bytes = requestWeight(call.requestBytes);
    if (catchUp.refusal !== undefined || this.#bytes + bytes > waitingBytesMax) refuse(call, catchUp);
    else if (hasCallEnded(call.ctx)) call.fail(rpcError('canceled'));
    else {
      this.#bytes += bytes;
      this.#calls.set(call, clock.nowMs());
      onCallEnd(call.ctx, (reason) => {
        if (this.#remove(call)) call.fail(reason instanceof RpcError ? reason : rpcError('canceled'));
      });
    }
  }

  #remove(call: HeldCall): boolean {
    const wasHeld = this.#calls.delete(call);
    if (wasHeld) this.#bytes -= requestWeight(call.requestBytes);
    return wasHeld;
  }

  #release(call: HeldCall, arrivedMs: number): void {
    if (!this.#remove(call)) return;
    const { member, onBug } = this.#api;
    const { ctx } = call;
    if (ctx.timeoutMs !== undefined) ctx.timeoutMs -= member.clock.nowMs() - arrivedMs;
    try {
      // A write whose caller has given up must have no effect.
      if (ctx.timeoutMs !== undefined && ctx.timeoutMs <= 0) call.fail(rpcError('deadlineExceeded'));
      else if (call.isServed()) call.run();
      else refuse(call, member.catchUp);
    } catch (error) {
      call.fail(toRpcError(error, onBug));
    }
  }
}

/**
 * The one error after which every version of Go's clientv3 repeats a write, up to 100 times. gRPC itself repeats a
 * refused stream only once, and in Go only if the request is smaller than 256 KiB.
 */
const clientv3RetryText = 'there is no connection available';

function refuse({ ctx, method, fail }: HeldCall, { refusal }: Member['catchUp']): void {
  ctx.connection?.goAway?.();
  const { code, message } = rpcError(refusal ?? 'behindLeader');
  fail(
    isClientv3(ctx) && method.kind === 'unary'
      ? new RpcError(code, clientv3RetryText)
      : new TryAnotherMember(code, message),
  );
}

/** Pauses a stream. The returned function resumes it, calls `start`, and delivers requests read before the pause. */
function pauseUntilStarted(incoming: Incoming, start: (resumed: Incoming) => void): () => void {
  let sink: Sink | undefined;
  const resumed: Incoming = {
    listen: (listener) => (sink = listener),
    pause: () => incoming.pause(),
    resume: () => incoming.resume(),
  };
  // Deliveries that are put off until `start` has called `resumed.listen`, and so has set `sink`.
  const early: (() => void)[] = [];
  incoming.listen({
    message: (bytes) => {
      if (sink !== undefined) return sink.message(bytes);
      const copy = Uint8Array.from(bytes);
      early.push(() => sink?.message(copy));
    },
    end: () => (sink === undefined ? void early.push(() => sink?.end()) : sink.end()),
  });
  incoming.pause();
  return () => {
    // Transports resume asynchronously, so no new request can overtake the early ones, which are delivered below.
    incoming.resume();
    start(resumed);
    for (const deliver of early.splice(0)) deliver();
  };
}
