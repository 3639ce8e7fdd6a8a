/**
 * Remembers the withdrawn files of teams outside the data directory. A withdrawal deletes the file's user, so older
 * data brings the file back: a copy of the directory, or the data of a forced member that had missed it. No team's user
 * is ever added twice. A member therefore keeps a list of the deleted ones, refuses them, and deletes them again.
 *
 * The list lies beside the cluster file if possible, and otherwise in a temporary folder that outlasts a reboot.
 * Invariants: A3 (a withdrawn file never works again).
 */
import { constants, lstatSync, readFileSync } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { authChange } from '../../core/store/commands/auth-change.ts';
import { internalCaller } from '../../core/store/commands/caller.ts';
import type { AppliedCommand } from '../../core/store/commands/outcome.ts';
import { lastingTempDir } from '../../platform/files.ts';
import { parseTeamUser } from '../../proto/team.ts';
import type { Member } from '../api/member.ts';
import type { ClusterFileConfig } from '../config/cluster-file.ts';
import type { Logger } from '../log/logger.ts';

/** Other users can write to the temporary folder, so no link is followed. */
const appendOptions = {
  flag: constants.O_WRONLY | constants.O_CREAT | constants.O_APPEND | constants.O_NOFOLLOW,
  mode: 0o600,
  flush: true,
};

export class Withdrawals {
  /** The users that were listed at the start. */
  readonly users: ReadonlySet<string>;
  readonly #paths: readonly string[];

  constructor(file: ClusterFileConfig | undefined) {
    // A start-over has ended all earlier files, so each epoch has its own list.
    const { id, epoch } = file?.contents.member ?? {};
    const name = `leasehold-${id}-${epoch}.withdrawn`;
    const folders = [...(file?.path === undefined ? [] : [dirname(file.path)]), lastingTempDir()];
    this.#paths = file === undefined ? [] : folders.map((folder) => join(folder, name));
    this.users = new Set(this.#paths.flatMap(readUsers));
  }

  onApplied(commands: readonly AppliedCommand[]): void {
    for (const { command, outcome } of commands) {
      if (command.type !== 'authChange' || command.action !== 'deleteUser' || !outcome.ok) continue;
      if (parseTeamUser(command.user) !== undefined && !this.users.has(command.user)) void this.#append(command.user);
    }
  }

  async #append(user: string): Promise<void> {
    for (const path of this.#paths) {
      const [result] = await Promise.allSettled([appendFile(path, `${user}\n`, appendOptions)]);
      if (result.status === 'fulfilled') return;
    }
  }

  /** Call it once the state is current. Never rejects; after a failure, this member still refuses those users. */
  async deleteAgain(member: Pick<Member, 'state' | 'propose'>, log: Logger): Promise<void> {
    const context = { caller: internalCaller, timeoutMs: undefined, signal: new AbortController().signal };
    for (const user of this.users) {
      if (member.state.users.user(user) === undefined) continue;
      const remedy = `if \`leasectl team list\` lacks the team, run \`leasectl team add ${parseTeamUser(user)?.team}\``;
      log.warn(`older data has brought back a withdrawn file, which is withdrawn again; ${remedy}`, { user });
      await member.propose(authChange('deleteUser', { user }), context).catch(() => undefined);
    }
  }
}

/** A file of another user does not count, or that user could withdraw any team's file. */
function readUsers(path: string): readonly string[] {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats?.isFile() !== true || stats.uid !== (process.getuid?.() ?? stats.uid)) return [];
  return readFileSync(path, 'utf8')
    .split('\n')
    .filter((line) => parseTeamUser(line) !== undefined);
}
