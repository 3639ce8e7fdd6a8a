/** Formats request errors as etcdctl does: the server's message if it responded, or Go's message for a timeout. */
import type { LeaseError } from '../client/errors.ts';

/** Scripts match on this Go error message. */
export const deadlineExceeded = 'context deadline exceeded';

/** Returns the text to print after `Error: `. */
export function formatError(error: LeaseError): string {
  return isClientTimeout(error) ? deadlineExceeded : error.message;
}

/** Returns the reason why no response arrived, if known. It supplements `deadlineExceeded`. */
export function timeoutReason(error: LeaseError): string | undefined {
  if (error.code !== 'unavailable' || !isClientTimeout(error)) return undefined;
  return error.message.split('; ').slice(1).join('; ') || undefined;
}

function isClientTimeout({ code, message, cause }: LeaseError): boolean {
  if (message.startsWith('etcdserver:')) return false;
  return code === 'timeout' || (code === 'unavailable' && cause === undefined);
}
