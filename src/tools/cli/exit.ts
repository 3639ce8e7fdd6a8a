/** How a command fails: etcdctl's exit codes, the exception that carries one, and etcdctl's request error texts. */
import type { LeaseError } from '../../client/errors.ts';

export const exitCodes = {
  ok: 0,
  error: 1,
  badConnection: 2,
  badInput: 3,
  badFeature: 4,
  interrupted: 5,
  /** `lock` or `once` gave up waiting. This is EX_TEMPFAIL of sysexits.h; etcdctl has no such code. */
  lockBusy: 75,
  badArgs: 128,
} as const;

/** Ends the command with an exit code. `message` goes to stderr after `Error: `, unless it is empty. */
export class Exit extends Error {
  override readonly name = 'Exit';
  readonly code: number;
  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export function badArgs(message: string): Exit {
  return new Exit(exitCodes.badArgs, message);
}

export function badInput(message: string): Exit {
  return new Exit(exitCodes.badInput, message);
}

export function badFeature(message: string): Exit {
  return new Exit(exitCodes.badFeature, message);
}

/** Any other failure. As in etcdctl, that includes an unparsable command line; `badArgs` is for a command's checks. */
export function generalError(message = ''): Exit {
  return new Exit(exitCodes.error, message);
}

/** Scripts match on this Go error message. */
export const deadlineExceeded = 'context deadline exceeded';

/** Returns the text to print after `Error: `: the server's message if it responded, or Go's message for a timeout. */
export function formatError(error: LeaseError): string {
  return isClientTimeout(error) ? deadlineExceeded : error.message;
}

/** Returns the reason why no response arrived, if known. It supplements `deadlineExceeded`. */
export function timeoutReason(error: LeaseError): string | undefined {
  if (error.code !== 'unavailable' || !isClientTimeout(error)) return undefined;
  // The client library appends the reasons to its message, each after a semicolon.
  return error.message.split('; ').slice(1).join('; ') || undefined;
}

function isClientTimeout({ code, message, cause }: LeaseError): boolean {
  if (message.startsWith('etcdserver:')) return false;
  return code === 'timeout' || (code === 'unavailable' && cause === undefined);
}
