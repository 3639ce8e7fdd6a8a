/**
 * `leasectl team …`: gives each team a namespace, and a cluster file that reaches nothing else (docs/decisions/0080).
 *
 * A team is a role that may use the keys under `NAME/`. Each file of a team, `client.json`, has the certificate of a
 * user of its own with that role, here called an account. Deleting the user withdraws the file. `listAccounts`
 * sorts the accounts by team, and each team's oldest first, so a team's last account is that of its newest file.
 *
 * The certificate is signed with the cluster's secret from `member.json`. So a file also stops working if that secret
 * changes: by a rotation, which replaces it in a running cluster, by a restore, or by a start-over, which creates an
 * empty cluster. The file has then "ended". During a rotation, a file of the old secret is `rotating`, and still works.
 *
 * Roles apply only while authentication is enabled, so `prepareCluster` enables it before any file is issued.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { shell } from '../../../base/shell.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { teamOfCertificate } from '../../../client/team.ts';
import { givenTextLabel, readClusterFile } from '../../../credentials/cluster-file.ts';
import type { FileUse } from '../../../proto/generated/messages.ts';
import { sharedUser, teamNamePattern, teamNamespace } from '../../../proto/team.ts';
import type { MemberFile } from '../../../transport/tls/member-file.ts';
import type { FileState } from '../../../transport/tls/team-file-state.ts';
import { formatDuration } from '../../diagnosis/rows.ts';
import { type Command, type Context, requireNoArguments, requireOneArgument } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { formatBytes } from '../output/go-format.ts';
import { alignColumns, formatTable } from '../output/table.ts';
import {
  type Account,
  deleteTeamRole,
  deleteUsers,
  listAccounts,
  listUnrestricted,
  nextAccount,
} from '../team/accounts.ts';
import { prepareCluster } from '../team/enable.ts';
import { issueFile, readFileState, type Target, writeFile } from '../team/files.ts';
import { findLastUses, type LastUses, readTeamSizes, waitForMembers } from '../team/members.ts';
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
      shell`To open its web console: leasectl --cluster-file=${target.path} console`,
      ...describeUnrestricted(await listUnrestricted(context), target.file, hasEnabled),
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

const reissue: Command = {
  name: 'team reissue',
  usage: '[name…]',
  summary: "Write the teams' files again, after the cluster file has changed",
  about: `Writes OUT/NAME/client.json with the addresses and the secret of member.json, and withdraws nothing. Without names, it does so
for every team whose file works. After a restore or a start-over none does: name the teams, and those that are missing are added.`,
  examples: [
    '--cluster-file=keys/member.json team reissue',
    '--cluster-file=keys/member.json team reissue billing shop',
  ],
  flags: [valueFlag('out', 'teams', "Folder for the teams' folders; their earlier files there are replaced")],
  prints: 'anything',
  async run(context) {
    const named = [...new Set(context.args.map(checkTeamName))];
    const file = requireMemberFile(context);
    const newest = await findNewestFiles(context, file);
    // A restore ends all files, and brings back the teams that were removed after the backup. New files would let those
    // in again. So a team whose file does not work gets a new one only if the operator names it.
    const skipped = [...newest.keys()].filter((team) => !isWorking(newest.get(team)?.state) && !named.includes(team));
    const teams = named.length > 0 ? named : [...newest.keys()].filter((team) => !skipped.includes(team));
    const skippedNote = `These teams may have no working file: ${skipped.join(', ')}. Name those that you have not removed in "leasectl team reissue NAME…", and run "leasectl team remove NAME" for the others.`;
    if (teams.length === 0 && skipped.length > 0) throw generalError(skippedNote);
    if (teams.length === 0) return print(context, ['The cluster has no teams. To add earlier ones again, name them.']);
    const targets = new Map(teams.map((team) => [team, { file, path: readReplaceablePath(context, team) }]));
    const hasEnabled = await prepareCluster(context);
    if (hasEnabled) print(context, ['Enabled authentication.']);
    for (const [team, target] of targets) {
      const last = newest.get(team);
      // Under the same secret, the account is kept. Under another secret, the team gets a further account, so that
      // "team list" shows whether the old file is still in use.
      if (last?.state === 'current') writeFile(last.account, target);
      else await issueFile(context, nextAccount(team, await listAccounts(context)), target);
      print(context, [`${last === undefined ? `Added ${team}, and wrote` : 'Wrote'} ${target.path}.`]);
    }
    print(context, [
      'Keep each file secret, and give it to its team.',
      ...(skipped.length > 0 ? [skippedNote] : []),
      ...describeUnrestricted(await listUnrestricted(context), file, hasEnabled),
    ]);
  },
};

const isWorking = (state: FileState | undefined): boolean => state === 'current' || state === 'rotating';

/** Returns each team's newest account with the state of its file, by the team's name. */
async function findNewestFiles(
  context: Context,
  file: MemberFile,
): Promise<ReadonlyMap<string, { readonly account: Account; readonly state: FileState }>> {
  // A team's accounts are listed oldest first, so the map keeps the newest.
  const accounts = new Map((await listAccounts(context)).map((account) => [account.team, account]));
  const read = async (account: Account) =>
    [account.team, { account, state: await readFileState(context, account, file) }] as const;
  return new Map(await Promise.all([...accounts.values()].map(read)));
}

/** Throws an `Exit` if the path has anything but a file of that team. */
function readReplaceablePath({ values }: Context, team: string): string {
  const path = join(values.text('out'), team, 'client.json');
  try {
    if (!existsSync(path) || teamOfCertificate(readClusterFile(path).client.cert)?.team === team) return path;
  } catch {
    // It is no cluster file.
  }
  throw badArgs(`${path} exists, and is not a file of the team ${team}; use another --out`);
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

const stateTexts: Readonly<Record<FileState, string>> = {
  current: 'works',
  rotating: 'ends with the rotation',
  ended: 'no longer works',
  unknown: 'not known',
};

const list: Command = {
  name: 'team list',
  summary: 'List the teams and their sizes, with a line for each file that is not withdrawn, and its last use',
  about: 'With member.json, it shows whether a rotation, a restore or a start-over has ended the file.',
  prints: 'rows',
  async run(context) {
    requireNoArguments(context, 'team list takes no arguments');
    const lastUses = await findLastUses(context);
    const { uses, absent } = lastUses;
    const sizes = new Map(
      (await readTeamSizes(context)).map((size) => [size.team, Number(size.dataBytes + size.coordinationBytes)]),
    );
    const teams = (await listFiles(context)).map(({ team, user, state }) => ({
      team,
      namespace: teamNamespace(team),
      sizeBytes: sizes.get(team),
      user,
      state,
      usedFrom: uses.get(user)?.address,
      usedAgoMs: uses.has(user) ? Number(uses.get(user)?.agoMs) : undefined,
    }));
    const titles = ['TEAM', 'NAMESPACE', 'SIZE', 'USER', 'FILE', 'LAST USED'];
    const rows = teams.map(({ team, namespace, sizeBytes, user, state }) => {
      const size = sizeBytes === undefined ? 'not known' : formatBytes(BigInt(sizeBytes));
      const cells = [team, namespace, size, user, stateTexts[state], describeUse(uses.get(user), lastUses)];
      return cells.map((text) => escapeControls(text));
    });
    context.output.rows({
      simple: () => alignColumns([titles, ...rows], { leftAligned: titles.length }).map((line) => `${line}\n`),
      table: () => formatTable(titles, rows),
      json: () => ({ teams, absentMembers: absent }),
      fields: (lines) => {
        for (const { team, namespace, sizeBytes, user, state, usedFrom = '', usedAgoMs } of teams) {
          lines.quoted('Team', team).quoted('Namespace', namespace).quoted('User', user).quoted('UsedFrom', usedFrom);
          lines.quoted('State', state);
          if (sizeBytes !== undefined) lines.plain('SizeBytes', sizeBytes);
          if (usedAgoMs !== undefined) lines.plain('UsedAgoMs', usedAgoMs);
        }
      },
    });
  },
};

/** Omits a file that has ended if its team has a newer one. */
async function listFiles(context: Context): Promise<readonly (Account & { readonly state: FileState })[]> {
  const file = loadMemberFile(context.values);
  const files = await Promise.all(
    (await listAccounts(context)).map(async (account) => ({
      ...account,
      state: file === undefined ? 'unknown' : await readFileState(context, account, file),
    })),
  );
  return files.filter(({ team, state }, index) => state !== 'ended' || files[index + 1]?.team !== team);
}

export const teamCommands: readonly Command[] = [list, add, rekey, reissue, remove];

function readTeamName(context: Context): string {
  return checkTeamName(requireOneArgument(context, "give the team's name, as in: leasectl team add billing"));
}

function checkTeamName(name: string): string {
  if (teamNamePattern.test(name)) return name;
  throw badArgs(`${JSON.stringify(name)} cannot name a team; use up to 32 lowercase letters, digits, -, _ and .`);
}

function requireMemberFile({ values }: Context): MemberFile {
  const file = loadMemberFile(values);
  if (file !== undefined) return file;
  throw badArgs("a team's file is signed with the cluster's secret; give --cluster-file=member.json");
}

function readTarget(context: Context, team: string): Target {
  const file = requireMemberFile(context);
  const path = join(context.values.text('out') || team, 'client.json');
  if (existsSync(path)) throw badArgs(`${path} already exists; use another --out`);
  return { file, path };
}

/** Throws an `Exit` if there is no such team. */
async function findAccounts(context: Context, team: string): Promise<readonly Account[]> {
  const accounts = (await listAccounts(context)).filter((each) => each.team === team);
  if (accounts.length === 0) throw generalError(`there is no team ${team}; "leasectl team list" shows them`);
  return accounts;
}

/**
 * Deletes the accounts, which ends their files. Returns a line for each file that is known to have been used, and for
 * each member that has missed the change.
 */
async function withdraw(context: Context, accounts: readonly Account[]): Promise<readonly string[]> {
  const lastUses = await findLastUses(context);
  await deleteUsers(context, accounts);
  const absent = await waitForMembers(context);
  const used = accounts.flatMap(({ user }) => lastUses.uses.get(user) ?? []);
  return [
    ...used.map((use) => `A withdrawn file was last used ${describeUse(use, lastUses)}.`),
    ...absent.map(
      (name) => `${name} does not respond. If you force a new cluster from it before it has caught up, repeat this.`,
    ),
  ];
}

/** A member knows only of the uses since its start, so the text says if a later use may have been missed. */
function describeUse(use: FileUse | undefined, { absent, recordedMs }: LastUses): string {
  const noResponse = `no response from ${absent.join(', ')}`;
  if (use === undefined) {
    return absent.length > 0 ? `not known: ${noResponse}` : `not in the last ${formatDuration(recordedMs)}`;
  }
  const seen = `${formatDuration(Number(use.agoMs))} ago, from ${use.address}`;
  if (absent.length > 0) return `${seen}, or later: ${noResponse}`;
  return use.agoMs > recordedMs ? `${seen}, or later: a member has restarted since` : seen;
}

/**
 * Warns of the `users` who reach every team's keys. `sharedUser` is the user of the cluster's own `client.json`. If
 * this command has just enabled authentication (`hasEnabled`), it has added that user only if the file seemed in use.
 */
function describeUnrestricted(users: readonly string[], { label }: MemberFile, hasEnabled: boolean): readonly string[] {
  const others = users.filter((user) => user !== sharedUser).map((user) => escapeControls(user));
  // The label is the file's path, unless its contents were given instead.
  const leasectl = `  leasectl ${label === givenTextLabel ? '' : shell`--cluster-file=${label} `}`;
  const shared = [
    'The shared client.json still reaches everything. Once every service has a file of its team, and backups use member.json, withdraw it:',
    `${leasectl}user delete ${sharedUser}`,
  ];
  const unused = [
    'The shared client.json has not been used, so it no longer works. To let it reach everything again:',
    `${leasectl}user add ${sharedUser} --no-password`,
    `${leasectl}user grant-role ${sharedUser} root`,
  ];
  return [
    ...(users.includes(sharedUser) ? shared : hasEnabled ? unused : []),
    ...(others.length > 0 ? [`These users also reach everything, until you delete them: ${others.join(', ')}.`] : []),
  ];
}

function print({ sink }: Context, lines: readonly string[]): void {
  sink.out(lines.map((line) => `${line}\n`).join(''));
}
