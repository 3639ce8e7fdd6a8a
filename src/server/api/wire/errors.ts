/**
 * All errors that a client can see: gRPC code and exact text (etcd's api/v3rpc/rpctypes/error.go; tests compare the
 * texts that etcd has). Internal texts are never sent.
 *
 * We differ from etcd on purpose: overload is ResourceExhausted (etcd: Unknown), and a member that cannot renew is
 * Unavailable (etcd: Unknown "not a primary lessor"), so that clients retry.
 */
import type { UnavailableReason } from '../../../core/node/requests/response.ts';
import type { Denial } from '../../../core/store/commands/caller.ts';
import type { RejectionReason } from '../../../core/store/commands/outcome.ts';
import { type CodeName, RpcError, type TransportErrors } from '../../../transport/rpc/status.ts';

/** Reports that the node has no outcome for a request. It has no stack trace: thousands may time out at once. */
export class UnavailableError extends Error {
  override readonly name = 'UnavailableError';
  readonly reason: UnavailableReason;

  constructor(reason: UnavailableReason) {
    const depth = Error.stackTraceLimit;
    Error.stackTraceLimit = 0;
    super(reason);
    Error.stackTraceLimit = depth;
    this.reason = reason;
  }
}

const errorsByName = {
  emptyKey: ['InvalidArgument', 'etcdserver: key is not provided'],
  keyNotFound: ['InvalidArgument', 'etcdserver: key not found'],
  valueProvided: ['InvalidArgument', 'etcdserver: value is provided'],
  leaseProvided: ['InvalidArgument', 'etcdserver: lease is provided'],
  tooManyOps: ['InvalidArgument', 'etcdserver: too many operations in txn request'],
  duplicateKey: ['InvalidArgument', 'etcdserver: duplicate key given in txn request'],
  invalidSortOption: ['InvalidArgument', 'etcdserver: invalid sort option'],
  requestTooLarge: ['InvalidArgument', 'etcdserver: request is too large'],
  compacted: ['OutOfRange', 'etcdserver: mvcc: required revision has been compacted'],
  sortedStream: ['Unimplemented', 'RangeStream does not support custom sort orders'],
  filteredStream: ['Unimplemented', 'RangeStream does not support revision filters'],
  futureRevision: ['OutOfRange', 'etcdserver: mvcc: required revision is a future revision'],
  noSpace: ['ResourceExhausted', 'etcdserver: mvcc: database space exceeded'],
  corrupt: ['DataLoss', 'etcdserver: corrupt cluster'],

  leaseNotFound: ['NotFound', 'etcdserver: requested lease not found'],
  leaseExists: ['FailedPrecondition', 'etcdserver: lease already exists'],
  leaseTtlTooLarge: ['OutOfRange', 'etcdserver: too large lease TTL'],

  noLeader: ['Unavailable', 'etcdserver: no leader'],
  notLeader: ['FailedPrecondition', 'etcdserver: not leader'],
  leaderChanged: ['Unavailable', 'etcdserver: leader changed'],
  badLeaderTransferee: ['FailedPrecondition', 'etcdserver: bad leader transferee'],
  transferTimedOut: ['Unavailable', 'etcdserver: request timed out, leader transfer took too long'],
  stopped: ['Unavailable', 'etcdserver: server stopped'],
  timedOut: ['Unavailable', 'etcdserver: request timed out'],
  tooManyRequests: ['ResourceExhausted', 'etcdserver: too many requests'],
  authNotEnabled: ['FailedPrecondition', 'etcdserver: authentication is not enabled'],
  rootUserMissing: ['FailedPrecondition', 'etcdserver: root user does not exist'],
  rootRoleMissing: ['FailedPrecondition', 'etcdserver: root user does not have root role'],
  userExists: ['FailedPrecondition', 'etcdserver: user name already exists'],
  userEmpty: ['InvalidArgument', 'etcdserver: user name is empty'],
  userNotFound: ['FailedPrecondition', 'etcdserver: user name not found'],
  roleExists: ['FailedPrecondition', 'etcdserver: role name already exists'],
  roleEmpty: ['InvalidArgument', 'etcdserver: role name is empty'],
  roleNotFound: ['FailedPrecondition', 'etcdserver: role name not found'],
  roleNotGranted: ['FailedPrecondition', 'etcdserver: role is not granted to the user'],
  permissionNotGiven: ['InvalidArgument', 'etcdserver: permission not given'],
  permissionNotGranted: ['FailedPrecondition', 'etcdserver: permission is not granted to the role'],
  permissionDenied: ['PermissionDenied', 'etcdserver: permission denied'],
  authFailed: ['InvalidArgument', 'etcdserver: authentication failed, invalid user ID or password'],
  authOldRevision: ['InvalidArgument', 'etcdserver: revision of auth store is old'],
  badAuthToken: ['Unauthenticated', 'etcdserver: invalid auth token'],
  tokenNotSigned: ['Unknown', 'auth: token signing attempted with verify-only key'],
  badAuthChange: ['InvalidArgument', 'etcdserver: invalid auth management'],
  // Lock and election services send code Unknown for all errors (`unknownError`).
  sessionExpired: ['Unknown', 'mutex: session is expired'],
  electionNotLeader: ['Unknown', 'election: not leader'],
  electionNoLeader: ['Unknown', 'election: no leader'],
  leaderFieldMissing: ['Unknown', '"leader" field must be provided'],
  canceled: ['Unknown', 'context canceled'],
  deadlineExceeded: ['DeadlineExceeded', 'context deadline exceeded'],
  memberNotFound: ['NotFound', 'etcdserver: member not found'],
  memberNotLearner: ['FailedPrecondition', 'etcdserver: can only promote a learner member'],
  badMemberUrls: ['InvalidArgument', 'etcdserver: given member URLs are invalid'],
  peerUrlExists: ['FailedPrecondition', 'etcdserver: Peer URLs already exists'],
  memberExists: ['FailedPrecondition', 'etcdserver: member ID already exist'],
  tooManyLearners: ['FailedPrecondition', 'etcdserver: too many learner members in cluster'],
  learnerNotReady: ['FailedPrecondition', 'etcdserver: can only promote a learner member which is in sync with leader'],
  notEnoughStarted: ['FailedPrecondition', 'etcdserver: re-configuration failed due to not enough started members'],
  unhealthy: ['Unavailable', 'etcdserver: unhealthy cluster'],
  wrongVersionFormat: ['InvalidArgument', 'etcdserver: wrong downgrade target version format'],
  invalidTargetVersion: ['InvalidArgument', 'etcdserver: invalid downgrade target version'],
  unknownAction: ['Unknown', 'etcdserver: unknown method'],
  notForLearners: ['FailedPrecondition', 'etcdserver: rpc not supported for learner'],
  invalidClientVersion: ['InvalidArgument', 'etcdserver: invalid client api version'],

  // etcd has no equivalent of the following errors.
  malformed: ['Internal', 'grpc: error unmarshalling request'],
  invalidCompare: ['InvalidArgument', 'etcdserver: invalid compare in txn request'],
  freezeTooLong: ['InvalidArgument', 'leasehold: a freeze lasts an hour at most; begin another one before it ends'],
  tooManyKeepAlives: ['InvalidArgument', 'leasehold: too many leases in one keep-alive request'],
  tooManyWatchers: ['ResourceExhausted', 'etcdserver: too many watchers'],
  responseTooLarge: ['ResourceExhausted', 'leasehold: the answer is too large; ask for less at once'],
  responseStalled: ['ResourceExhausted', 'leasehold: nothing of the answer was taken for a minute'],
  invalidAlarm: ['InvalidArgument', 'etcdserver: invalid alarm request'],
  teamLeaseId: [
    'PermissionDenied',
    "etcdserver: permission denied: a team cannot choose the ID of a lease; omit it, or use the team's client.json",
  ],
  teamWithdrawn: [
    'PermissionDenied',
    "etcdserver: permission denied: this team's file is no longer valid; ask for one from `leasectl team rekey`",
  ],
  sharedWithdrawn: [
    'PermissionDenied',
    "etcdserver: permission denied: the shared client file is no longer valid; use a team's file, or ask to add the user client",
  ],
  usersChanged: ['Unavailable', 'leasehold: users have changed; open the stream again'],
  badPassword: ['InvalidArgument', 'leasehold: a password has at most 72 bytes, and no zero byte'],
  tooManyUsers: ['ResourceExhausted', 'leasehold: too many users, roles or permissions, or a name is too long'],
  tooManyAlarms: ['ResourceExhausted', 'etcdserver: too many alarms'],
  unknownHealthService: ['NotFound', 'unknown service'],
  emptyReflectionRequest: ['InvalidArgument', 'grpc: a reflection request asks for nothing'],
  oldMember: [
    'FailedPrecondition',
    'leasehold: a member runs a release that cannot read this change; upgrade it first',
  ],
  // The shortcut is granting a lease within the txn that uses it.
  noShortcut: ['Unimplemented', 'leasehold: no shortcut for this TTL; grant the lease first'],
  noDowngrade: ['Unimplemented', 'leasehold: a downgrade needs no preparation; start the earlier release'],
  // "Image" in this released text means the backend.
  backendUnreadable: ['Unavailable', 'leasehold: the image of this member cannot be read now; ask another member'],
  catchingUp: ['Unavailable', 'leasehold: this member is still applying its log; try again, or ask another member'],
  memberLacksSpace: ['Unavailable', 'leasehold: this member is short of disk space or memory'],
  memberLags: ['Unavailable', 'leasehold: this member does not keep up with a leader; wait on another member'],
  behindLeader: ['Unavailable', 'leasehold: this member is catching up with the leader'],
  // The time that is left is appended to these two.
  locksWait: [
    'Unavailable',
    'leasehold: locks wait after a recovery, because earlier holders may still rely on theirs',
  ],
  leasedKeysWait: [
    'Unavailable',
    'leasehold: keys with a lease wait after a recovery, because earlier holders may still rely on them as locks',
  ],
  // Details are appended to these three.
  badLockRequest: ['InvalidArgument', 'leasehold: invalid lock request'],
  lockHeld: ['Aborted', 'leasehold: the lock is held'],
  lockLost: ['NotFound', 'leasehold: the lock is lost'],
  placeLost: ['Unavailable', 'leasehold: the request lost its place in the queue of the lock; try again'],
  internal: ['Internal', 'leasehold: internal error'],
} as const satisfies Record<string, readonly [CodeName, string]>;

export type ErrorName = keyof typeof errorsByName;

export function rpcError(name: ErrorName): RpcError {
  const [code, text] = errorsByName[name];
  return new RpcError(code, text);
}

export function detailedError(name: ErrorName, details: string): RpcError {
  const [code, text] = errorsByName[name];
  return new RpcError(code, `${text}: ${details}`);
}

/** Compares the text, because the lock services change an error's code. */
export function isError(error: unknown, name: ErrorName): error is RpcError {
  return error instanceof RpcError && error.message === errorText(name);
}

/** Returns the text of an error, for fields in which etcd sends it without a code (`cancel_reason`). */
export function errorText(name: ErrorName): string {
  return errorsByName[name][1];
}

/** Formats an error as Go's gRPC does. etcd uses this form when it denies a watcher. */
export function goErrorText(name: ErrorName): string {
  const [code, text] = errorsByName[name];
  return `rpc error: code = ${code} desc = ${text}`;
}

/** Returns all errors, for the generated documentation. */
export function errorTable(): ReadonlyMap<ErrorName, readonly [CodeName, string]> {
  return new Map(Object.entries(errorsByName) as [ErrorName, readonly [CodeName, string]][]);
}

/**
 * Converts a rejection by the state machine. `wrongTerm` occurs only for the leader's own commands, such as expiries,
 * so a client should never see it.
 */
export function rejectionError(rejection: RejectionReason): RpcError {
  return rpcError(rejection === 'wrongTerm' ? 'internal' : rejection);
}

/** The error for a request without an outcome. If it may have taken effect, it is Unavailable with "timed out". */
export function unavailableError(reason: UnavailableReason): RpcError {
  if (reason === 'overloaded') return rpcError('tooManyRequests');
  return rpcError(reason === 'unknown' ? 'timedOut' : reason);
}

/** Changes the code to Unknown. etcd's lock and election servers pass on an inner error's text, but not its code. */
export function unknownError(error: RpcError): RpcError {
  return new RpcError('Unknown', error.message);
}

/**
 * Turns whatever a service threw into a status. An unexpected error is a bug: `onBug` gets it (the program exits
 * there), and the client sees only "internal error".
 */
export function toRpcError(error: unknown, onBug: (error: unknown) => void): RpcError {
  if (error instanceof RpcError) return error;
  if (error instanceof UnavailableError) return unavailableError(error.reason);
  onBug(error);
  return rpcError('internal');
}

/** For an error that no client receives: passes it to `onBug` unless it is an expected one. */
export function reportIfBug(error: unknown, onBug: (error: unknown) => void): void {
  toRpcError(error, onBug);
}

/** Returns the statuses that a transport ends RPCs with. `onBug` is as in `toRpcError`. */
export function transportErrors(onBug: (error: unknown) => void): TransportErrors {
  return { named: rpcError, fromThrown: (error) => toRpcError(error, onBug) };
}

/** A token for a former password or a deleted user is reported as invalid. */
export function toAuthError(denial: Denial): Exclude<Denial, 'authOldRevision'> | 'badAuthToken' {
  return denial === 'authOldRevision' ? 'badAuthToken' : denial;
}

export function throwIfDenied(denial: Denial | undefined): void {
  if (denial !== undefined) throw rpcError(toAuthError(denial));
}

/** Whether a request failed for a reason that a retry on this member may overcome. */
export function isNoLeaderOrTimeout(error: unknown): boolean {
  return error instanceof UnavailableError && (error.reason === 'noLeader' || error.reason === 'timedOut');
}
