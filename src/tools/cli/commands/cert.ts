/** `leasectl cert`: creates and renews certificates for members and clients. It does not contact the cluster. */

import { isIP } from 'node:net';
import { join } from 'node:path';
import { shell } from '../../../base/shell.ts';
import { ClusterFileError } from '../../../credentials/cluster-file.ts';
import { PemError } from '../../../credentials/pem.ts';
import {
  browserFile,
  browserPassword,
  CertificateFolder,
  renewBelowDays,
} from '../../../transport/tls/certificate-folder.ts';
import { TlsConfigError } from '../../../transport/tls/settings.ts';
import { exportClients } from '../client-export.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { loadClusterFile } from '../tls.ts';

export const cert: Command = {
  name: 'cert',
  usage: '[name=host,…]…',
  summary: 'Create TLS certificates for members and clients',
  about: `Creates a folder for each member and client. Two CAs in the folder authority sign the certificates; keep their keys secret.
Run it again to add members and clients. Certificates are valid for a year, and members reload changed files without a restart.
With --cluster-file, it exports that file's certificate and endpoints for other languages and browsers instead. member.json can also issue one per user.`,
  examples: [
    'cert n1=10.0.0.1 n2=10.0.0.2,db2.example n3=10.0.0.3',
    'cert --client=backup  # one more client',
    'cert --renew          # all that expire within 60 days',
    'cert --cluster-file=keys/member.json --client=alice  # files for the user alice',
  ],
  flags: [
    valueFlag('out', 'certs', 'Output folder'),
    valueFlag('client', '', 'Comma-separated client names (default on the first run: client)', 'list'),
    valueFlag('at', '/etc/leasehold/tls', 'Folder that will hold the files on each member, for the paths in tls.env'),
    switchFlag('renew', `Renew certificates that expire within ${renewBelowDays} days`),
  ],
  noAbbreviation: true,
  async run(context) {
    const folder = new CertificateFolder(context.values.text('out'));
    try {
      // Members that are named here get certificates of their own, whatever the environment says.
      const file =
        context.args.length === 0 && !context.values.isOn('renew') ? loadClusterFile(context.values) : undefined;
      if (file !== undefined) return exportClients(context, file);
      const report = issueCertificates(context, folder);
      await folder.verify();
      folder.write();
      for (const warning of folder.warnings) context.sink.err(`Warning: ${warning}\n`);
      context.sink.out(report);
    } catch (error) {
      throw error instanceof TlsConfigError || error instanceof PemError || error instanceof ClusterFileError
        ? generalError(error.message)
        : error;
    }
  },
};

interface MemberSpec {
  readonly name: string;
  readonly hosts: readonly string[];
}

/** Issues the certificates in memory. Returns the text to print once they are written. */
function issueCertificates(context: Context, folder: CertificateFolder): string {
  const { args, values } = context;
  const members = args.map(parseMember);
  const clientNames = [...new Set(values.text('client').split(','))].filter((name) => name !== '');
  const isFirstRun = members.length > 0 && folder.isEmpty && !folder.has('authority');
  const clients = clientNames.length === 0 && isFirstRun ? ['client'] : clientNames;
  if (members.length + clients.length === 0) {
    if (!values.isOn('renew')) throw badArgs('name members, as in n1=10.0.0.1, or a client with --client=NAME');
    if (folder.isEmpty) throw badArgs(`${folder.path} has no certificates to renew; name their folder with --out`);
  }
  for (const names of [members.map(({ name }) => name), clients]) checkNames(folder, names);
  const renewed = values.isOn('renew') ? renew(folder) : [];
  for (const { name, hosts } of members) folder.addMember(name, hosts, values.text('at'));
  for (const name of clients) folder.addClient(name);
  return [...renewed, ...nextSteps(context, folder, members, clients)].map((line) => `${line}\n`).join('');
}

function renew(folder: CertificateFolder): readonly string[] {
  const lines = folder.renew().map((path) => `renewed ${path}`);
  return lines.length > 0 ? lines : [`nothing in ${folder.path} expires within ${renewBelowDays} days`];
}

function parseMember(text: string): MemberSpec {
  const [, name, list = ''] = /^([\w.-]*\w)=(.+)$/.exec(text) ?? [];
  if (name === undefined || name === 'authority') {
    throw badArgs(`${JSON.stringify(text)} is not name=host, as in n1=10.0.0.1`);
  }
  return { name, hosts: list.split(',').map((host) => parseHost(host.trim())) };
}

function parseHost(text: string): string {
  const host = text.replace(/^\[(.*)\]$/, '$1').replace(/\.$/, '');
  const isHostName = /^(\*\.)?([\w-]{1,63}\.)*[\w-]{1,63}$/.test(host) && !/\.\d+$|^\d{1,5}$/.test(host);
  if (isHostName || isIP(host) !== 0) return host;
  const hostOnly = /^(?:\w+:\/\/)?(\[.+\]|[\w.-]+)(?::\d+)?\/?$/.exec(text)?.[1];
  if (hostOnly !== undefined && hostOnly !== text) {
    throw badArgs(
      `${JSON.stringify(text)} has a port or scheme, but a certificate names only the host; write ${hostOnly}`,
    );
  }
  throw badArgs(`${JSON.stringify(text)} is not a host name or IP address, such as db.example or 10.0.0.1`);
}

/** Checks that each name can be used for a new folder. Ignores case, as some file systems do. */
function checkNames(folder: CertificateFolder, names: readonly string[]): void {
  const seen = new Set<string>();
  for (const name of names) {
    const key = name.toLowerCase();
    if (!/^[\w.-]*\w$/.test(name) || key === 'authority') throw badArgs(`${JSON.stringify(name)} cannot name a folder`);
    if (seen.has(key)) throw badArgs(`${name} is given twice; name it once, with commas between a member's hosts`);
    if (folder.has(name)) {
      throw badArgs(`${join(folder.path, name)} already exists; use --renew, or remove it to issue new certificates`);
    }
    seen.add(key);
  }
}

function nextSteps(
  { values }: Context,
  { path }: CertificateFolder,
  members: readonly MemberSpec[],
  [firstClient]: readonly string[],
): readonly string[] {
  const lines: string[] = [];
  if (members.length > 0) {
    const installDir = values.text('at');
    lines.push(`For each member, copy its folder to ${installDir} on its machine, readable by its user:`);
    lines.push(...members.map(({ name }) => `  ${join(path, name)}`));
    lines.push('Start it with the variables in tls.env, and with https:// in its URLs.');
  }
  if (firstClient === undefined) return lines;
  const folder = join(path, firstClient);
  const host = members[0]?.hosts.find((each) => !each.startsWith('*')) ?? 'MEMBER_HOST';
  const files = shell`--cacert=${folder}/ca.crt --cert=${folder}/client.crt --key=${folder}/client.key`;
  lines.push(
    `A browser imports ${join(folder, browserFile)}, with the password ${browserPassword}, and trusts ${join(folder, 'ca.crt')}.`,
  );
  lines.push('To connect:');
  lines.push(
    `  leasectl ${shell`--endpoints=https://${host.includes(':') ? `[${host}]` : host}:2379`} ${files} member list`,
  );
  return lines;
}
