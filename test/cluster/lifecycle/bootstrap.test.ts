/**
 * Bootstrap of real members through discovery, next to an old cluster, and from an etcd configuration file.
 * @module-tag slow
 */
import { renameSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createMemberSpec } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { DnsServer } from '../../support/dns-server.ts';
import { tempDir } from '../../support/temp.ts';
import { type GrpcConnection, openConnection, runProgram, TestClient } from '../support/helpers.ts';

vi.setConfig({ testTimeout: 120_000 });

let home = '';
const open: MemberProcess[] = [];
const connections: GrpcConnection[] = [];
beforeEach(() => {
  home = tempDir('leasehold-first-');
});
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const one of open.splice(0)) await one.stop('SIGKILL');
});

function connectTo({ endpoint }: MemberProcess): TestClient {
  const connection = openConnection(endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

function member(name: string, ports: readonly (number | undefined)[], ...flags: readonly string[]): MemberProcess {
  const [client = 0, peer = 0] = ports;
  const one = new MemberProcess(createMemberSpec(name, client, peer, join(home, name)), [
    `--name=${name}`,
    `--data-dir=${join(home, name)}`,
    `--listen-client-urls=http://127.0.0.1:${client}`,
    `--listen-peer-urls=http://127.0.0.1:${peer}`,
    ...flags,
  ]);
  open.push(one);
  return one;
}

const ready = (one: MemberProcess): Promise<void> =>
  one.until(() => one.logTail(100).includes('ready to serve client requests'), 'readiness', 40_000);

test('members discover each other through a running leasehold, and a surplus member is rejected', async () => {
  const ports = await freePorts(8);
  const service = member('service', ports);
  service.start();
  await ready(service);
  await connectTo(service).put('/_etcd/registry/a-token/_config/size', '2');
  const flags = ['--discovery-token=a-token', `--discovery-endpoints=http://${service.endpoint}`];
  const [a, b, late] = ['a', 'b', 'late'].map((name, i) => member(name, ports.slice(2 * i + 2), ...flags)) as [
    MemberProcess,
    MemberProcess,
    MemberProcess,
  ];
  for (const one of [a, b]) one.start();
  await Promise.all([a, b].map(ready));
  await retry(() => connectTo(a).put('kept'));
  expect(await retry(() => connectTo(b).count('kept'))).toBe(1);
  late.start();
  while (late.running) await pause(50);
  expect(late.logTail(1)).toBe(
    'leasehold: --discovery-token: the 2 members of a-token have already registered without this one; use a new token for a new cluster',
  );
});

test('members find each other by the SRV records of a domain', async () => {
  const ports = await freePorts(4);
  const [, first = 0, , second = 0] = ports;
  const records = [first, second].map((port) => ({ target: 'localhost', port }));
  const dnsServer = new DnsServer({ '_etcd-server._tcp.example.test': records });
  try {
    const faultEnv = { FAULT_DNS_SERVER: await dnsServer.listen() };
    const members = ['a', 'b'].map((name, i) => member(name, ports.slice(2 * i), '--discovery-srv=example.test'));
    for (const one of members) one.start(faultEnv);
    await Promise.all(members.map(ready));
    await retry(() => connectTo(members[0] as MemberProcess).put('kept'));
    expect(await retry(() => connectTo(members[1] as MemberProcess).count('kept'))).toBe(1);
  } finally {
    dnsServer.close();
  }
});

test('a new member waits while an old cluster still runs at a peer’s address', async () => {
  const [oldClient = 0, shared = 0, client = 0, peer = 0] = await freePorts(4);
  const old = member('old', [oldClient, shared]);
  old.start();
  await ready(old);
  const list = `--initial-cluster=a=http://127.0.0.1:${peer},b=http://127.0.0.1:${shared}`;
  const a = member('a', [client, peer], list, '--initial-cluster-token=next');
  a.start();
  await a.until(() => /"warn".*was started with another --initial-cluster/.test(a.logTail(50)), 'a warning', 40_000);
  await old.stop('SIGTERM');
  const b = member('b', [oldClient, shared], list, '--initial-cluster-token=next');
  b.start();
  await Promise.all([a, b].map(ready));
  await retry(() => connectTo(a).put('kept'));
});

test('a member that waits for its peers holds the lock, also of an empty volume that is mounted late', async () => {
  const [client = 0, peer = 0, absent = 0, ...rivalPorts] = await freePorts(5);
  const list = `--initial-cluster=a=http://127.0.0.1:${peer},b=http://127.0.0.1:${absent}`;
  const a = member('a', [client, peer], list);
  const waits = (): number => a.logTail(50).split('first start: checking').length - 1;
  a.start();
  await a.until(() => waits() === 1, 'the first wait', 40_000);
  renameSync(join(home, 'a'), join(home, 'hidden'));
  await a.until(() => waits() === 2, 'the second wait', 40_000);
  const [rivalClient, rivalPeer] = rivalPorts.map((port) => `http://127.0.0.1:${port}`);
  const flags = [
    `--data-dir=${join(home, 'a')}`,
    `--listen-client-urls=${rivalClient}`,
    `--listen-peer-urls=${rivalPeer}`,
  ];
  expect((await runProgram(flags)).lines).toEqual([expect.stringContaining(`in use by process ${a.pid}`)]);
});

/** Requests a page with the given `Host` header. Returns the status and the CORS header. */
function requestPage(
  port: number,
  path: string,
  host: string,
  origin = 'http://page.test',
): Promise<readonly [number, string | undefined]> {
  return new Promise((resolve, reject) => {
    const headers = { host, origin };
    const outgoing = request({ host: '127.0.0.1', port, path, headers, timeout: 5_000 }, (response) => {
      response.resume();
      resolve([response.statusCode ?? 0, response.headers['access-control-allow-origin']]);
    });
    outgoing.on('error', reject);
    outgoing.end();
  });
}

test('a configuration file sets Unix sockets, a separate HTTP port, the gateway and allowed hosts', async () => {
  const [client = 0, peer = 0, http = 0] = await freePorts(3);
  const file = join(home, 'member.yml');
  const text = `
name: 'n1'
data-dir: ${join(home, 'n1')}
listen-peer-urls: unix://${join(home, 'peer.sock')}
listen-client-urls: http://127.0.0.1:${client}, unix://${join(home, 'client.sock')}
listen-client-http-urls: http://127.0.0.1:${http}
advertise-client-urls: http://127.0.0.1:${client}
initial-advertise-peer-urls: unix://${join(home, 'peer.sock')}
initial-cluster: n1=unix://${join(home, 'peer.sock')}
enable-grpc-gateway: false
host-whitelist: member.test
cors: http://page.test
feature-gates: "InitialCorruptCheck=true"
watch-progress-notify-interval: 5000000000
`;
  writeFileSync(file, `\uFEFF${text.replaceAll('\n', '\r\n')}`);
  const one = new MemberProcess(createMemberSpec('n1', client, peer, join(home, 'n1')), [`--config-file=${file}`]);
  open.push(one);
  one.start();
  await ready(one);
  await connectTo(one).put('kept');
  const socket = openConnection(`unix:${join(home, 'client.sock')}`);
  connections.push(socket);
  expect(await new TestClient(socket.client).count('kept')).toBe(1);
  expect(await requestPage(http, '/health', 'member.test:1')).toEqual([200, '*']);
  expect(await requestPage(http, '/health', 'member.test', 'http://elsewhere.test')).toEqual([403, undefined]);
  // DNS rebinding (CVE-2018-5702).
  expect(await requestPage(http, '/health', 'elsewhere.test')).toEqual([421, undefined]);
  expect(await requestPage(http, '/v3/kv/range', 'member.test')).toEqual([404, '*']);
  await expect(requestPage(client, '/health', 'member.test')).rejects.toThrow();
  // No setting in the file is ignored.
  expect(one.logTail(100)).not.toMatch(/has no effect|ignor(ed|ing)/);
});
