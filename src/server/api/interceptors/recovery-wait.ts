/**
 * Handles the requests that the wait after a recovery has rejected (`core/state/recovery-wait.ts`). etcd's clients
 * repeat no write, so Go's `Lock` would fail where its caller expects to wait. A request whose deadline allows it
 * therefore waits here, and is then run again. Any other is refused at once, with the time that is left.
 * Invariants: V6 (pending work is bounded).
 */
import { waitingBytesMax } from '../../../base/limits.ts';
import type { WaitReason } from '../../../core/state/recovery-wait.ts';
import { libraryUserAgent } from '../../../proto/user-agent.ts';
import { hasCallEnded, type Reply, type Unary } from '../../../transport/rpc/service.ts';
import { RpcError } from '../../../transport/rpc/status.ts';
import { requestWeight } from '../admission/costs.ts';
import type { CallContext } from '../call-context.ts';
import type { Api, Interceptor } from '../method.ts';
import { traitsOf } from '../rpc-traits.ts';
import { isError, rpcError, toRpcError } from '../wire/errors.ts';

export const recoveryPollMs = 100;
const reasons: readonly WaitReason[] = ['locksWait', 'leasedKeysWait'];

interface Call {
  readonly method: Unary;
  readonly request: Uint8Array;
  readonly ctx: CallContext;
  readonly reply: Reply;
  /** On the member's clock. */
  readonly deadlineMs: number;
}

/** It must run before admission, so that a waiting request holds no permit. */
export function awaitRecovery({ member, onBug }: Api): Interceptor {
  const { clock } = member;
  let waitingBytes = 0;

  const leftMsOf = (reason: WaitReason): number =>
    reason === 'locksWait' ? member.recoveryWait.locksMs : member.recoveryWait.leasedKeysMs;

  function run(call: Call): void {
    call.method(call.request, call.ctx, {
      done: (response) => call.reply.done(response),
      failed(error) {
        const reason = reasons.find((each) => isError(error, each));
        if (reason === undefined) call.reply.failed(error);
        else if (mayWait(call, reason)) wait(call, reason);
        else call.reply.failed(recoveryRefusal(reason, leftMsOf(reason)));
      },
    });
  }

  /** Our library repeats the request itself, and tells its user why. */
  function mayWait({ ctx, request, deadlineMs }: Call, reason: WaitReason): boolean {
    if (ctx.metadata.get('user-agent')?.startsWith(libraryUserAgent) === true) return false;
    const hasRoom = waitingBytes + requestWeight(request.length) <= waitingBytesMax;
    return hasRoom && clock.nowMs() + leftMsOf(reason) < deadlineMs;
  }

  function wait(call: Call, reason: WaitReason): void {
    const { ctx, request, reply, deadlineMs } = call;
    waitingBytes += requestWeight(request.length);
    const timer = clock.every(recoveryPollMs, () => {
      if (leftMsOf(reason) > 0 && !hasCallEnded(ctx) && !member.isStopping) return;
      timer.cancel();
      waitingBytes -= requestWeight(request.length);
      if (hasCallEnded(ctx)) return reply.failed(rpcError('canceled'));
      if (leftMsOf(reason) > 0) return reply.failed(recoveryRefusal(reason, leftMsOf(reason)));
      ctx.timeoutMs = Number.isFinite(deadlineMs) ? deadlineMs - clock.nowMs() : undefined;
      try {
        run(call);
      } catch (error) {
        reply.failed(toRpcError(error, onBug));
      }
    });
  }

  return (method, name) => {
    if (method.kind !== 'unary' || traitsOf(name).admission === 'counted') return method;
    return {
      kind: 'unary',
      call(request, ctx, reply) {
        const deadlineMs = clock.nowMs() + (ctx.timeoutMs ?? Number.POSITIVE_INFINITY);
        run({ method: method.call, request, ctx, reply, deadlineMs });
      },
    };
  };
}

export function recoveryRefusal(reason: WaitReason, leftMs: number): RpcError {
  const { code, message } = rpcError(reason);
  const remedy = 'if no such holder is running, an operator can end the wait with `leasectl recovery end`';
  return new RpcError(code, `${message}; ${Math.max(1, Math.ceil(leftMs / 1_000))} s are left; ${remedy}`);
}
