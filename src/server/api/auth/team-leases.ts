/**
 * Keeps a team to its own leases (docs/decisions/0080). The rules depend on the caller's name and the lease's ID, so
 * they are checked before a command is proposed, and applying it is the same as without teams.
 * Invariants: A3 (teams are isolated).
 */
import type { Caller } from '../../../core/store/commands/caller.ts';
import { type Command, type LeaseId, NO_LEASE, type TxnOp } from '../../../core/store/commands/command.ts';
import { parseTeamUser, teamNamespace, teamOfLease, toTeamLease } from '../../../proto/team.ts';
import type { RpcError } from '../../../transport/rpc/status.ts';
import type { Member } from '../member.ts';
import { detailedError, isError, rpcError } from '../wire/errors.ts';

/** Returns an ID in the caller's range. */
export function newLeaseId({ options }: Member, caller: Caller | undefined): LeaseId {
  const [id, user] = [options.newLeaseId(), parseTeamUser(caller?.user)];
  return user === undefined ? id : toTeamLease(user.number, id);
}

/**
 * etcd's clients do not add a team's prefix, and "permission denied" does not tell their users what is missing. Returns
 * an error that names it, or undefined if `error` is no denial of a team.
 */
export function explainTeamDenial(error: unknown, caller: Caller | undefined): RpcError | undefined {
  const user = parseTeamUser(caller?.user);
  if (user === undefined || !isError(error, 'permissionDenied')) return undefined;
  const prefix = teamNamespace(user.team);
  return detailedError(
    'permissionDenied',
    `this team may use only its own leases, and names that begin with ${prefix}`,
  );
}

/** Throws if a team's command names a lease that is not the team's to use. */
export function checkTeamCommand({ state }: Member, caller: Caller | undefined, command: Command): void {
  const user = parseTeamUser(caller?.user);
  if (user === undefined) return;
  const granted = command.type === 'grant' ? [command] : command.type === 'txn' ? (command.leases ?? []) : [];
  if (granted.some(({ id }) => teamOfLease(id) !== user.number)) throw rpcError('teamLeaseId');
  const mayUse = (op: Command | TxnOp): boolean => {
    if (op.type === 'revoke') return state.authorizer.isVisible(caller, op.id);
    if (op.type === 'put') return op.lease === NO_LEASE || state.authorizer.isVisible(caller, op.lease);
    return op.type !== 'txn' || (op.success.every(mayUse) && op.failure.every(mayUse));
  };
  if (!mayUse(command)) throw rpcError('permissionDenied');
}
