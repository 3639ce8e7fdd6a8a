/**
 * How new members come to serve where no list of them is at hand, or something of an older cluster is still in the way; and one that has
 * all it needs in etcd's configuration file. Real processes.
 * @module-tag slow
 */
import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { freePorts, placeOf } from '../../cluster/layout.ts';
import { MemberProcess } from '../../cluster/member-process.ts';
import { DnsServer } from '../support/dns-server.ts';
import { tempDir } from '../support/temp.ts';
import { Caller, insist, type Line, lineTo } from './wire.ts';

vi.setConfig({ testTimeout: 120_000 });

let home = '';
const open: MemberProcess[] = [];
const lines: Line[] = [];
beforeEach(() => {
  home = tempDir('leasehold-first-');
});
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const one of open.splice(0)) await one.stop('SIGKILL');
});

function callerOf({ endpoint }: MemberProcess): Caller {
  const line = lineTo(endpoint);
  lines.push(line);
  return new Caller(line.client);
}

function member(name: string, ports: readonly (number | undefined)[], ...flags: readonly string[]): MemberProcess {
  const [client = 0, peer = 0] = ports;
  const one = new MemberProcess(placeOf(name, client, peer, join(home, name)), [
    `--name=${name}`,
    `--data-dir=${join(home, name)}`,
    `--listen-client-urls=http://127.0.0.1:${client}`,
    `--listen-peer-urls=http://127.0.0.1:${peer}`,
    ...flags,
  ]);
  open.push(one);
  return one;
}

async function until(what: string, one: MemberProcess, holds: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 40_000;
  while (!(await holds())) {
    if (!one.running || performance.now() > endMs) throw new Error(`${what} never came:\n${one.logTail()}`);
    await pause(50);
  }
}
const ready = (one: MemberProcess): Promise<void> =>
  until('readiness', one, () => one.logTail(100).includes('ready to serve client requests'));

test('members meet through a leasehold that serves already, by etcd’s keys; who comes late is told so', async () => {
  const ports = await freePorts(8);
  const service = member('service', ports);
  service.start();
  await ready(service);
  await callerOf(service).put('/_etcd/registry/a-token/_config/size', '2');
  const flags = ['--discovery-token=a-token', `--discovery-endpoints=http://${service.endpoint}`];
  const [a, b, late] = ['a', 'b', 'late'].map((name, i) => member(name, ports.slice(2 * i + 2), ...flags)) as [
    MemberProcess,
    MemberProcess,
    MemberProcess,
  ];
  for (const one of [a, b]) one.start();
  await Promise.all([a, b].map(ready));
  await insist(() => callerOf(a).put('kept'));
  expect(await insist(() => callerOf(b).count('kept'))).toBe(1);
  late.start();
  while (late.running) await pause(50);
  expect(late.logTail(1)).toBe(
    'leasehold: --discovery-token: the 2 members of a-token have met, and this one is none of them; take another token for another cluster',
  );
});

test('members find each other by the SRV records of a domain', async () => {
  const ports = await freePorts(4);
  const [, first = 0, , second = 0] = ports;
  const records = [first, second].map((port) => ({ target: 'localhost', port }));
  const names = new DnsServer({ '_etcd-server._tcp.example.test': records });
  try {
    const strange = { STRANGE_DNS: await names.listen() };
    const members = ['a', 'b'].map((name, i) => member(name, ports.slice(2 * i), '--discovery-srv=example.test'));
    for (const one of members) one.start(strange);
    await Promise.all(members.map(ready));
    await insist(() => callerOf(members[0] as MemberProcess).put('kept'));
    expect(await insist(() => callerOf(members[1] as MemberProcess).count('kept'))).toBe(1);
  } finally {
    names.close();
  }
});

test('a cluster is replaced in place: the first new member waits where another cluster still runs', async () => {
  const [oldClient = 0, shared = 0, client = 0, peer = 0] = await freePorts(4);
  const old = member('old', [oldClient, shared]);
  old.start();
  await ready(old);
  const list = `--initial-cluster=a=http://127.0.0.1:${peer},b=http://127.0.0.1:${shared}`;
  const a = member('a', [client, peer], list, '--initial-cluster-token=next');
  a.start();
  await until('a warning', a, () => /"warn".*or stop it if another cluster runs there/.test(a.logTail(50)));
  await old.stop('SIGTERM');
  const b = member('b', [oldClient, shared], list, '--initial-cluster-token=next');
  b.start();
  await Promise.all([a, b].map(ready));
  await insist(() => callerOf(a).put('kept'));
});

/** Status and CORS header of a page, asked for by this name of the host. */
function page(port: number, path: string, host: string): Promise<readonly [number, string | undefined]> {
  return new Promise((resolve, reject) => {
    const headers = { host, origin: 'http://elsewhere.test' };
    const asked = request({ host: '127.0.0.1', port, path, headers, timeout: 5_000 }, (answer) => {
      answer.resume();
      resolve([answer.statusCode ?? 0, answer.headers['access-control-allow-origin']]);
    });
    asked.on('error', reject);
    asked.end();
  });
}

test('all of a member in etcd’s configuration file: a socket, HTTP apart, no gateway, and who may call', async () => {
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
  const one = new MemberProcess(placeOf('n1', client, peer, join(home, 'n1')), [`--config-file=${file}`]);
  open.push(one);
  one.start();
  await ready(one);
  await callerOf(one).put('kept');
  const socket = lineTo(`unix:${join(home, 'client.sock')}`);
  lines.push(socket);
  expect(await new Caller(socket.client).count('kept')).toBe(1);
  expect(await page(http, '/health', 'member.test:1')).toEqual([200, undefined]);
  // A web page whose name is pointed at the member (CVE-2018-5702).
  expect(await page(http, '/health', 'elsewhere.test')).toEqual([421, undefined]);
  expect(await page(http, '/v3/kv/range', 'member.test')).toEqual([404, undefined]);
  await expect(page(client, '/health', 'member.test')).rejects.toThrow();
  // Nothing in the file is passed over.
  expect(one.logTail(100)).not.toMatch(/has no effect|passed over/);
});
