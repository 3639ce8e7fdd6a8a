/** Prepares a cluster for teams: enables authentication without locking a client out. */
import { parseTeamUser, sharedUser } from '../../../proto/team.ts';
import type { Context } from '../context.ts';
import { generalError } from '../exit.ts';
import { toWireRange } from '../kv-requests.ts';
import { addUser } from './accounts.ts';
import { lookAtMembers, waitForMembers } from './members.ts';

/** Returns whether it has enabled authentication. Throws an `Exit` if a member does not respond. */
export async function prepareCluster(context: Context): Promise<boolean> {
  const { enabled } = await context.call('authStatus', {}, 'read');
  if (enabled) return false;
  const members = await lookAtMembers(context);
  const absent = members.find(({ report }) => !report);
  if (absent !== undefined) {
    throw generalError(`${absent.name} does not respond, and may have clients that would be locked out; start it`);
  }
  const { users } = await context.call('userList', {}, 'read');
  const seen = new Set(members.flatMap(({ report }) => report?.certificateNames ?? []));
  // Members forget the certificates at a restart, and a nightly job may not have called since. Its keys remain.
  const { kvs } = await context.call('range', { ...toWireRange({ prefix: '' }), limit: 1n, keysOnly: true }, 'read');
  if (kvs.length > 0) seen.add(sharedUser);
  const missing = [...seen].filter((name) => !users.includes(name) && parseTeamUser(name) === undefined);
  for (const name of new Set(['root', ...missing])) await addUser(context, name, ['root']);
  await waitForMembers(context);
  await context.call('authEnable', {}, 'repeatable');
  return true;
}
