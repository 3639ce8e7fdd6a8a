/**
 * Reports the members of `npm start` that exit, and restarts them on request. A member stays down while the file
 * `NAME.down` exists beside its directory. Unlike a key press, deleting a file works from a script and for a background
 * job, and unlike a signal, it works on Windows.
 */

import { existsSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { shellWord } from '../../src/base/shell.ts';
import type { MemberProcess } from './member-process.ts';
import { displayPath, type Output, showTail } from './output.ts';

const pollMs = 100;
/** A user causes these exits, so the log does not explain them. A member exits with 0 after SIGTERM. */
const deliberateExits = ['0', 'SIGKILL', 'SIGTERM', 'SIGINT'];

/** Runs until `stop`, or until all members are down. */
export async function offerRestarts(
  members: readonly MemberProcess[],
  output: Output,
  stop: AbortSignal,
): Promise<'stopped' | 'noneLeft'> {
  /** The members whose exit has been reported, and whether each waits for the deletion of its file. */
  const down = new Map<MemberProcess, boolean>();
  try {
    for (; !stop.aborted; await sleep(pollMs, undefined, { signal: stop }).catch(() => {})) {
      for (const member of members) {
        if (member.running) continue;
        const exitReason = await member.exited;
        if (stop.aborted) return 'stopped';
        if (!down.has(member)) {
          reportExit(member, exitReason, members, output);
          down.set(member, countRunning(members) > 0 && offerRestart(member, output));
        } else if (down.get(member) === true && !existsSync(downFile(member))) {
          if (restart(member, members, output)) down.delete(member);
          else down.set(member, false);
        }
      }
      if (down.size === members.length) return 'noneLeft';
    }
    return 'stopped';
  } finally {
    // This includes the files of an earlier run that was killed.
    await Promise.all(members.map((member) => rm(downFile(member)).catch(() => {})));
  }
}

function reportExit(
  member: MemberProcess,
  exitReason: string,
  members: readonly MemberProcess[],
  output: Output,
): void {
  const left = countRunning(members);
  output.logError(output.colors.red(`${member.name} ended: ${exitReason}; ${left} of ${members.length} members left`));
  if (!deliberateExits.includes(member.exits.at(-1) ?? '')) showTail(member, output);
  if (left > 0 && left < members.length / 2) {
    output.logError(`  the cluster has no quorum until ${Math.ceil(members.length / 2)} members run`);
  }
}

/** Returns false if the file cannot be created. */
function offerRestart(member: MemberProcess, output: Output): boolean {
  const file = downFile(member);
  try {
    writeFileSync(file, '');
  } catch (error) {
    output.logError(`  to restart it, stop and start the cluster (${(error as Error).message})`);
    return false;
  }
  output.logError(`  restart it with: ${process.platform === 'win32' ? `del "${file}"` : `rm ${shellWord(file)}`}`);
  return true;
}

/** Returns false if the member's data is gone, as after the deletion of the whole folder. */
function restart(member: MemberProcess, members: readonly MemberProcess[], output: Output): boolean {
  if (!existsSync(member.dataDir)) {
    const remedy = 'stop the cluster, and start it with an empty --data-dir';
    output.logError(`${member.name} cannot restart, because ${displayPath(member.dataDir)} is gone; ${remedy}`);
    return false;
  }
  member.start();
  const count = `${countRunning(members)} of ${members.length} members run`;
  output.log(output.colors.green(`${member.name} restarted: pid ${member.pid}; ${count}`));
  return true;
}

/** The path is absolute, because the user's other terminal may be in another directory. */
function downFile(member: MemberProcess): string {
  return `${resolve(member.dataDir)}.down`;
}

function countRunning(members: readonly MemberProcess[]): number {
  return members.filter(({ running }) => running).length;
}
