/** Resolving the initial members through DNS: SRV records, and hosts with several names. */
import { Resolver } from 'node:dns/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { discoverFromSrv } from '../../../src/server/bootstrap/discovery-srv.ts';
import { checkSameAddresses } from '../../../src/server/bootstrap/initial-cluster.ts';
import type { InitialCluster } from '../../../src/server/bootstrap/membership.ts';
import { type MemberConfig, readConfig } from '../../../src/server/config/config.ts';
import { DnsServer } from '../../support/dns-server.ts';

// Never query the system's DNS server.
const resolver = new Resolver({ timeout: 2_000, tries: 1 });
let server: DnsServer;
beforeEach(async () => {
  server = new DnsServer({
    '_etcd-server._tcp.example.test': [
      { target: 'b.example.test', port: 2380 },
      { target: 'A.example.test', port: 2380 },
    ],
    '_etcd-server-blue._tcp.example.test': [
      { target: 'a.example.test', port: 1 },
      { target: 'a.example.test', port: 2 },
    ],
    '_etcd-server-ssl._tcp.tls.test': [{ target: 'a.example.test', port: 1 }],
  });
  resolver.setServers([await server.listen()]);
});
afterEach(() => server.close());

const addresses: Readonly<Record<string, readonly string[]>> = {
  'a.example.test': ['10.0.0.1', 'fd00::1'],
  'b.example.test': ['10.0.0.2'],
  'also-a.test': ['10.0.0.1'],
  '10.0.0.1': ['10.0.0.1'],
  '10.0.0.2': ['10.0.0.2'],
  'fd00::1': ['fd00::1'],
};
const resolveHost = (host: string): Promise<readonly string[]> => {
  const found = addresses[host];
  return found === undefined ? Promise.reject(new Error('ENOTFOUND')) : Promise.resolve(found);
};

function config(...argv: string[]): MemberConfig {
  const read = readConfig(['--insecure-peer-transport', ...argv], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  return read.config;
}
function fromDomain(...argv: string[]): Promise<InitialCluster> {
  const read = config(...argv);
  if (read.discovery?.type !== 'domain') throw new Error('no domain');
  return discoverFromSrv(read, read.discovery, { resolveHost, resolveSrv: (name) => resolver.resolveSrv(name) });
}

it('every member reads the same list from a domain, and finds itself by its address', async () => {
  const members = [
    { name: 'a.example.test', peerUrls: ['http://a.example.test:2380'] },
    { name: 'b.example.test', peerUrls: ['http://b.example.test:2380'] },
  ];
  const srv = '--discovery-srv=example.test';
  const first = await fromDomain(srv, '--initial-advertise-peer-urls=http://[fd00::1]:2380');
  expect(first).toEqual({ token: 'etcd-cluster', members, self: 'a.example.test' });
  const second = await fromDomain(srv, '--initial-advertise-peer-urls=http://b.example.test:2380');
  expect(second).toEqual({ ...first, self: 'b.example.test' });
  const blue = await fromDomain(srv, '--discovery-srv-name=blue', '--initial-advertise-peer-urls=http://10.0.0.1:2');
  expect(blue).toMatchObject({ members: [{ name: 'a.example.test:1' }, {}], self: 'a.example.test:2' });
});

it('members with TLS use separate SRV records', async () => {
  const tls = ['--peer-cert-file=c', '--peer-key-file=k', '--initial-advertise-peer-urls=https://10.0.0.1:1'];
  const found = await fromDomain('--discovery-srv=tls.test', ...tls);
  expect(found.members).toEqual([{ name: 'a.example.test', peerUrls: ['https://a.example.test:1'] }]);
});

it.each([
  ['no records', ['--discovery-srv=nowhere.test'], 'no SRV records for _etcd-server._tcp.nowhere.test (ENOTFOUND)'],
  [
    'only TLS records',
    ['--discovery-srv=tls.test'],
    'no SRV records for _etcd-server._tcp.tls.test (ENOTFOUND); they are required for http://',
  ],
  [
    'no record for this member',
    ['--discovery-srv=example.test', '--initial-advertise-peer-urls=http://10.0.0.1:9'],
    'none of the SRV records for _etcd-server._tcp.example.test (http://a.example.test:2380, http://b.example.test:2380) is',
  ],
])('SRV discovery fails with one line: %s', async (_what, flags, line) => {
  await expect(fromDomain(...flags)).rejects.toThrow(`--discovery-srv: `);
  await expect(fromDomain(...flags)).rejects.toThrow(line);
});

it('listed and advertised URLs must resolve to the same address', async () => {
  const mismatchOf = (listed: string, advertised: string) =>
    config(`--initial-cluster=default=${listed}`, `--initial-advertise-peer-urls=${advertised}`).initialUrlMismatch;
  const check = (listed: string, advertised: string) => {
    const found = mismatchOf(listed, advertised);
    if (found === undefined) throw new Error('expected a mismatch');
    return checkSameAddresses(found, resolveHost, new AbortController().signal);
  };
  expect(mismatchOf('http://LOCALHOST:1', 'http://127.0.0.1:1')).toBeUndefined();
  await check('http://a.example.test:1', 'http://also-a.test:1');
  await check('http://a.example.test:1', 'http://10.0.0.1:1');
  await expect(check('http://a.example.test:1', 'http://a.example.test:2')).rejects.toThrow(
    '--initial-cluster: says default is at http://a.example.test:1, but this member advertises http://a.example.test:2; make it',
  );
  await expect(check('http://a.example.test:1', 'http://b.example.test:1')).rejects.toThrow(
    '(or --listen-peer-urls) agree',
  );
});
