/**
 * Implements `npm start`: validates the flags, starts the members, prints their addresses and example commands, and
 * restarts or stops them on request.
 */

import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { parseArgv, parseBool, parseDurationMs } from '../../src/base/argv.ts';
import { shell } from '../../src/base/shell.ts';
import { checkDataDir } from '../../src/server/config/preflight.ts';
import { DataDirError } from '../../src/storage/datadir/error.ts';
import { browserPassword } from '../../src/transport/tls/certificate-folder.ts';
import { type ClientCertificate, certificateFlags, ensureCertificates } from './certificates.ts';
import { Cluster } from './cluster.ts';
import type { StartContext } from './context.ts';
import { findExistingCluster } from './existing-cluster.ts';
import { buildMemberFlags, checkPortsFree, clientTarget, layout, type MemberSpec } from './layout.ts';
import { MemberProcess, metric } from './member-process.ts';
import { displayPath } from './output.ts';
import { offerRestarts } from './restarts.ts';
import { type CommandOptions, runCommand } from './run-command.ts';
import { waitUntilServing } from './startup.ts';

const membersMax = 5;
/** A member may take 5 s to transfer leadership and shut down. This allows one second more. */
const graceMs = 6_000;

const formatHelp = (command: string): string => `${command}: run a local cluster
  --members N      Number of members: 1, 3 or 5 (default: 3, or as in the existing data)
  --base-port P    Use the client ports P, P+10, P+20 …; each peer port is one higher
                   (default: 2379, 22379, 32379 …, or the ports of the existing data)
  --data-dir D     Folder for data and logs, reused by later starts (default: ./data)
  --tls            Require client certificates, which are created in D/certs
  --recovery-wait T, --bump-revision-if-new=false
                   Passed to the members; see leasehold --help
  -- COMMAND …     Run the command on a temporary cluster with free ports, and exit with its
                   status. It gets LEASEHOLD_ENDPOINTS and ETCDCTL_ENDPOINTS.
  --chaos          Run copies of your application under faults; see --chaos --help
`;

/** Runs until stopped; returns the exit code. */
export async function start(argv: readonly string[], context: StartContext): Promise<number> {
  const { command = 'npm start --' } = context;
  const options = parseFlags(argv, command);
  if (options === 'help') {
    context.log(
      formatHelp(command.endsWith(' --') ? command.replace(' --', ' [-- flags]') : `${command} [flags]`).trimEnd(),
    );
    return 0;
  }
  if (typeof options === 'string') {
    context.logError(`leasehold: ${options}`);
    return 2;
  }
  if (options.command.length > 0) return await runCommand(options, context);
  const specs = await planMembers(options);
  if (typeof specs === 'string') {
    context.logError(specs);
    return 1;
  }
  const portError = await checkPortsFree(specs);
  if (portError === undefined) return await run(specs, options, context);
  context.logError(`leasehold: ${portError}`);
  return 1;
}

/** Lays out the members from the flags and any existing data, or returns an error message. */
async function planMembers({ members, basePort, dataDir }: StartOptions): Promise<readonly MemberSpec[] | string> {
  const problem = checkDataDir(dataDir);
  if (problem !== undefined) return problem;
  try {
    const existing = await findExistingCluster(dataDir);
    if (existing !== undefined && members !== undefined && members !== existing.members) {
      const count = existing.members === 1 ? 'one member' : `${existing.members} members`;
      return `leasehold: --members: the data in ${dataDir} are of ${count}; leave the flag out, or use another --data-dir`;
    }
    return layout({ members: existing?.members ?? members ?? 3, basePort, dataDir, existing });
  } catch (error) {
    if (error instanceof DataDirError) return `leasehold: --data-dir: ${error.message}`;
    throw error;
  }
}

async function run(
  specs: readonly MemberSpec[],
  { dataDir, tls, memberFlags }: StartOptions,
  context: StartContext,
): Promise<number> {
  const startMs = performance.now();
  const isRestart = specs.every((spec) => existsSync(resolve(spec.dataDir, 'member')));
  context.log(`starting ${specs.map((spec) => spec.name).join(', ')}${isRestart ? ' with existing data' : ''} …`);
  const certs = resolve(dataDir, 'certs');
  const names = specs.map(({ name }) => name);
  const client = tls ? ensureCertificates(certs, names) : undefined;
  const settings = { program: context.memberProgram, ownGroup: true, tls: client?.pem };
  const buildFlags = (spec: MemberSpec): readonly string[] => [
    ...buildMemberFlags(spec, specs, { scheme: tls ? 'https' : 'http' }),
    ...(tls ? certificateFlags(certs, spec.name) : []),
    ...memberFlags,
  ];
  const cluster = new Cluster(specs.map((spec) => new MemberProcess(spec, buildFlags(spec), settings)));
  context.onStarted(cluster);
  context.stopNow.addEventListener('abort', () => cluster.kill());
  const result = await waitUntilServing(cluster, context);
  if (result?.type === 'died' || result?.type === 'timedOut') {
    await cluster.shutDown(graceMs);
    return 1;
  }
  if (result?.type === 'serving') {
    const seconds = (performance.now() - startMs) / 1_000;
    const waitSeconds = (await metric(result.leader, 'leasehold_recovery_wait_seconds')) ?? 0;
    printSummary(
      { specs, pids: cluster.members.map(({ pid }) => pid), leader: result.leader.name, seconds, waitSeconds, client },
      context,
    );
  }
  if ((await offerRestarts(cluster.members, context, context.stop)) === 'noneLeft') {
    context.logError('leasehold: no member is left');
    return 1;
  }
  context.log('stopping …');
  const killed = (await cluster.shutDown(graceMs)).map(({ name }) => name);
  if (killed.length > 0) {
    context.logError(`leasehold: ${killed.join(', ')} did not stop in ${graceMs / 1000} s and had to be killed`);
  }
  context.log(`stopped; data is kept in ${displayPath(dirname(specs[0]?.dataDir ?? ''))}`);
  return killed.length === 0 ? 0 : 1;
}

/** The parsed flags. Undefined values default to those of the existing data. */
interface StartOptions extends CommandOptions {
  readonly basePort: number | undefined;
  readonly dataDir: string;
  readonly tls: boolean;
}

/** Returns the options, the string `help`, or an error message. */
function parseFlags(argv: readonly string[], command: string): StartOptions | string {
  const parsed = parseArgv(argv, [
    { name: 'members', kind: 'value' },
    { name: 'base-port', kind: 'value' },
    { name: 'data-dir', kind: 'value' },
    { name: 'tls', kind: 'switch' },
    { name: 'recovery-wait', kind: 'value' },
    { name: 'bump-revision-if-new', kind: 'switch' },
    { name: 'help', short: 'h', kind: 'switch' },
  ]);
  if (parsed.type === 'unknownFlag') {
    const hint = parsed.nearest === undefined ? '' : ` (did you mean --${parsed.nearest}?)`;
    return `unknown flag --${parsed.flag}${hint}; see ${command} --help`;
  }
  if (parsed.type === 'missingValue') return `--${parsed.flag} needs a value`;
  if (parsed.flags.has('help')) return 'help';
  if (parsed.args.length > parsed.argsAfterDashes) {
    return `${JSON.stringify(parsed.args[0])} is not a flag, and a command must follow --; see ${command} --help`;
  }
  if (parsed.args.length === 0 && argv.at(-1) === '--') return 'no command follows --';
  const members = parsed.flags.get('members');
  if (members !== undefined && !/^[135]$/.test(members)) {
    return `--members: ${JSON.stringify(members)} is not 1, 3 or ${membersMax}`;
  }
  const base = parsed.flags.get('base-port');
  // The last member's peer port must fit too.
  const highest = 65_535 - (membersMax - 1) * 10 - 1;
  if (base !== undefined && !(/^\d+$/.test(base) && Number(base) >= 1 && Number(base) <= highest)) {
    return `--base-port: ${JSON.stringify(base)} is not a port from 1 to ${highest}`;
  }
  const dataDir = parsed.flags.get('data-dir') ?? 'data';
  if (dataDir === '') return '--data-dir: is empty; name a directory, as in --data-dir=data';
  const number = (text: string | undefined): number | undefined => (text === undefined ? undefined : Number(text));
  for (const name of ['tls', 'bump-revision-if-new']) {
    const text = parsed.flags.get(name) ?? 'false';
    if (parseBool(text) === undefined) return `--${name}: ${JSON.stringify(text)} is neither true nor false`;
  }
  const tls = parseBool(parsed.flags.get('tls') ?? 'false') === true;
  const wait = parsed.flags.get('recovery-wait') ?? '0';
  const waitMs = parseDurationMs(wait);
  if (waitMs === undefined) return `--recovery-wait: ${JSON.stringify(wait)} is not 0 or a duration such as 15s`;
  // With a command after `--`, the cluster is temporary, which rules these flags out.
  const conflict = [
    base !== undefined && '--base-port: a temporary cluster uses free ports',
    parsed.flags.has('data-dir') && '--data-dir: a temporary cluster keeps no data',
    tls && '--tls: a temporary cluster has no TLS',
    waitMs > 0 && '--recovery-wait: a temporary cluster replaces no other, and never waits',
  ].find(Boolean);
  if (parsed.args.length > 0 && conflict) return `${conflict}; leave out the flag or the command`;
  const memberFlags = ['recovery-wait', 'bump-revision-if-new']
    .filter((name) => parsed.flags.has(name))
    .map((name) => `--${name}=${parsed.flags.get(name)}`);
  return { members: number(members), basePort: number(base), dataDir, tls, memberFlags, command: parsed.args };
}

interface ClusterSummary {
  readonly specs: readonly MemberSpec[];
  readonly pids: readonly number[];
  readonly leader: string;
  readonly seconds: number;
  /** For how long locks wait for those of an earlier cluster. */
  readonly waitSeconds: number;
  /** Set if TLS is enabled. */
  readonly client: ClientCertificate | undefined;
}

function printSummary(summary: ClusterSummary, context: StartContext): void {
  const { specs, pids, leader, seconds, waitSeconds, client } = summary;
  const { bold, dim, green } = context.colors;
  const scheme = client === undefined ? 'http' : 'https';
  const targets = specs.map((spec) => (client === undefined ? '' : 'https://') + clientTarget(spec));
  const files =
    client === undefined
      ? ''
      : shell` --cacert=${displayPath(client.paths.ca)} --cert=${displayPath(client.paths.cert)} --key=${displayPath(client.paths.key)}`;
  context.log(green('the cluster is ready for clients'));
  // Scripts wait for this line, and parse those of the members.
  context.log(
    dim(`${specs.length === 1 ? 'one member serves' : `${specs.length} members serve`} after ${seconds.toFixed(1)} s`),
  );
  for (const [i, spec] of specs.entries()) {
    const role = spec.name === leader ? bold('leader  ') : 'follower';
    context.log(
      `  ${spec.name}  ${scheme}://${clientTarget(spec)}  ${role}  ${dim(`pid ${pids[i]}  log ${displayPath(spec.logFile)}`)}`,
    );
  }
  if (client === undefined) context.log(`in a browser: http://${targets[0]}/console`);
  else {
    const [identity, ca] = [displayPath(client.paths.browser), displayPath(client.paths.ca)];
    context.log('to open the web console:');
    context.log(`  ${context.toolCommand} --endpoints=${targets.join(',')}${files} console`);
    context.log(
      dim(`  or import ${identity} (password ${browserPassword}), trust ${ca}, and open ${targets[0]}/console`),
    );
  }
  if (waitSeconds > 0) {
    context.log(
      bold(
        `locks wait for ${Math.ceil(waitSeconds)} s, because one of an earlier cluster may still be held; if it is not:`,
      ),
    );
    context.log(`  ${context.toolCommand} --endpoints=${targets.join(',')}${files} recovery end`);
  }
  context.log('try:');
  context.log(`  ${context.toolCommand} --endpoints=${targets.join(',')}${files} endpoint status -w table`);
  context.log("or, if you have etcd's tools:");
  if (process.platform !== 'win32') context.log('  export ETCDCTL_API=3');
  context.log(`  etcdctl --endpoints=${targets.join(',')}${files} lease grant 60`);
  context.log('Ctrl-C stops everything.');
}
