/** Texts for failed calls, as in etcdctl: the server's if it answered, Go's if no answer came in time. */
import type { LeaseError } from '../client/errors.ts';

/** Go's text, which scripts look for. */
export const tooLate = 'context deadline exceeded';

/** The text after `Error: `. */
export function errorText(error: LeaseError): string {
  return isOwnDeadline(error) ? tooLate : error.message;
}

/** Why no answer came, if known. It supplements `tooLate`. */
export function reasonOf(error: LeaseError): string | undefined {
  if (error.code !== 'unavailable' || !isOwnDeadline(error)) return undefined;
  return error.message.split('; ').slice(1).join('; ') || undefined;
}

function isOwnDeadline({ code, message, cause }: LeaseError): boolean {
  if (message.startsWith('etcdserver:')) return false;
  return code === 'timeout' || (code === 'unavailable' && cause === undefined);
}
