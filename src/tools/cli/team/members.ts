/** Asks every member what it has applied, which files of teams it has seen, and how large the teams are. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { FileUse, MemberLook, TeamSize } from '../../../proto/generated/messages.ts';
import type { Context } from '../context.ts';

const pollMs = 200;
const pollsMax = 25;

/**
 * Waits, for a few seconds at most, until the members that respond have applied all changes so far. Returns the names
 * of those that do not respond.
 */
export async function waitForMembers(context: Context): Promise<readonly string[]> {
  const { raftIndex } = await context.call('status', {}, 'read');
  for (let poll = 1; ; poll++) {
    const members = await lookAtMembers(context);
    const isDone = poll === pollsMax || members.every(({ report }) => !report || report.appliedIndex >= raftIndex);
    if (isDone) return members.filter(({ report }) => !report).map(({ name }) => name);
    await sleep(pollMs);
  }
}

export interface LastUses {
  /** The last use of each team's file that a running member has seen, by its user. */
  readonly uses: ReadonlyMap<string, FileUse>;
  /** The members that do not respond, and may have seen later ones. */
  readonly absent: readonly string[];
  /** How far back the records of all that respond reach. */
  readonly recordedMs: number;
}

export async function findLastUses(context: Context): Promise<LastUses> {
  const members = await lookAtMembers(context);
  const all = members.flatMap(({ report }) => report?.fileUses ?? []);
  return {
    uses: new Map(all.toSorted((a, b) => Number(b.agoMs - a.agoMs)).map((use) => [use.user, use])),
    absent: members.filter(({ report }) => !report).map(({ name }) => name),
    recordedMs: Math.min(...members.flatMap(({ report }) => (report ? Number(report.upMs) : []))),
  };
}

export async function lookAtMembers(context: Context): Promise<readonly MemberLook[]> {
  return (await context.call('look', {}, 'read')).members;
}

export async function readTeamSizes(context: Context): Promise<readonly TeamSize[]> {
  return (await context.call('look', { teamSizes: true }, 'read')).teamSizes;
}
