/**
 * A refusal is an error with which a reachable cluster rejects work for the time being: an alarm, an overload, a
 * member's shortage of space, or the wait after a recovery. Long-running calls retry it as they retry an outage.
 * Connection events need not show it, so one that lasts is reported with a warning.
 */

import type { ClientContext } from './context.ts';
import { isRecoveryWait, LeaseError } from './errors.ts';
import { warn } from './warnings.ts';

/** A refusal that ends sooner, for example because the retry went to another member, causes no warning. */
const warningDelayMs = 2_000;
/** A refusal has ended if it has not recurred for this long. It is longer than any backoff and default timeout. */
const recurrenceMsMax = 60_000;

const remedies = {
  space: 'see "leasectl alarm list" and docs/OPERATING.md#space',
  corruption: 'see "leasectl alarm list" and the logs of the members',
  overload: 'reduce the requests or watches of this client, or see "leasectl top"',
  recovery: 'see "leasectl recovery status"',
} as const;
type RefusalKind = keyof typeof remedies;

interface Refusal {
  readonly firstMs: number;
  lastMs: number;
  hasWarned: boolean;
}

const refusalsByClient = new WeakMap<ClientContext, Map<RefusalKind, Refusal>>();

/** Whether the error is an alarm's. It is not `retryable`, because an alarm may last until an operator acts. */
export function isAlarm({ code }: LeaseError): boolean {
  return code === 'no_space' || code === 'corrupt';
}

/** Whether a long-running call should retry after this error. */
export function isTransient(error: unknown): error is LeaseError {
  return error instanceof LeaseError && (error.retryable || isAlarm(error));
}

export function isRefusal(error: unknown): error is LeaseError {
  return error instanceof LeaseError && refusalKind(error) !== undefined;
}

/** Records an error that `subject` will retry. A client warns once of each refusal, however many calls it delays. */
export function recordRetry(context: ClientContext, subject: string, error: LeaseError): void {
  const kind = refusalKind(error);
  if (kind === undefined) return;
  const nowMs = context.clock.monotonicMs();
  const refusals = refusalsByClient.get(context) ?? new Map<RefusalKind, Refusal>();
  refusalsByClient.set(context, refusals);
  const last = refusals.get(kind);
  const isOngoing = last !== undefined && nowMs - last.lastMs <= recurrenceMsMax;
  const refusal = isOngoing ? last : { firstMs: nowMs, lastMs: nowMs, hasWarned: false };
  refusals.set(kind, refusal);
  refusal.lastMs = nowMs;
  if (refusal.hasWarned || nowMs - refusal.firstMs < warningDelayMs) return;
  refusal.hasWarned = true;
  const message = `${subject} is delayed and keeps retrying: ${error.message}; if this lasts, ${remedies[kind]}`;
  warn(message);
}

function refusalKind(error: LeaseError): RefusalKind | undefined {
  const { code, message } = error;
  if (isRecoveryWait(error)) return 'recovery';
  if (code === 'no_space' || message.includes('short of disk space or memory')) return 'space';
  if (code === 'corrupt') return 'corruption';
  return code === 'too_many_requests' ? 'overload' : undefined;
}
