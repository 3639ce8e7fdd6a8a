/**
 * Authenticates each call by its token or, without one, by its client certificate, and checks the access level of the method (`needs.ts`).
 * Key permissions are checked where the keys are read or written. Errors have the form that etcd gives them for each service, because
 * clients log in again only when they recognize that form.
 */
import { assert } from '../base/assert.ts';
import type { AccessMetrics } from '../ops/access-metrics.ts';
import type { Denial } from '../state/auth/caller.ts';
import { type RpcError, rpcError, unknownError } from '../wire/errors.ts';
import { deliver } from '../wire/framed-messages.ts';
import {
  answerOf,
  type BidiStream,
  type CallContext,
  type Incoming,
  type Method,
  type ServiceTable,
  type Unary,
} from '../wire/transport.ts';
import { Before } from '../wire/waiter.ts';
import type { Admission } from './admission/admission.ts';
import { admitUnary } from './admission/admit-calls.ts';
import type { Logins } from './auth/logins.ts';
import { guarded } from './guarded.ts';
import type { Member } from './member.ts';
import { needs } from './needs.ts';
import { refuseWatchers } from './refused-watch.ts';

type AuthError = 'userEmpty' | 'badAuthToken' | 'permissionDenied';
/** The member cannot check credentials at the moment. */
type NotReady = 'noLeader' | 'catchingUp';

interface MethodGuard {
  readonly name: string;
  readonly rootOnly: boolean;
  readonly member: Member;
  readonly logins: Logins;
  readonly metrics: AccessMetrics;
  readonly admission: Admission;
}

const metricReasons = { userEmpty: 'no_user', badAuthToken: 'bad_token', permissionDenied: 'not_permitted' } as const;

/** The table with authentication in front of every method that needs it. */
export function guardCallers(
  table: ServiceTable,
  member: Member,
  logins: Logins,
  metrics: AccessMetrics,
  admission: Admission,
): ServiceTable {
  return Object.fromEntries(
    Object.entries(table).map(([name, method]) => {
      const need = needs.get(name);
      assert(need !== undefined, 'A1: every method says what its callers need');
      const guard = { name, rootOnly: need === 'root', member, logins, metrics, admission };
      return [name, need === 'nothing' ? method : guardMethod(method, guard)];
    }),
  );
}

function guardMethod(method: Method, guard: MethodGuard): Method {
  if (method.kind === 'unary') return { kind: 'unary', call: guardUnary(method.call, guard) };
  if (method.kind === 'bidi') return { kind: 'bidi', call: guardBidi(method.call, guard) };
  return guarded(method, { refusal: (ctx) => optionalError(admit(guard, ctx)) });
}

function guardUnary(call: Unary, guard: MethodGuard): Unary {
  const { name, member, logins } = guard;
  const hasUnknownCodes = /^\/v3(lock|election)pb\./.test(name);
  const checked: Unary = (request, ctx, reply) => {
    const error = admit(guard, ctx);
    if (error === undefined) call(request, ctx, reply);
    else reply.failed(hasUnknownCodes && isAuthError(error) ? unknownError(rpcError(error)) : rpcError(error));
  };
  const afterBarrier = admitUnary(
    (request, ctx, reply) => member.barrierFor(new Before(reply, () => answerOf(checked, request, ctx)), ctx),
    guard.admission,
  );
  return (request, ctx, reply) => {
    // Another member may have applied a new password first.
    const waits = member.state.permits.enabled && logins.isAhead(ctx);
    if (waits) afterBarrier(request, ctx, reply);
    else checked(request, ctx, reply);
  };
}

function guardBidi(call: BidiStream, guard: MethodGuard): BidiStream {
  const { name, member, logins, metrics } = guard;
  return (incoming, outgoing, ctx) => {
    const error = admit(guard, ctx);
    if (error === undefined) {
      const refresh = logins.tokenRefresher(ctx);
      call(refresh === undefined ? incoming : beforeEachRequest(incoming, refresh), outgoing, ctx);
    } else if (name === '/etcdserverpb.Watch/Watch' && isAuthError(error)) {
      metrics.refused(metricReasons[error]);
      refuseWatchers(member, error, incoming, outgoing);
    } else outgoing.fail(rpcError(error));
  };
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

function admit(
  { name, rootOnly, member, logins, metrics }: MethodGuard,
  ctx: CallContext,
): AuthError | NotReady | undefined {
  // A member without a state does not know whether authentication is enabled. Status reveals no more than the metrics, and shows the fault.
  if (member.withheld === 'noLeader' && name !== '/etcdserverpb.Maintenance/Status') return 'noLeader';
  const address = logins.anonymousAddress(ctx);
  if (address !== undefined) metrics.withoutUser(address);
  return authenticate(member, logins, ctx, rootOnly);
}

function authenticate(
  member: Member,
  logins: Logins,
  ctx: CallContext,
  rootOnly: boolean,
): AuthError | NotReady | undefined {
  const { permits } = member.state;
  if (!permits.enabled) return undefined;
  if (logins.isAhead(ctx)) return 'catchingUp';
  const caller = logins.callerOf(ctx);
  if (typeof caller === 'string') return caller;
  ctx.caller = caller;
  const denial = rootOnly ? permits.rootDenial(caller) : permits.callerDenial(caller);
  return denial === undefined ? undefined : authErrorOf(denial);
}

function isAuthError(error: AuthError | NotReady): error is AuthError {
  return error in metricReasons;
}

function optionalError(error: AuthError | NotReady | undefined): RpcError | undefined {
  return error === undefined ? undefined : rpcError(error);
}

/** Sets `ctx.caller`, or returns the error for a caller that is not admitted. */
export function callerRefusal(
  member: Member,
  logins: Logins,
  ctx: CallContext,
  rootOnly: boolean,
): RpcError | undefined {
  return optionalError(authenticate(member, logins, ctx, rootOnly));
}

/** A token for a former password or a deleted user is reported as invalid. */
export function authErrorOf(denial: Denial): AuthError {
  return denial === 'authOldRevision' ? 'badAuthToken' : denial;
}

/** Throws the error for a denied read or write. */
export function mustPass(denial: Denial | undefined): void {
  if (denial !== undefined) throw rpcError(authErrorOf(denial));
}
