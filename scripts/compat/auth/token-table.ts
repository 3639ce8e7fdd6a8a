/**
 * The expected outcome of each cell on etcd 3.7, and where leasehold differs on purpose.
 * docs/reference/authentication.md gives the reasons.
 */
import type { TokenType } from './cluster.ts';
import type { CallName } from './token-calls.ts';
import type { Cell, ScenarioName } from './token-scenarios.ts';

type Row = Readonly<Record<CallName, string>>;

const ok = 'ok';
const allowed: Row = { unary: ok, watch: ok, addWatcher: ok, keepAlive: ok, lock: ok, observe: ok };

/** The form that etcd gives one error in each kind of call. */
function errorRow(code: string, goCode: string, text: string): Row {
  const status = `${code}: ${text}`;
  const watch = `refused: rpc error: code = ${goCode} desc = ${text}`;
  return { unary: status, watch, addWatcher: watch, keepAlive: status, lock: `UNKNOWN: ${text}`, observe: 'closed' };
}

const noUser = errorRow('INVALID_ARGUMENT', 'InvalidArgument', 'etcdserver: user name is empty');
const invalid = errorRow('UNAUTHENTICATED', 'Unauthenticated', 'etcdserver: invalid auth token');
const oldRevision = errorRow('INVALID_ARGUMENT', 'InvalidArgument', 'etcdserver: revision of auth store is old');
const denied = errorRow('PERMISSION_DENIED', 'PermissionDenied', 'etcdserver: permission denied');

/** etcd never checks an established watcher again. */
const midCall = (row: Row): Row => ({ ...row, watch: ok, observe: ok });

const etcd: Readonly<Record<ScenarioName, Readonly<Record<TokenType, Row>>>> = {
  'token valid': { simple: allowed, JWT: allowed },
  'token missing': { simple: noUser, JWT: noUser },
  'expired before the call': { simple: invalid, JWT: invalid },
  'expired during the call': { simple: midCall(invalid), JWT: midCall(invalid) },
  'authentication enabled during the call': { simple: midCall(noUser), JWT: midCall(noUser) },
  'password set before the call': { simple: invalid, JWT: oldRevision },
  'password set during the call': { simple: midCall(invalid), JWT: midCall(oldRevision) },
  'other permission granted': { simple: allowed, JWT: midCall(oldRevision) },
  'permission revoked': { simple: midCall(denied), JWT: midCall(oldRevision) },
  'user deleted': { simple: midCall(invalid), JWT: midCall(oldRevision) },
  'member restarted': { simple: invalid, JWT: allowed },
};

const reopen = 'UNAVAILABLE: leasehold: users have changed; open the stream again';
const reopened = { watch: reopen, addWatcher: reopen, observe: reopen };

/** With either token type, leasehold responds as etcd does with simple tokens, except in these cells. */
const differences: Readonly<Partial<Record<ScenarioName, Partial<Row>>>> = {
  // Observe reports its error.
  'token missing': { observe: noUser.unary },
  'expired before the call': { observe: invalid.unary },
  'password set before the call': { observe: invalid.unary },
  // Expiry does not end an open call.
  'expired during the call': { addWatcher: ok, keepAlive: ok, lock: ok },
  // A caller that has lost access receives no more events.
  'authentication enabled during the call': reopened,
  'password set during the call': reopened,
  'user deleted': reopened,
  'permission revoked': { watch: denied.watch.replace('refused', 'canceled'), observe: denied.lock },
  // Tokens are signed, not stored.
  'member restarted': allowed,
};

export function expectedOnEtcd({ scenario, tokenType, call }: Cell): string {
  return etcd[scenario][tokenType][call];
}

export function expectedOnLeasehold({ scenario, call, transport }: Cell): string {
  const column = call === 'keepAlive' && transport === 'JSON' ? 'unary' : call;
  return differences[scenario]?.[column] ?? etcd[scenario].simple[column];
}

export function cellName({ tokenType, scenario, call, transport }: Cell): string {
  return `${tokenType}, ${scenario}: ${call} over ${transport}`;
}
