/**
 * Renews the lease of an HTTP lock, and computes how long its caller may rely on it.
 * Invariants: F6 (holders detect loss before takeover).
 */
import type { ClientLeaseResponse } from '../../../../core/node/requests/response.ts';
import type { LeaseId } from '../../../../core/store/commands/command.ts';
import type { CallContext } from '../../call-context.ts';
import { unwrapTtl } from '../../lease/time-to-live.ts';
import type { Api } from '../../method.ts';

/** Each of two clocks may be off by 1/500. */
const driftMax = 1 / 250;
/** Allows for a caller's timer that fires late. */
const timerDelayMs = 50;

/**
 * The time for which a caller may rely on a lease, from when it sent its request. The request was sent before this
 * member received it, and the lease was last granted or renewed at least `waitedMs` after that. The wait was measured
 * on another clock than the caller's, so the allowance for drift covers it too.
 */
export function validMs(waitedMs: number, ttlMs: number): number {
  return Math.floor((waitedMs + ttlMs) * (1 - driftMax)) - timerDelayMs;
}

/** Resolves with the lease's TTL, or with undefined if it has ended. Rejects if the outcome is unknown. */
export function renewLease(api: Api, id: LeaseId, ctx: CallContext): Promise<number | undefined> {
  const { member, admission, metrics } = api;
  return admission.admitLeaseQueries(ctx, 1, async () => {
    const response = await new Promise<ClientLeaseResponse>((reply) => {
      member.renew({ type: 'leaseQuery', kind: 'keepAlive', id, timeoutMs: member.requestTimeoutMs(ctx), reply });
    });
    const ttlMs = unwrapTtl(response)?.grantedMs;
    if (ttlMs !== undefined) metrics.leaseRenewed(1);
    return ttlMs;
  });
}
