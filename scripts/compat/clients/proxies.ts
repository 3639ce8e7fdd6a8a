/** Runs HAProxy and nginx with the configurations of docs/operate/networking.md, replacing only addresses and paths. */
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { root } from '../../steps.ts';
import { BackgroundProcess } from '../background.ts';
import { runCommand } from '../build-cache.ts';
import type { Client } from '../client.ts';
import type { Cluster } from '../cluster.ts';
import { checkProxy } from './proxy-checks.ts';

export const proxies: readonly Client[] = [
  proxy('proxy-tcp', 'haproxy', 'HAProxy with TLS passthrough'),
  proxy('proxy-haproxy', 'haproxy', 'HAProxy with TLS termination'),
  proxy('proxy-nginx', 'nginx', 'nginx with TLS termination'),
];

/** Debian installs both outside the PATH of ordinary users. */
export function findProxy(kind: 'haproxy' | 'nginx'): string {
  return existsSync(`/usr/sbin/${kind}`) ? `/usr/sbin/${kind}` : kind;
}

function proxy(name: string, kind: 'haproxy' | 'nginx', heading: string): Client {
  const program = findProxy(kind);
  return {
    name,
    version: 'installed',
    what: `leases and watches through ${heading}; the leader is killed`,
    security: 'certificate',
    prepare: async () => {
      await runCommand(program, ['-v']);
      await runCommand('curl', ['--version']);
      return async (cluster, log) => {
        const address = `127.0.0.1:${(await freePorts(1))[0]}`;
        const file = join(cluster.folder, 'proxy.conf');
        const text = proxyConfiguration(heading, address, cluster);
        writeFileSync(file, kind === 'nginx' ? standaloneNginx(text) : text);
        writeCertificates(cluster.folder);
        const args = kind === 'nginx' ? ['-e', 'stderr', '-p', cluster.folder, '-c', file] : ['-db', '-f', file];
        const server = new BackgroundProcess([program, ...args], log);
        return checkProxy(`https://${address}`, cluster, log).finally(() => server.stop());
      };
    },
  };
}

export function proxyConfiguration(heading: string, address: string, { endpoints, folder }: Cluster): string {
  const section = readFileSync(join(root, 'docs/operate/networking.md'), 'utf8').split(`### ${heading}\n`)[1] ?? '';
  const text = /```\w+\n(.*?)```/s.exec(section)?.[1];
  if (text === undefined) throw new Error(`docs/operate/networking.md has no configuration under "${heading}"`);
  return text
    .replace(/(bind|listen) :?2379/, `$1 ${address}`)
    .replace(/10\.0\.0\.(\d):2379/g, (_, member) => endpoints[Number(member) - 1] ?? '')
    .replaceAll('/etc/leasehold', folder);
}

/** One foreground process that writes only below its prefix. */
function standaloneNginx(http: string): string {
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((module) => `${module}_temp_path tmp;`);
  return `daemon off; master_process off; pid nginx.pid; events {}\nhttp { access_log off; ${paths.join(' ')}\n${http}}\n`;
}

function writeCertificates(folder: string): void {
  const certs = join(folder, 'certs');
  const withKey = (name: string): string =>
    ['crt', 'key'].map((ending) => readFileSync(join(certs, `${name}.${ending}`), 'utf8')).join('');
  writeFileSync(join(folder, 'server.pem'), withKey('n1/server'));
  writeFileSync(join(folder, 'client.pem'), withKey('client/client'));
  copyFileSync(join(certs, 'n1/clients-ca.crt'), join(folder, 'clients-ca.crt'));
  copyFileSync(join(certs, 'client/ca.crt'), join(folder, 'ca.crt'));
}
