/** CoreDNS with its `etcd` plugin: resolves permanent records, and leased ones until they expire. */
import { spawn } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { Checks, until } from '../checks.ts';
import { killOnExit } from '../child-processes.ts';
import type { Check, Client, Log } from '../client.ts';
import type { Cluster } from '../cluster.ts';
import { base64, postJson } from '../gateway.ts';
import { goPrograms } from '../go-module.ts';

export const coredns: Client = {
  name: 'coredns',
  version: '1.15.0',
  what: 'permanent and expiring DNS records; leader failure',
  prepare: async () => {
    const source = fileURLToPath(new URL('../programs/coredns/main.go', import.meta.url));
    const folder = await goPrograms('coredns', {
      requires: ['github.com/coredns/coredns@v1.15.0'],
      sources: [source],
      programs: { coredns: '.' },
    });
    return (cluster, log) => runChecks(join(folder, 'coredns'), cluster, log);
  },
};

async function runChecks(program: string, cluster: Cluster, log: Log): Promise<readonly Check[]> {
  const [port = 0] = await freePorts(1);
  const corefile = join(cluster.folder, 'Corefile');
  const endpoints = cluster.endpoints.map((each) => `http://${each}`).join(' ');
  writeFileSync(
    corefile,
    `compat.test:${port} {\n  bind 127.0.0.1\n  errors\n  etcd {\n    path /dns\n    endpoint ${endpoints}\n  }\n}\n`,
  );
  const server = killOnExit(spawn(program, ['-conf', corefile], { stdio: ['ignore', 'pipe', 'pipe'] }));
  for (const stream of [server.stdout, server.stderr]) stream.on('data', (chunk: Buffer) => log(chunk.toString()));
  const resolver = new Resolver({ timeout: 2_000, tries: 2 });
  resolver.setServers([`127.0.0.1:${port}`]);
  const put = async (name: string, host: string, lease = '0'): Promise<void> => {
    const record = { key: base64(`/dns/test/compat/${name}`), value: base64(JSON.stringify({ host, ttl: 1 })), lease };
    await postJson(cluster.endpoints, 'kv/put', record);
  };
  const lookup = (name: string): Promise<readonly string[]> => resolver.resolve4(`${name}.compat.test`);
  const checks = new Checks();
  try {
    await checks.check('a name is found', async () => {
      await put('www', '10.1.1.1');
      return until('the name is found', () => lookup('www'), 30_000);
    });
    await checks.check('a leased name expires with its lease', async () => {
      const lease = await postJson(cluster.endpoints, 'lease/grant', { TTL: 4 });
      await put('short', '10.1.1.2', String(lease['ID']));
      const before = await lookup('short');
      await until('the name is gone', () =>
        lookup('short').then(
          () => undefined,
          (error: { readonly code?: string }) => (error.code === 'ENOTFOUND' ? true : undefined),
        ),
      );
      return before;
    });
    await cluster.killLeader();
    await checks.check('leader killed: names are found, new ones too', async () => {
      await until('a name is written', () => put('new', '10.1.1.3').then(() => true));
      return [
        await until('the old one is found', () => lookup('www')),
        await until('the new one is found', () => lookup('new')),
      ];
    });
    await cluster.restartKilled();
    await checks.check('leader killed: 50 more lookups succeed', async () => {
      for (let i = 0; i < 50; i++) await lookup('www');
    });
    return checks.all;
  } finally {
    server.kill('SIGKILL');
  }
}
