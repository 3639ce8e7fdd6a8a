/** The rules for a failed attempt of a call: what is at fault, whether to retry, and which error the caller gets. */
import { formatSeconds, isRecoveryWait, LeaseError, needsNewToken } from '../errors.ts';
import type { Tokens } from './tokens.ts';

/**
 * A call with less time remaining is not retried, since the retry would probably time out in flight and turn a definite
 * failure into an unknown outcome.
 */
export const attemptMsMin = 50;
/** A call that fails this long after its deadline was held up by a pause of the process. */
const lateMsMax = 1_000;

/** The fault is the `request`'s if any member would give the same error, such as a denied permission. */
export function findFault(error: LeaseError): 'token' | 'member' | 'request' {
  if (needsNewToken(error)) return 'token';
  // After a recovery, the cluster rejects locks for longer than a call's timeout, so retries here would not help. A
  // lock repeats the call itself, and can then tell the user why it waits.
  if (isRecoveryWait(error)) return 'request';
  return error.retryable || error.code === 'corrupt' ? 'member' : 'request';
}

export function mayRetry(error: LeaseError, isRepeatable: boolean, tokens: Tokens | undefined): boolean {
  if (!isRepeatable && error.mayHaveApplied) return false;
  const fault = findFault(error);
  return fault === 'token' ? tokens?.renewable === true : fault === 'member' && error.retryable;
}

/** The error of a call that gives up after an attempt with `error`. `previous` is that of the attempt before it. */
export function finalError(error: LeaseError, wasSent: boolean, leftMs: number, previous?: LeaseError): LeaseError {
  // A member without a leader may delay new connections, so the time can run out before a retry is sent. The previous
  // error then tells the caller more than this timeout does. An unsent retry adds no doubt to it.
  const ranOutUnsent = !wasSent && leftMs <= attemptMsMin && isOutOfTime(error);
  return ranOutUnsent && previous?.code === 'no_leader' ? previous : mentionProcessPause(error, -leftMs);
}

/** Whether the error has a code with which waits for a connection or a response end. */
function isOutOfTime({ code }: LeaseError): boolean {
  return code === 'timeout' || code === 'unavailable';
}

/** If a call ran out of time while this process was paused, says so in its error, which would blame the member. */
function mentionProcessPause(error: LeaseError, overdueMs: number): LeaseError {
  const { code, message, retryable, mayHaveApplied, cause } = error;
  if (overdueMs < lateMsMax || !isOutOfTime(error)) return error;
  const text = `${message}; this process was paused for at least ${formatSeconds(overdueMs)}`;
  return new LeaseError(code, text, { retryable, mayHaveApplied, cause });
}
