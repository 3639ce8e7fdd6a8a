/** How the sessions of a row reach the members. The row's namespaces contain all that is set up here. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { retry } from '../../cluster/launcher/poll.ts';
import { DnsServer } from '../../test/support/dns-server.ts';
import { BackgroundProcess } from '../compat/background.ts';
import { findProxy, proxyConfiguration } from '../compat/clients/proxies.ts';
import type { Cluster } from '../compat/cluster.ts';

/** `name` has the members' addresses, which its server rotates. `haproxy` is the manual's TCP configuration. */
export const routes = ['endpoints', 'name', 'haproxy'] as const;
export type Route = (typeof routes)[number];

/** A name leads to the same port on every member. */
export const clientPort = 2379;
const clusterName = 'cluster.test';

/** Returns the endpoints for the sessions. */
export async function openRoute(route: Route, cluster: Cluster): Promise<readonly string[]> {
  if (route === 'endpoints') return cluster.endpoints;
  const endpoint = route === 'name' ? await serveName(cluster) : startHaproxy(cluster);
  await retry(() => fetch(`http://${endpoint}/version`));
  return [endpoint];
}

async function serveName({ endpoints, folder }: Cluster): Promise<string> {
  await new DnsServer({}, { [clusterName]: endpoints.map((endpoint) => endpoint.replace(/:\d+$/, '')) }).listen(53);
  const file = join(folder, 'resolv.conf');
  writeFileSync(file, 'nameserver 127.0.0.1\n');
  execFileSync('mount', ['--bind', file, '/etc/resolv.conf']);
  return `${clusterName}:${clientPort}`;
}

function startHaproxy(cluster: Cluster): string {
  const endpoint = `127.0.0.1:${clientPort}`;
  const file = join(cluster.folder, 'haproxy.conf');
  const withTls = proxyConfiguration('HAProxy with TLS passthrough', endpoint, cluster);
  writeFileSync(file, withTls.replace(/ (check-ssl|ca-file \S+|crt \S+)/g, ''));
  const log = (text: string): void => appendFileSync(join(cluster.folder, 'haproxy.log'), text);
  new BackgroundProcess([findProxy('haproxy'), '-db', '-f', file], log);
  return endpoint;
}
