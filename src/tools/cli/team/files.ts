/** Issues the files of teams, and tells which of them still work (docs/decisions/0080). */
import { ClusterAuthority } from '../../../transport/tls/cluster-authority.ts';
import { formatClientFile, type MemberFile } from '../../../transport/tls/member-file.ts';
import { StagedFiles } from '../../../transport/tls/staged-files.ts';
import { type FileState, fileStateOf, issuerRolesOf } from '../../../transport/tls/team-file-state.ts';
import type { Context } from '../context.ts';
import { generalError } from '../exit.ts';
import { type Account, addRole, addTeamRole, addUser, deleteUsers, roleOf } from './accounts.ts';
import { waitForMembers } from './members.ts';

export interface Target {
  readonly file: MemberFile;
  readonly path: string;
}

export async function readFileState(context: Context, { user }: Account, file: MemberFile): Promise<FileState> {
  const { roles } = await context.call('userGet', { name: user }, 'read');
  return fileStateOf(roles, file.member);
}

/** Adds the user, and writes its file. */
export async function issueFile(context: Context, account: Account, target: Target): Promise<void> {
  const [issuerRole] = issuerRolesOf(target.file.member) as readonly [string];
  await addRole(context, issuerRole);
  await addTeamRole(context, account.team);
  try {
    await addUser(context, account.user, [issuerRole, roleOf(account.team)]);
    writeFile(account, target);
  } catch (error) {
    // A user without a file would count as the team's newest.
    await deleteUsers(context, [account]);
    throw generalError((error as Error).message);
  }
  await waitForMembers(context);
}

/** Throws an `Exit` if the file cannot be written. */
export function writeFile({ user }: Account, { file, path }: Target): void {
  const client = ClusterAuthority.forClients(file.member.secrets).issueClient(user, file.client.epoch);
  const files = new StagedFiles();
  files.stage(path, formatClientFile(file.members, client));
  try {
    files.write();
  } catch (error) {
    throw generalError((error as Error).message);
  }
}
