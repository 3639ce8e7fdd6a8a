/** Prepares a cluster for teams: checks its members, and enables authentication without locking a client out. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { FileUse, MemberLook } from '../../../proto/generated/messages.ts';
import { parseTeamUser } from '../../../proto/team.ts';
import type { Context } from '../context.ts';
import { generalError } from '../exit.ts';
import { addUser } from './accounts.ts';

/** The name in the certificate of the shared `client.json`. */
export const sharedUser = 'client';
const pollMs = 200;
const pollsMax = 25;

/** Returns whether it has enabled authentication. Throws an `Exit` if a member could not enforce teams. */
export async function prepareCluster(context: Context): Promise<boolean> {
  const { enabled } = await context.call('authStatus', {}, 'read');
  const members = await lookAtMembers(context);
  const old = members.find(({ report }) => /^0\.[0-5]\./.test(report?.release ?? ''));
  if (old !== undefined) throw generalError(`teams need leasehold 0.6 on every member; upgrade ${old.name}`);
  if (enabled) return false;
  const absent = members.find(({ report }) => !report);
  if (absent !== undefined) {
    throw generalError(`${absent.name} does not respond, and may have clients that would be locked out; start it`);
  }
  const { users } = await context.call('userList', {}, 'read');
  const seen = new Set([sharedUser, ...members.flatMap(({ report }) => report?.certificateNames ?? [])]);
  const missing = [...seen].filter((name) => !users.includes(name) && parseTeamUser(name) === undefined);
  for (const name of new Set(['root', ...missing])) await addUser(context, name, 'root');
  await waitForMembers(context);
  await context.call('authEnable', {}, 'repeatable');
  return true;
}

/** Waits, for a few seconds at most, until the members that respond have applied all changes so far. */
export async function waitForMembers(context: Context): Promise<void> {
  const { raftIndex } = await context.call('status', {}, 'read');
  for (let poll = 0; poll < pollsMax; poll++) {
    const members = await lookAtMembers(context);
    if (members.every(({ report }) => !report || report.appliedIndex >= raftIndex)) return;
    await sleep(pollMs);
  }
}

export interface LastUses {
  /** The last use of each team's file that a running member has seen, by its user. */
  readonly uses: ReadonlyMap<string, FileUse>;
  /** The members that do not respond, and may have seen later ones. */
  readonly absent: readonly string[];
}

export async function findLastUses(context: Context): Promise<LastUses> {
  const members = await lookAtMembers(context);
  const all = members.flatMap(({ report }) => report?.fileUses ?? []);
  return {
    uses: new Map(all.toSorted((a, b) => Number(b.agoMs - a.agoMs)).map((use) => [use.user, use])),
    absent: members.filter(({ report }) => !report).map(({ name }) => name),
  };
}

async function lookAtMembers(context: Context): Promise<readonly MemberLook[]> {
  return (await context.call('look', {}, 'read')).members;
}
