/**
 * Authenticates each RPC by its token or, without one, by its client certificate, and checks the method's
 * `AccessLevel`. Key permissions are checked where the keys are read or written. Errors have the form that etcd gives
 * them for each service, because clients log in again only when they recognize that form.
 *
 * A *team* has client files of its own, each with a certificate that names one user (src/proto/team.ts). Deleting that
 * user *withdraws* the file, whose calls then get an error that says so. The same holds for the *shared* client file,
 * which belongs to no team and names `sharedUser`.
 *
 * `checkAuth` wraps each method according to its kind. All wrappers call `countAndAuthenticate`, which adds the metrics
 * to `authenticate`, where the decision is made.
 *
 * Invariants: A1 (roles limit access).
 */
import { parseTeamUser, sharedUser } from '../../../proto/team.ts';
import { deliver } from '../../../transport/rpc/framed-messages.ts';
import {
  type BidiStream,
  callUnary,
  type Incoming,
  type Outgoing,
  type Unary,
} from '../../../transport/rpc/service.ts';
import type { RpcError } from '../../../transport/rpc/status.ts';
import { settle } from '../../../transport/rpc/waiter.ts';
import { admitUnary } from '../admission/interceptor.ts';
import type { Logins } from '../auth/logins.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import type { Api, Interceptor } from '../method.ts';
import { type AccessLevel, traitsOf } from '../rpc-traits.ts';
import { goErrorText, rpcError, toAuthError, unknownError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import { withCheck } from './check.ts';

type AuthError = 'userEmpty' | 'badAuthToken' | 'permissionDenied' | 'teamWithdrawn' | 'sharedWithdrawn';
/** The member cannot check credentials while it awaits a snapshot (`noLeader`), or lags a token (`catchingUp`). */
type AuthFailure = AuthError | 'noLeader' | 'catchingUp';

interface MethodAuth extends Api {
  readonly name: string;
  readonly level: AccessLevel;
  readonly logins: Logins;
}

const metricReasons = {
  userEmpty: 'no_user',
  badAuthToken: 'bad_token',
  permissionDenied: 'not_permitted',
  teamWithdrawn: 'not_permitted',
  sharedWithdrawn: 'not_permitted',
} as const;

/** Adds authentication to every method that requires it. */
export function checkAuth(api: Api, logins: Logins): Interceptor {
  return (method, name) => {
    const level = traitsOf(name).access;
    if (level === 'none') return method;
    const auth = { name, level, logins, ...api };
    if (method.kind === 'unary') return { kind: 'unary', call: checkUnary(method.call, auth) };
    if (method.kind === 'bidi') return { kind: 'bidi', call: checkBidi(method.call, auth) };
    const check = (ctx: CallContext): RpcError | undefined => {
      const error = countAndAuthenticate(auth, ctx);
      return error && rpcError(error);
    };
    return withCheck(method, check);
  };
}

function checkUnary(call: Unary, auth: MethodAuth): Unary {
  const { name, member, logins } = auth;
  // etcd's unary Lock and Election methods report these errors with the code Unknown.
  const usesCodeUnknown = /^\/v3(lock|election)pb\./.test(name);
  const checkAndCall: Unary = (request, ctx, reply) => {
    const error = countAndAuthenticate(auth, ctx);
    if (error === undefined) call(request, ctx, reply);
    else reply.failed(usesCodeUnknown && isAuthError(error) ? unknownError(rpcError(error)) : rpcError(error));
  };
  const catchUpFirst: Unary = (request, ctx, reply) => {
    const response = member.barrier(ctx).then(() => callUnary(checkAndCall, request, ctx));
    settle(reply, response);
  };
  // A request stays in memory while it waits for the barrier, so it counts against its client's limit meanwhile.
  const admitAndCatchUp = admitUnary(catchUpFirst, auth.admission);
  return (request, ctx, reply) => {
    // Another member may have issued the token for a new password that this one has not applied yet. The token must not
    // be rejected for that, so this member first catches up through a read barrier.
    const mustWait = member.state.authorizer.enabled && logins.isTokenAhead(ctx);
    if (mustWait) admitAndCatchUp(request, ctx, reply);
    else checkAndCall(request, ctx, reply);
  };
}

function checkBidi(call: BidiStream, auth: MethodAuth): BidiStream {
  const { name, logins, metrics, audit } = auth;
  return (incoming, outgoing, ctx) => {
    const error = countAndAuthenticate(auth, ctx);
    if (error === undefined) {
      // A lock's holder may send nothing but renewals, on a stream that stays open. So each request on a stream counts
      // as a use: it restarts the TTL of the token or, without credentials, is counted as anonymous.
      const isAnonymous = logins.anonymousAddress(ctx) !== undefined;
      const action = isAnonymous ? (): void => countIfAnonymous(auth, ctx) : logins.tokenRefresher(ctx);
      call(action === undefined ? incoming : beforeEachRequest(incoming, action), outgoing, ctx);
    } else if (name === '/etcdserverpb.Watch/Watch' && isAuthError(error)) {
      // The metrics interceptor records only the refusals that end an RPC, and this stream stays open.
      metrics.access.rejected(metricReasons[error]);
      audit.refusal(name, metricReasons[error], ctx);
      rejectWatchers(auth, error, incoming, outgoing);
    } else outgoing.fail(rpcError(error));
  };
}

/**
 * Serves a watch stream without valid credentials. As in etcd, the stream stays open and each watcher is rejected in a
 * response: jetcd logs in again after such a response, but closes its watcher permanently after an error status. The
 * stream has no access to keys or events.
 */
function rejectWatchers(api: Api, error: AuthError, incoming: Incoming, outgoing: Outgoing): void {
  const rejection = { watchId: -1, created: true, canceled: true, cancelReason: goErrorText(error) };
  const message = (bytes: Uint8Array): void => {
    if (wire.WatchRequest.decode(bytes).requestUnion === 'createRequest') {
      // If authentication has been disabled since, a new stream would be accepted, so the client is made to open one.
      // That would not help a team, whose certificate is also refused without authentication.
      const wouldRefuseNewStream = api.member.state.authorizer.enabled || error === 'teamWithdrawn';
      if (wouldRefuseNewStream) {
        outgoing.write(wire.WatchResponse.encode({ header: api.headers.now(), ...rejection }));
      } else {
        outgoing.fail(rpcError('usersChanged'));
      }
    }
    // An unauthenticated client gets one request per event loop iteration, and only while it reads its responses.
    incoming.pause();
    void outgoing.whenWritable().then(() => setImmediate(() => incoming.resume()));
  };
  incoming.listen({ message, end: () => {} });
}

function beforeEachRequest(incoming: Incoming, action: () => void): Incoming {
  return {
    listen: (sink) => {
      const messageIn = (bytes: Uint8Array, from: number, to: number): void => {
        action();
        deliver(sink, bytes, from, to);
      };
      incoming.listen({ message: (bytes) => messageIn(bytes, 0, bytes.length), messageIn, end: () => sink.end() });
    },
    pause: () => incoming.pause(),
    resume: () => incoming.resume(),
  };
}

function countAndAuthenticate(auth: MethodAuth, ctx: CallContext): AuthFailure | undefined {
  const { name, level, member, logins, metrics } = auth;
  // A member that still waits for a snapshot cannot know whether authentication is enabled. Status is still served: it
  // reports that condition, and reveals no more than the metrics.
  if (member.suspendReason === 'noLeader' && name !== '/etcdserverpb.Maintenance/Status') return 'noLeader';
  countIfAnonymous(auth, ctx);
  const { certificateName } = ctx;
  const isEnabled = member.state.authorizer.enabled;
  if (certificateName !== undefined && !isEnabled) metrics.access.recordCertificate(certificateName);
  return authenticate(member, logins, ctx, level);
}

function countIfAnonymous({ logins, metrics }: MethodAuth, ctx: CallContext): void {
  const address = logins.anonymousAddress(ctx);
  if (address !== undefined) metrics.access.countAnonymous(address);
}

/** Sets `ctx.caller`. Returns the name of an error if the caller is rejected. */
export function authenticate(
  member: Member,
  logins: Logins,
  ctx: CallContext,
  level: AccessLevel,
): AuthFailure | undefined {
  const { authorizer } = member.state;
  if (!authorizer.enabled) return identifyWhileDisabled(logins, ctx);
  const { certificateName } = ctx;
  // Old data, such as a copied directory, may still have the user of a team's withdrawn file.
  if (certificateName !== undefined && member.options.withdrawnUsers?.has(certificateName)) return 'teamWithdrawn';
  // A unary RPC has waited for a barrier in this case (`checkUnary`). Others get an error that their clients retry.
  if (logins.isTokenAhead(ctx)) return 'catchingUp';
  const caller = logins.identifyCaller(ctx);
  if (caller === 'badAuthToken') return caller;
  if (caller === 'permissionDenied') return unknownUserError(member, certificateName);
  // `caller` is undefined for an RPC without credentials, which the authorizer denies below.
  ctx.caller = caller;
  if (caller !== undefined) member.fileUses.record(caller.user, ctx.peer, member.clock.nowMs());
  const denial = level === 'root' ? authorizer.checkRoot(caller) : authorizer.checkCaller(caller);
  return denial === undefined ? undefined : toAuthError(denial);
}

/** While authentication is disabled, everyone but a team is accepted. */
function identifyWhileDisabled(logins: Logins, ctx: CallContext): AuthError | undefined {
  const { certificateName } = ctx;
  if (certificateName === undefined) return undefined;
  // Nothing would keep a team to its namespace, or tell whether its file was withdrawn. So it counts as withdrawn.
  if (parseTeamUser(certificateName) !== undefined) return 'teamWithdrawn';
  // Authentication may be enabled while the RPC is open. It then needs a caller to continue.
  ctx.caller = logins.certificateCaller(certificateName);
  return undefined;
}

/**
 * The error for credentials that name no existing user. A client file's user is missing because it was withdrawn.
 * Without a cluster file, `sharedUser` is an ordinary name, and gets etcd's text, by which Go's client knows the error.
 */
function unknownUserError({ options }: Member, certificateName: string | undefined): AuthError {
  if (parseTeamUser(certificateName) !== undefined) return 'teamWithdrawn';
  return options.hasClusterFile === true && certificateName === sharedUser ? 'sharedWithdrawn' : 'permissionDenied';
}

function isAuthError(error: AuthFailure): error is AuthError {
  return error in metricReasons;
}
