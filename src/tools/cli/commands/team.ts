/** `leasectl team …`: gives each team a namespace, and a cluster file that reaches nothing else. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { escapeControls } from '../../../client/listing/escape.ts';
import type { FileUse } from '../../../proto/generated/messages.ts';
import { teamNamePattern, teamNamespace } from '../../../proto/team.ts';
import { ClusterAuthority } from '../../../transport/tls/cluster-authority.ts';
import { formatClientFile, type MemberFile } from '../../../transport/tls/member-file.ts';
import { StagedFiles } from '../../../transport/tls/staged-files.ts';
import { formatDuration } from '../../diagnosis/rows.ts';
import { type Command, type Context, requireNoArguments, requireOneArgument } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { alignColumns, formatTable } from '../output/table.ts';
import {
  type Account,
  addTeamRole,
  addUser,
  deleteTeamRole,
  deleteUsers,
  listAccounts,
  listUnrestricted,
  nextAccount,
  roleOf,
} from '../team/accounts.ts';
import { prepareCluster, sharedUser } from '../team/enable.ts';
import { findLastUses, type LastUses, waitForMembers } from '../team/members.ts';
import { loadMemberFile } from '../tls.ts';

const outFlag = valueFlag('out', '', "Folder for the team's client.json; by default its name");

const add: Command = {
  name: 'team add',
  usage: '<name>',
  summary: 'Add a team with its own namespace and cluster file',
  about: `The team's client.json reaches only the keys and locks under NAME/, and its own leases. Needs member.json as --cluster-file.
Enables authentication if necessary; clients that are running keep their access. See docs/operate/authentication.md.`,
  examples: ['--cluster-file=keys/member.json team add billing --out=billing'],
  flags: [outFlag],
  prints: 'anything',
  async run(context) {
    const team = readTeamName(context);
    const target = readTarget(context, team);
    const accounts = await listAccounts(context);
    if (accounts.some((each) => each.team === team)) {
      throw generalError(`the team ${team} exists; for a new file, run "leasectl team rekey ${team} --out=FOLDER"`);
    }
    const hasEnabled = await prepareCluster(context);
    await issueFile(context, nextAccount(team, accounts), target);
    print(context, [
      ...(hasEnabled ? ['Enabled authentication.'] : []),
      `Wrote ${target.path}. Keep it secret. Its clients use the namespace ${teamNamespace(team)}, and reach nothing else.`,
      ...describeUnrestricted(await listUnrestricted(context), target.file),
    ]);
  },
};

const rekey: Command = {
  name: 'team rekey',
  usage: '<name>',
  summary: "Replace a team's cluster file",
  about: `The old files stop working at once, and their clients lose their locks. For a deploy, give --overlap, and run the command with
--finish once all instances have the new file.`,
  examples: [
    '--cluster-file=keys/member.json team rekey billing --out=billing2',
    '--cluster-file=keys/member.json team rekey billing --out=billing2 --overlap',
    '--cluster-file=keys/member.json team rekey billing --finish',
  ],
  flags: [
    outFlag,
    switchFlag('overlap', 'Keep the old files working until --finish'),
    switchFlag('finish', 'Write no file, and withdraw all but the newest'),
  ],
  prints: 'anything',
  async run(context) {
    const { values } = context;
    const team = readTeamName(context);
    if (values.isOn('finish')) return await finishRekey(context, team);
    const target = readTarget(context, team);
    const old = await findAccounts(context, team);
    await prepareCluster(context);
    await issueFile(context, nextAccount(team, old), target);
    const notes = values.isOn('overlap') ? [] : await withdraw(context, old);
    print(context, [
      `Wrote ${target.path}. Keep it secret.`,
      values.isOn('overlap')
        ? `The old files work until you run "leasectl team rekey ${team} --finish". "leasectl team list" shows when they were last used.`
        : 'The old files no longer work.',
      ...notes,
    ]);
  },
};

async function finishRekey(context: Context, team: string): Promise<void> {
  if (context.values.isGiven('out') || context.values.isOn('overlap')) {
    throw badArgs('--finish is a separate step, which writes no file; omit --out and --overlap');
  }
  const notes = await withdraw(context, (await findAccounts(context, team)).slice(0, -1));
  print(context, [`Only the newest file of ${team} works.`, ...notes]);
}

const remove: Command = {
  name: 'team remove',
  usage: '<name>',
  summary: "Withdraw a team's cluster files for good",
  about: 'Its leases and locks expire. Its other keys stay.',
  prints: 'anything',
  async run(context) {
    const team = readTeamName(context);
    const accounts = await findAccounts(context, team);
    await deleteTeamRole(context, team);
    const notes = await withdraw(context, accounts);
    const deletion = `leasectl del ${teamNamespace(team)} --prefix`;
    print(context, [`Removed ${team}. Its files no longer work. Its keys stay until you run "${deletion}".`, ...notes]);
  },
};

const list: Command = {
  name: 'team list',
  summary: 'List the teams, with a line for each file that is not withdrawn, and its last use',
  prints: 'rows',
  async run(context) {
    requireNoArguments(context, 'team list takes no arguments');
    const lastUses = await findLastUses(context);
    const { uses, absent } = lastUses;
    const teams = (await listAccounts(context)).map(({ team, user }) => ({
      team,
      namespace: teamNamespace(team),
      user,
      usedFrom: uses.get(user)?.address,
      usedAgoMs: uses.has(user) ? Number(uses.get(user)?.agoMs) : undefined,
    }));
    const titles = ['TEAM', 'NAMESPACE', 'USER', 'LAST USED'];
    const rows = teams.map(({ team, namespace, user }) =>
      [team, namespace, user, describeUse(uses.get(user), lastUses)].map((text) => escapeControls(text)),
    );
    context.output.rows({
      simple: () => alignColumns([titles, ...rows], { leftAligned: titles.length }).map((line) => `${line}\n`),
      table: () => formatTable(titles, rows),
      json: () => ({ teams, absentMembers: absent }),
      fields: (lines) => {
        for (const { team, namespace, user, usedFrom = '', usedAgoMs } of teams) {
          lines.quoted('Team', team).quoted('Namespace', namespace).quoted('User', user).quoted('UsedFrom', usedFrom);
          if (usedAgoMs !== undefined) lines.plain('UsedAgoMs', usedAgoMs);
        }
      },
    });
  },
};

export const teamCommands: readonly Command[] = [list, add, rekey, remove];

function readTeamName(context: Context): string {
  const name = requireOneArgument(context, "give the team's name, as in: leasectl team add billing");
  if (teamNamePattern.test(name)) return name;
  throw badArgs(`${JSON.stringify(name)} cannot name a team; use up to 32 lowercase letters, digits, -, _ and .`);
}

interface Target {
  readonly file: MemberFile;
  readonly path: string;
}

function readTarget({ values }: Context, team: string): Target {
  const file = loadMemberFile(values);
  if (file === undefined) {
    throw badArgs("a team's file is signed with the cluster's secret; give --cluster-file=member.json");
  }
  const path = join(values.text('out') || team, 'client.json');
  if (existsSync(path)) throw badArgs(`${path} already exists; use another --out`);
  return { file, path };
}

/** Throws an `Exit` if there is no such team. */
async function findAccounts(context: Context, team: string): Promise<readonly Account[]> {
  const accounts = (await listAccounts(context)).filter((each) => each.team === team);
  if (accounts.length === 0) throw generalError(`there is no team ${team}; "leasectl team list" shows them`);
  return accounts;
}

async function issueFile(context: Context, account: Account, { file, path }: Target): Promise<void> {
  await addTeamRole(context, account.team);
  try {
    await addUser(context, account.user, roleOf(account.team));
    const client = ClusterAuthority.forClients(file.member.secrets).issueClient(account.user, file.client.epoch);
    const files = new StagedFiles();
    files.stage(path, formatClientFile(file.members, client));
    files.write();
  } catch (error) {
    // A user without a file would count as the team's newest.
    await deleteUsers(context, [account]);
    throw generalError((error as Error).message);
  }
  await waitForMembers(context);
}

/** Returns a line for each file that is known to have been used. */
async function withdraw(context: Context, accounts: readonly Account[]): Promise<readonly string[]> {
  const lastUses = await findLastUses(context);
  await deleteUsers(context, accounts);
  await waitForMembers(context);
  const used = accounts.flatMap(({ user }) => lastUses.uses.get(user) ?? []);
  return used.map((use) => `A withdrawn file was last used ${describeUse(use, lastUses)}.`);
}

function describeUse(use: FileUse | undefined, { absent, recordedMs }: LastUses): string {
  const gap = `no response from ${absent.join(', ')}`;
  if (use === undefined) {
    return absent.length > 0 ? `not known: ${gap}` : `not in the last ${formatDuration(recordedMs)}`;
  }
  const seen = `${formatDuration(Number(use.agoMs))} ago, from ${use.address}`;
  if (absent.length > 0) return `${seen}, or later: ${gap}`;
  return use.agoMs > recordedMs ? `${seen}, or later: a member has restarted since` : seen;
}

function describeUnrestricted(users: readonly string[], { label }: MemberFile): readonly string[] {
  const others = users.filter((user) => user !== sharedUser).map((user) => escapeControls(user));
  const shared = [
    'The shared client.json still reaches everything. Once every service has a file of its team, and backups use member.json, withdraw it:',
    `  leasectl --cluster-file=${label} user delete ${sharedUser}`,
  ];
  return [
    ...(users.includes(sharedUser) ? shared : []),
    ...(others.length > 0 ? [`These users also reach everything, until you delete them: ${others.join(', ')}.`] : []),
  ];
}

function print({ sink }: Context, lines: readonly string[]): void {
  sink.out(lines.map((line) => `${line}\n`).join(''));
}
