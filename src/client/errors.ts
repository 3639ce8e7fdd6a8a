/**
 * `LeaseError` and the table that maps server errors to it. `code` identifies the error, `retryable` indicates whether
 * a retry may help, and `mayHaveApplied` whether a failed write may still have taken effect.
 */

/** The codes of `LeaseError`. Server-side codes correspond to the errors in etcd's rpctypes/error.go. */
export type ErrorCode =
  | 'lease_not_found'
  | 'lease_exists'
  | 'lease_ttl_too_large'
  /** Client side: the lease of this call is no longer held (`Lease.held()` is false). */
  | 'lease_lost'
  /** Client side: the lock, election leadership or key is no longer held; another holder may own it. */
  | 'not_held'
  /** Client side: the run that `client.job(name).run()` has requested has failed or was lost. */
  | 'job_failed'
  | 'key_not_found'
  | 'empty_key'
  | 'duplicate_key'
  | 'too_many_operations'
  | 'request_too_large'
  | 'invalid_argument'
  | 'compacted'
  | 'future_revision'
  | 'no_space'
  | 'corrupt'
  | 'too_many_requests'
  | 'no_leader'
  | 'not_leader'
  /** No member could be reached, or the connection broke. */
  | 'unavailable'
  | 'timeout'
  /** The caller's own signal fired. */
  | 'cancelled'
  /** The client, or the object used, was closed. */
  | 'closed'
  | 'auth_not_enabled'
  | 'auth_failed'
  | 'invalid_auth_token'
  | 'permission_denied'
  | 'unimplemented'
  | 'internal'
  | 'unknown';

/** Optional properties of a `LeaseError`. Both flags default to false. */
export interface LeaseErrorOptions {
  /** The same call may succeed later or on another member. */
  readonly retryable?: boolean;
  /** The write may have been applied. Always false for reads. */
  readonly mayHaveApplied?: boolean;
  readonly cause?: unknown;
}

/** The only error with which calls of this library reject. The message is the server's text, if it sent one. */
export class LeaseError extends Error {
  override readonly name = 'LeaseError';
  /** Identifies the error; compare this, not the message. */
  readonly code: ErrorCode;
  /** The same call may succeed later or on another member. */
  readonly retryable: boolean;
  /** The write may have been applied, or the callback of a lock has run. Always false for reads. */
  readonly mayHaveApplied: boolean;

  constructor(code: ErrorCode, message: string, options: LeaseErrorOptions = {}) {
    super(message, 'cause' in options ? { cause: options.cause } : undefined);
    this.code = code;
    this.retryable = options.retryable ?? false;
    this.mayHaveApplied = options.mayHaveApplied ?? false;
  }
}

/** A transport failure, with its gRPC status code and message. Callers of `Client` receive a `LeaseError` instead. */
export class CallFailure extends Error {
  override readonly name = 'CallFailure';
  /** gRPC status code (google.rpc.Code). */
  readonly grpcCode: number;
  /** False only if the request is known not to have reached a member. */
  readonly sent: boolean;

  constructor(grpcCode: number, details: string, sent: boolean) {
    super(details);
    this.grpcCode = grpcCode;
    this.sent = sent;
  }
}

/** The gRPC codes that the library distinguishes. */
export const grpcCodes = {
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const;

interface ErrorMapping {
  readonly code: ErrorCode;
  readonly retryable?: true;
  /** The request may have been applied. Without this flag, it was not. */
  readonly inDoubt?: true;
}

/** etcd's text for a call that lacks a required token. */
const emptyUserMessage = 'user name is empty';
/** leasehold's text for a client whose team's cluster file has been withdrawn. Granting a permission would not help. */
export const withdrawnText = 'file is no longer valid';
/** leasehold's text while it rejects locks, and other keys with a lease, after a recovery that has lost history. */
const recoveryWaitText = 'wait after a recovery';
/** etcd's text for a call that only a voting member serves. */
export const learnerText = 'rpc not supported for learner';

/** Maps substrings of server messages to codes; the first match wins. */
const errorMappings: readonly (ErrorMapping & { readonly text: string })[] = [
  { text: 'requested lease not found', code: 'lease_not_found' },
  { text: 'lease already exists', code: 'lease_exists' },
  { text: 'too large lease TTL', code: 'lease_ttl_too_large' },
  { text: 'key is not provided', code: 'empty_key' },
  { text: 'etcdserver: key not found', code: 'key_not_found' },
  { text: 'duplicate key given', code: 'duplicate_key' },
  { text: 'too many operations in txn', code: 'too_many_operations' },
  { text: 'request is too large', code: 'request_too_large' },
  // gRPC's own limit: a larger message is not read at all.
  { text: 'larger than max', code: 'request_too_large' },
  // The response is too large to send, but a write may still have been applied.
  { text: 'the answer is too large', code: 'request_too_large', inDoubt: true },
  { text: 'has been compacted', code: 'compacted' },
  { text: 'is a future revision', code: 'future_revision' },
  { text: 'database space exceeded', code: 'no_space' },
  { text: 'corrupt cluster', code: 'corrupt' },
  { text: 'too many requests', code: 'too_many_requests', retryable: true },
  { text: 'too many watchers', code: 'too_many_requests', retryable: true },
  // Both etcd and leasehold return these before proposing the request.
  { text: 'etcdserver: no leader', code: 'no_leader', retryable: true },
  { text: 'etcdserver: not leader', code: 'not_leader', retryable: true },
  // The member's own Raft dropped the proposal; etcd has no code for that.
  { text: 'raft proposal dropped', code: 'unavailable', retryable: true },
  { text: learnerText, code: 'unavailable', retryable: true },
  { text: 'is catching up with the leader', code: 'unavailable', retryable: true },
  { text: 'is short of disk space or memory', code: 'unavailable', retryable: true },
  { text: recoveryWaitText, code: 'unavailable', retryable: true },
  { text: 'authentication is not enabled', code: 'auth_not_enabled' },
  { text: 'authentication failed', code: 'auth_failed' },
  { text: 'invalid auth token', code: 'invalid_auth_token', retryable: true },
  { text: 'revision of auth store is old', code: 'invalid_auth_token', retryable: true },
  { text: 'permission denied', code: 'permission_denied' },
  // Some members are not upgraded yet. The request is rejected before it is proposed.
  { text: 'runs a release that cannot read this change', code: 'unimplemented' },
  { text: emptyUserMessage, code: 'permission_denied' },
  // The request may have been applied.
  { text: 'leader changed', code: 'unavailable', retryable: true, inDoubt: true },
  { text: 'request timed out', code: 'unavailable', retryable: true, inDoubt: true },
  { text: 'server stopped', code: 'unavailable', retryable: true, inDoubt: true },
];

/** Maps an unrecognized message by its gRPC code alone. */
const mappingsByGrpcCode: Readonly<Record<number, ErrorMapping>> = {
  // Cancellation by the caller is handled locally, so this code means that a server or proxy went away.
  [grpcCodes.cancelled]: { code: 'unavailable', retryable: true, inDoubt: true },
  [grpcCodes.invalidArgument]: { code: 'invalid_argument' },
  [grpcCodes.deadlineExceeded]: { code: 'timeout', retryable: true, inDoubt: true },
  [grpcCodes.permissionDenied]: { code: 'permission_denied' },
  [grpcCodes.unauthenticated]: { code: 'auth_failed' },
  [grpcCodes.resourceExhausted]: { code: 'too_many_requests', retryable: true, inDoubt: true },
  [grpcCodes.unimplemented]: { code: 'unimplemented' },
  [grpcCodes.unavailable]: { code: 'unavailable', retryable: true, inDoubt: true },
  [grpcCodes.internal]: { code: 'internal', inDoubt: true },
};

const unknownMapping: ErrorMapping = { code: 'unknown', inDoubt: true };

/** Converts a transport failure to the error that the caller sees. Failed reads never have `mayHaveApplied`. */
export function toLeaseError(failure: CallFailure, kind: 'read' | 'write'): LeaseError {
  const byMessage = errorMappings.find(({ text }) => failure.message.includes(text));
  const mapping = byMessage ?? mappingsByGrpcCode[failure.grpcCode] ?? unknownMapping;
  const mayHaveApplied = kind === 'write' && failure.sent && mapping.inDoubt === true;
  return new LeaseError(mapping.code, failure.message, {
    retryable: mapping.retryable === true,
    mayHaveApplied,
    cause: failure,
  });
}

/** Whether the member rejected a missing or invalid auth token, so that a new token may help. */
export function needsNewToken({ code, message }: LeaseError): boolean {
  return code === 'invalid_auth_token' || message.includes(emptyUserMessage);
}

/** Whether the cluster has rejected a put because of the wait after a recovery. The member itself is healthy. */
export function isRecoveryWait({ message }: Error): boolean {
  return message.includes(recoveryWaitText);
}

/** Whether a member sent the error, rather than the network or a proxy. */
export function isFromMember({ message }: Error): boolean {
  return /etcdserver:|leasehold: this member|is catching up/.test(message);
}

export function hasCode(error: unknown, code: ErrorCode): error is LeaseError {
  return error instanceof LeaseError && error.code === code;
}

/** Returns a `LeaseError` as it is, and wraps anything else in one with the code `internal`. */
export function wrapError(error: unknown): LeaseError {
  return error instanceof LeaseError ? error : new LeaseError('internal', String(error), { cause: error });
}

export function invalidArgument(message: string): LeaseError {
  return new LeaseError('invalid_argument', message);
}

export function closedError(subject: string, { mayHaveApplied = false } = {}): LeaseError {
  return new LeaseError('closed', `${subject} is closed`, { mayHaveApplied });
}

/** The error of a call whose own signal fired; the signal's reason is its cause. */
export function cancelledError(signal: AbortSignal, { mayHaveApplied = false } = {}): LeaseError {
  return new LeaseError('cancelled', 'cancelled by the caller', { cause: signal.reason, mayHaveApplied });
}

/** Returns the error with different flags. It is copied, because several callers may share it. */
export function withFlags(error: LeaseError, flags: Omit<LeaseErrorOptions, 'cause'>): LeaseError {
  const { retryable = error.retryable, mayHaveApplied = error.mayHaveApplied } = flags;
  if (retryable === error.retryable && mayHaveApplied === error.mayHaveApplied) return error;
  return new LeaseError(error.code, error.message, { retryable, mayHaveApplied, cause: error.cause });
}

/** Formats a duration for a message. */
export function formatSeconds(ms: number): string {
  return `${Number((ms / 1_000).toFixed(1))} s`;
}
