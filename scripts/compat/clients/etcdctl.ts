/**
 * etcd's command line tools in every series still in use. The same command lines must print the same on both sides and
 * exit with the same code, apart from ids, addresses, times and sizes.
 */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { Mask } from '../../../test/real-clients/run-etcdctl.ts';
import type { Check, Client, Log, Run } from '../client.ts';
import type { Cluster } from '../cluster.ts';
import { goPrograms } from '../go-module.ts';
import { type CommandLine, everyCommand, type ScriptStep } from './etcdctl-lines.ts';
import { userLines } from './etcdctl-user-lines.ts';
import { minorVersion, type Release, releases } from './releases.ts';

export const etcdctls: readonly Client[] = releases.map((release) => ({
  name: `etcdctl-${release.series}`,
  version: release.version,
  what: release.oldModule === undefined ? 'every command of etcdctl, and etcdutl' : 'every command of etcdctl',
  startsAtRevisionOne: true,
  prepare: async () => scriptRunner(await etcdctlPrograms(release), minorVersion(release)),
}));

/** The user and role commands, with client certificates. */
export const authEtcdctls: readonly Client[] = releases.map((release) => ({
  name: `tls-etcdctl-${release.series}`,
  version: release.version,
  what: 'users, roles and permissions, with passwords and certificates',
  members: 1,
  security: 'certificate',
  startsAtRevisionOne: true,
  prepare: async () => scriptRunner(await etcdctlPrograms(release), minorVersion(release), userLines),
}));

/** The folder with `etcdctl` and, from 3.5 on, `etcdutl`. */
export function etcdctlPrograms({ series, version, oldModule }: Release): Promise<string> {
  const parts = ['etcdctl', 'etcdutl'];
  return goPrograms(
    `etcdctl-${series}`,
    oldModule === undefined
      ? {
          requires: parts.map((part) => `go.etcd.io/etcd/${part}/v3@v${version}`),
          programs: Object.fromEntries(parts.map((part) => [part, `go.etcd.io/etcd/${part}/v3`])),
        }
      : { requires: [oldModule], programs: { etcdctl: 'go.etcd.io/etcd/etcdctl' } },
  );
}

/** Returns a runner that executes `lines` with the tools in `folder`, which have the given minor version. */
export function scriptRunner(folder: string, minor: number, lines: readonly ScriptStep[] = everyCommand): Run {
  return (cluster, log) => runScript({ folder, minor, lines }, cluster, log);
}

interface Script {
  readonly folder: string;
  readonly minor: number;
  readonly lines: readonly ScriptStep[];
}

async function runScript(script: Script, cluster: Cluster, log: Log): Promise<readonly Check[]> {
  const unresponsiveServer = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => unresponsiveServer.listen(0, resolve));
  try {
    return await runLines(script, cluster, log, (unresponsiveServer.address() as AddressInfo).port);
  } finally {
    unresponsiveServer.close();
  }
}

async function runLines(
  { folder, minor, lines }: Script,
  cluster: Cluster,
  log: Log,
  mute: number,
): Promise<readonly Check[]> {
  const members = Object.fromEntries(cluster.endpoints.map((each, i) => [each, `<member ${i + 1}>`]));
  const values: Record<string, string> = {
    all: cluster.endpoints.join(','),
    file: join(cluster.folder, 'snapshot'),
    mute: String(mute),
  };
  const checks: Check[] = [];
  for (const line of lines) {
    if (typeof line === 'function') {
      await line(cluster);
      continue;
    }
    if ((line.since ?? 0) > minor || !existsSync(join(folder, line.text.split(' ')[0] ?? ''))) continue;
    const { out, code } = await runLine(folder, cluster, line, values);
    log(`$ ${line.text}\n${out}exit ${code}\n`);
    for (const [value, text] of Object.entries(line.captures ?? {})) values[value] = text.exec(out)?.[1] ?? '';
    if (line.ignores === 'all') continue;
    const masked = new Mask(members).apply(out.replaceAll(values['file'] ?? '', '<file>'));
    const repeats = checks.filter(({ name }) => name.startsWith(line.text)).length;
    const observed = `${line.ignores === 'numbers' ? maskNumbers(masked) : masked}\nexit ${code}`;
    checks.push({ name: repeats === 0 ? line.text : `${line.text} (${repeats + 1})`, observed });
  }
  return checks;
}

/** Masks numbers, booleans and the hash of a snapshot, and sorts the lines. */
function maskNumbers(text: string): string {
  return text
    .replace(/^[0-9a-f]{1,8}, /gm, '#, ')
    .replace(/<size>|\d+(\.\d+)*( GB)?/g, '#')
    .replace(/\b(true|false)\b/g, '<bool>')
    .replace(/[ ─┬┼┴-]+/g, ' ')
    .split('\n')
    .sort()
    .join('\n');
}

interface CommandResult {
  readonly out: string;
  readonly code: string;
}

function runLine(
  folder: string,
  cluster: Cluster,
  line: CommandLine,
  values: Readonly<Record<string, string>>,
): Promise<CommandResult> {
  const words = line.text
    .replace(/\$(\w+)/g, (_, name: string) => values[name] ?? '')
    .split(' ')
    .map((word) => (word === "''" ? '' : word));
  const [program = '', ...args] = words;
  const connectionFlags =
    program === 'etcdctl' && !args.includes('--endpoints') ? ['--endpoints', cluster.endpoints[0] ?? ''] : [];
  if (program === 'etcdctl') connectionFlags.push(...(cluster.credentials?.options ?? []));
  const env = { PATH: process.env['PATH'], ETCDCTL_API: '3' };
  return new Promise((resolve) => {
    const child = spawn(join(folder, program), [...connectionFlags, ...args], { env });
    const killTimer = setTimeout(() => child.kill('SIGKILL'), 30_000);
    let out = '';
    let err = '';
    child.stdout.on('data', (chunk: Buffer) => {
      out += chunk.toString();
      if (line.until?.test(out)) child.kill('SIGINT');
    });
    child.stderr.on('data', (chunk: Buffer) => {
      err += chunk.toString();
    });
    child.on('error', (error) => resolve({ out: `${error.message}\n`, code: 'none' }));
    child.on('close', (code, signal) => {
      clearTimeout(killTimer);
      // Log lines contain times and source positions.
      const messages = err.replace(/^(\{"level":|\d{4}-\d\d-\d\d[ T]|\d{4}\/\d\d\/\d\d ).*\n/gm, '');
      resolve({ out: out + messages, code: String(code ?? signal) });
    });
    child.stdin.on('error', () => {});
    child.stdin.end(line.input ?? '');
  });
}
