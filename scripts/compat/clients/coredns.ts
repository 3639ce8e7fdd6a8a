/** CoreDNS with its `etcd` plugin: resolves permanent records, and leased ones until they expire. */
import { rejects } from 'node:assert/strict';
import { Resolver } from 'node:dns/promises';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { BackgroundProcess } from '../background.ts';
import { Checks } from '../checks.ts';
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
  const server = new BackgroundProcess([program, '-conf', corefile], log);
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
      return retry(() => lookup('www'));
    });
    await checks.check('a leased name expires with its lease', async () => {
      const lease = await postJson(cluster.endpoints, 'lease/grant', { TTL: 4 });
      await put('short', '10.1.1.2', String(lease['ID']));
      const before = await lookup('short');
      await retry(() => rejects(lookup('short'), { code: 'ENOTFOUND' }), 60_000);
      return before;
    });
    await cluster.killLeader();
    await checks.check('leader killed: names are found, new ones too', async () => {
      await retry(() => put('new', '10.1.1.3'), 60_000);
      return [await retry(() => lookup('www'), 60_000), await retry(() => lookup('new'), 60_000)];
    });
    await cluster.restartKilled();
    await checks.check('leader killed: 50 more lookups succeed', async () => {
      for (let i = 0; i < 50; i++) await lookup('www');
    });
    return checks.all;
  } finally {
    await server.stop();
  }
}
