/** Reads and changes the users and roles behind teams. A step that has been taken before is skipped. */
import { hash, randomBytes } from 'node:crypto';
import { LeaseError } from '../../../client/errors.ts';
import {
  formatTeamUser,
  parseTeamUser,
  type TeamUser,
  teamNamespace,
  teamNumberMin,
  teamsMax,
} from '../../../proto/team.ts';
import type { Context } from '../context.ts';
import { generalError } from '../exit.ts';
import { toWireRange } from '../kv-requests.ts';

export type Account = TeamUser & { readonly user: string };

const readWrite = 2;

export const roleOf = (team: string): string => `team-${team}`;

/** The users of all teams, by team and then by age. */
export async function listAccounts(context: Context): Promise<readonly Account[]> {
  const { users } = await context.call('userList', {}, 'read');
  const accounts = users.flatMap((user) => {
    const parsed = parseTeamUser(user);
    return parsed === undefined ? [] : [{ ...parsed, user }];
  });
  return accounts.sort((a, b) => (a.team === b.team ? a.generation - b.generation : a.team < b.team ? -1 : 1));
}

/** The team's next user. A new team's number follows from its name, so it is usually the same after a removal. */
export function nextAccount(team: string, accounts: readonly Account[]): Account {
  const last = accounts.findLast((each) => each.team === team);
  const taken = new Set(accounts.map(({ number }) => number));
  const start = hash('sha256', team, 'buffer').readUInt16BE();
  const candidates = Array.from({ length: teamsMax }, (_, step) => teamNumberMin + ((start + step) % teamsMax));
  const number = last?.number ?? candidates.find((each) => !taken.has(each));
  if (number === undefined) throw generalError(`a cluster has at most ${teamsMax} teams; remove one`);
  const fields = { team, number, generation: (last?.generation ?? 0) + 1 };
  return { ...fields, user: formatTeamUser(fields, randomBytes(6).toString('hex')) };
}

export async function addRole(context: Context, name: string): Promise<void> {
  await unless('already exists', context.call('roleAdd', { name }, 'repeatable'));
}

export async function addTeamRole(context: Context, team: string): Promise<void> {
  const name = roleOf(team);
  await addRole(context, name);
  const perm = { permType: readWrite, ...toWireRange({ prefix: teamNamespace(team) }) };
  await context.call('roleGrantPermission', { name, perm }, 'repeatable');
}

/** Adds a user who has only a certificate. */
export async function addUser(context: Context, user: string, roles: readonly string[]): Promise<void> {
  await unless('already exists', context.call('userAdd', { name: user, options: { noPassword: true } }, 'repeatable'));
  for (const role of roles) await context.call('userGrantRole', { user, role }, 'repeatable');
}

export async function deleteUsers(context: Context, accounts: readonly Account[]): Promise<void> {
  for (const { user } of accounts) await unless('not found', context.call('userDelete', { name: user }, 'repeatable'));
}

export async function deleteTeamRole(context: Context, team: string): Promise<void> {
  await unless('not found', context.call('roleDelete', { role: roleOf(team) }, 'repeatable'));
}

/** The users other than root who have its role. */
export async function listUnrestricted(context: Context): Promise<readonly string[]> {
  const { users } = await context.call('userList', {}, 'read');
  const others = users.filter((name) => name !== 'root' && parseTeamUser(name) === undefined);
  const details = await Promise.all(others.map((name) => context.call('userGet', { name }, 'read')));
  return others.filter((_, index) => details[index]?.roles.includes('root'));
}

async function unless(text: string, call: Promise<unknown>): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof LeaseError) || !error.message.includes(text)) throw error;
  }
}
