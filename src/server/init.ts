/**
 * `leasehold init` creates the two cluster files, and changes them later (docs/internals/enrollment.md). client.json
 * has the members' addresses and a client certificate. member.json also has a `MemberSection`, with:
 *
 * - The *secret* from which all certificates are derived. During a rotation there are two, the new one first.
 * - The *right to found*: until a deadline, members that are all empty may create a new cluster.
 * - The *epoch*, which --start-over raises, so that data and files from before it are refused.
 */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type FlagSpec, type ParsedArgv, parseArgv, parseDurationMs } from '../base/argv.ts';
import { shell } from '../base/shell.ts';
import { ClusterFileError, type ListedMember, parseMembers, readClusterFile } from '../credentials/cluster-file.ts';
import { ClusterAuthority } from '../transport/tls/cluster-authority.ts';
import {
  describeFounders,
  formatClientFile,
  formatMemberFile,
  foundUntilMs,
  type MemberFile,
  type MemberSection,
  parseAliases,
  toMemberFile,
} from '../transport/tls/member-file.ts';
import { TlsConfigError } from '../transport/tls/settings.ts';
import { StagedFiles } from '../transport/tls/staged-files.ts';
import { describeArgvError, isOn } from './config/config.ts';
import { isLocal } from './config/urls.ts';
import { splitList } from './config/values.ts';

const help = `leasehold init: creates the files from which a secure cluster runs

Usage:
  leasehold init --peers=a=HOST1,b=HOST2,c=HOST3 [--out=keys]

It writes member.json for the members, and client.json for applications and leasectl. Both are secret.

Flags and their defaults:
  --peers                  The members, as name=host or name=host:port. Clients use that port (2379), and members the next one.
  --out 'keys'             The folder of the files
  --aliases                Further host names for the certificates, such as that of a load balancer
  --found-within '1h'      How long members that are all empty may found the cluster; 0 if it will come from existing data

To change the files in --out:
  --update                 Replace --peers or --aliases, and keep the secret. With --found-within=0, it ends the right to found.
  --rotate                 Add a new secret. The old files keep working.
  --finish-rotation        Remove the old secret, once all members and clients have the files from --rotate
  --start-over             Give up the cluster's data and all earlier files: members that restart with this file found a new cluster

See docs/operate/deployment.md.
`;

const changes = ['update', 'rotate', 'finish-rotation', 'start-over'] as const;
type Action = (typeof changes)[number] | 'create';

const specs: readonly FlagSpec[] = [
  ...['peers', 'out', 'aliases', 'found-within'].map((name) => ({ name, kind: 'value' as const })),
  ...changes.map((name) => ({ name, kind: 'switch' as const })),
  { name: 'help', short: 'h', kind: 'switch' },
];

class UsageError extends Error {}

/** Runs the command with the arguments that follow `init`, and returns the exit code. */
export function runInit(argv: readonly string[]): number {
  try {
    const parsed = parseArgv(argv, specs);
    if (parsed.type !== 'parsed') throw new UsageError(describeArgvError(parsed, 'leasehold init'));
    process.stdout.write(isOn(parsed, 'help') ? help : writeFiles(parsed));
    return 0;
  } catch (error) {
    if (!(error instanceof UsageError || error instanceof ClusterFileError || error instanceof TlsConfigError)) {
      throw error;
    }
    process.stderr.write(`leasehold init: ${error.message}\n`);
    return error instanceof UsageError ? 2 : 1;
  }
}

/** Returns the text to print. */
function writeFiles(parsed: ParsedArgv): string {
  const { flags } = parsed;
  const action = readAction(parsed);
  const folder = flags.get('out') || 'keys';
  // Bundlers search code for paths, and copy those files into an application's deployment. They would copy its keys if
  // they saw these names passed to `join`, so the names go through a function.
  const inFolder = (name: string): string => join(folder, name);
  const [memberPath, clientPath] = [inFolder('member.json'), inFolder('client.json')];
  const existing = [memberPath, clientPath].find(existsSync);
  if (action === 'create' && existing !== undefined) {
    throw new ClusterFileError(`${existing} already exists; use another --out, or --update to change its members`);
  }
  const old = action === 'create' ? undefined : toMemberFile(readClusterFile(memberPath));
  const members = parseFlag(parsed, 'peers', parsePeers) ?? old?.members;
  if (members === undefined) throw new UsageError('name the members, as in --peers=a=HOST1,b=HOST2,c=HOST3');
  const aliases = parseFlag(parsed, 'aliases', parseAliases) ?? old?.aliases ?? [];
  const founding = { foundUntil: readDeadline(flags.get('found-within') ?? '1h'), founders: describeFounders(members) };
  const member = nextSection(action, old?.member, founding);
  // `nextSection` returns the same array of secrets unless they change, and only that needs a new client certificate.
  const keepsClient = old !== undefined && old.member.secrets === member.secrets;
  const client = keepsClient ? old.client : ClusterAuthority.forClients(member.secrets).issueClient('client');
  const file = { label: memberPath, members, aliases, member, client };
  const files = new StagedFiles();
  files.stage(memberPath, formatMemberFile(file));
  files.stage(clientPath, formatClientFile(members, client));
  files.write();
  return [
    `Wrote ${memberPath} and ${clientPath}. Keep both secret.`,
    ...nextSteps(action, file, clientPath),
    ...warnOfOldCopies(action, old),
    '',
  ].join('\n');
}

function readAction(parsed: ParsedArgv): Action {
  const [extra] = parsed.args;
  if (extra !== undefined) {
    throw new UsageError(`${JSON.stringify(extra)} is not a flag; separate members with commas only`);
  }
  const [action = 'create', second] = changes.filter((each) => isOn(parsed, each));
  if (second !== undefined) throw new UsageError(`--${action} and --${second} are separate steps; give only one`);
  const within = parsed.flags.get('found-within');
  const isZero = within !== undefined && (within === '0' || parseDurationMs(within) === 0);
  const mayHaveDeadline = action === 'create' || action === 'start-over' || (action === 'update' && isZero);
  if (within !== undefined && !mayHaveDeadline) {
    throw new UsageError('--found-within needs --start-over; only --update --found-within=0 ends the right to found');
  }
  return action;
}

function parseFlag<T>({ flags }: ParsedArgv, name: string, parse: (items: readonly string[]) => T): T | undefined {
  const text = flags.get(name);
  try {
    return text === undefined ? undefined : parse(splitList(text));
  } catch (error) {
    throw new UsageError(`--${name}: ${(error as Error).message}`);
  }
}

function parsePeers(items: readonly string[]): readonly ListedMember[] {
  return parseMembers(
    items.map((item) => {
      const equals = item.indexOf('=');
      if (equals < 0) throw new Error(`${JSON.stringify(item)} has no name; write a=${item}`);
      return [item.slice(0, equals).trim(), item.slice(equals + 1)];
    }),
  );
}

function readDeadline(text: string): string {
  const ms = text === '0' ? 0 : parseDurationMs(text);
  // With 0, the deadline is in 1970. If it were now, a machine whose clock is behind could still found a cluster.
  const deadline = new Date(ms === 0 ? 0 : Date.now() + (ms ?? Number.NaN));
  if (ms !== undefined && ms >= 0 && !Number.isNaN(deadline.getTime())) return deadline.toISOString();
  throw new UsageError(`--found-within: ${JSON.stringify(text)} is not a duration, such as 30m or 24h`);
}

/** Returns the secrets, the epoch and the right to found after the action. */
function nextSection(
  action: Action,
  old: MemberSection | undefined,
  founding: Pick<MemberSection, 'foundUntil' | 'founders'>,
): MemberSection {
  const secret = randomBytes(32).toString('base64url');
  if (old === undefined) return { id: randomBytes(8).toString('hex'), epoch: 0, secrets: [secret], ...founding };
  const isRotating = old.secrets.length > 1;
  if (action === 'rotate' && isRotating) {
    throw new ClusterFileError('a rotation is in progress; distribute its files, and then use --finish-rotation');
  }
  if (action === 'finish-rotation' && !isRotating) {
    throw new ClusterFileError('no rotation is in progress; use --rotate');
  }
  const rotationSteps = (old.rotationSteps ?? 0) + 1;
  if (action === 'rotate') return { ...old, secrets: [secret, ...old.secrets], rotationSteps };
  if (action === 'finish-rotation') return { ...old, secrets: old.secrets.slice(0, 1), rotationSteps };
  // Only the cluster's data records which client files were withdrawn. A start-over gives that data up, or goes back to
  // a backup, so those files would work again. It therefore replaces the secret, which ends all earlier files.
  if (action === 'start-over') return { ...old, secrets: [secret], epoch: old.epoch + 1, ...founding };
  // An update can only end the right to found.
  return Date.parse(founding.foundUntil) === 0 ? { ...old, foundUntil: founding.foundUntil } : old;
}

function nextSteps(action: Action, file: MemberFile, clientPath: string): readonly string[] {
  const { label, members } = file;
  const untilMs = foundUntilMs(file);
  const deadline =
    untilMs > Date.now()
      ? `All members must be running by ${new Date(untilMs).toISOString().replace(/\.\d+/, '')} to found the cluster.`
      : 'These files cannot found a cluster. Members need existing or restored data, or join those that have it.';
  const risks = describeRisks(members);
  const reissue = shell`  leasectl --cluster-file=${label} team reissue --out=${join(dirname(label), 'teams')}`;
  switch (action) {
    case 'create':
      return [
        'Copy member.json to each machine, and start its member:',
        ...members.map(
          ({ name }) =>
            shell`  leasehold --cluster-file=${label} --name=${name} --data-dir=${dataDirOf(name, members)}`,
        ),
        deadline,
        'To connect:',
        shell`  leasectl --cluster-file=${clientPath} member list`,
        'To open the web console:',
        shell`  leasectl --cluster-file=${clientPath} console`,
        ...risks,
      ];
    case 'update':
      return [
        'Copy the files to all members and clients. Start new members, and restart those that have moved.',
        'A member that is no longer listed stays in the cluster until `leasectl member remove NAME`.',
        'If the cluster has teams, their files need the new addresses too. This writes them:',
        reissue,
        ...(untilMs > Date.now()
          ? []
          : ['These files cannot found a cluster. If none has ever run, see docs/BACKUPS.md#start-over.']),
        ...risks,
      ];
    case 'rotate':
      return [
        'Copy the files to all members and clients, and export any certificates again. Nothing needs a restart.',
        'If the cluster has teams, each needs a new file too. This writes them:',
        reissue,
        'Then run `leasehold init --finish-rotation`. Until that, the old files still work.',
      ];
    case 'finish-rotation':
      return [
        shell`First check that every team uses a file that keeps working: leasectl --cluster-file=${label} team list`,
        'Copy the files to all members and clients. Members then refuse the files from before the rotation.',
      ];
    case 'start-over':
      return [
        'Copy member.json to each machine, and restart all members. They set their old data aside.',
        'No earlier file or certificate works with them. Give the clients the new client.json, and export any certificates again.',
        'If you had withdrawn the shared client.json, give the new one to nobody: it may reach everything again.',
        'If the cluster had teams, write their new files once it serves:',
        `${reissue} NAME…`,
        deadline,
      ];
  }
}

function describeRisks(members: readonly ListedMember[]): readonly string[] {
  const local = members.filter(isLocal).map(({ name }) => name);
  const risks: string[] = [];
  if (members.length % 2 === 0) {
    risks.push(`${members.length} members tolerate no more failures than one fewer; use an odd number.`);
  }
  if (local.length > 0 && local.length < members.length) {
    risks.push(`Other machines cannot reach ${local.join(' and ')} at a loopback address.`);
  }
  return risks;
}

/**
 * After an update, the cluster may have moved to other machines. The old ones cannot know that it exists, and with the
 * first file could found another until the deadline.
 */
function warnOfOldCopies(action: Action, old: MemberFile | undefined): readonly string[] {
  if (action !== 'update' || old === undefined || Date.parse(old.member.foundUntil) <= Date.now()) return [];
  const risk = `Until ${old.member.foundUntil.replace(/\.\d+/, '')}, the first member.json can found a second cluster on machines that this one has left`;
  return [`${risk}. Replace or delete every copy of it.`];
}

/** Members on one host need different directories. */
function dataDirOf(name: string, members: readonly ListedMember[]): string {
  const hosts = members.map((member) => (isLocal(member) ? 'localhost' : member.host));
  return new Set(hosts).size < hosts.length ? `data-${name}` : 'data';
}
