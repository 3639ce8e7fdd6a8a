/**
 * Embedded members in operation: TLS, browsers, lost disks, new addresses and process managers.
 * @module-tag slow
 * @module-tag posix
 */
import { spawnSync } from 'node:child_process';
import { existsSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { certificateFlags, ensureCertificates } from '../../cluster/launcher/certificates.ts';
import { checkNamespaceSupport, unshareArguments } from '../../cluster/launcher/namespaces.ts';
import { Client } from '../../src/client/client.ts';
import { startCluster, startMember } from '../../src/embed/embed.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { tempDir } from '../support/temp.ts';

const log = () => {};
const timeout = 120_000;

/** Returns the status of a put that is sent as a browser would send it without a preflight request. */
function putStatus(endpoint: string, headers: Record<string, string>): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const options = { method: 'POST', headers: { 'content-type': 'text/plain', ...headers } };
    request(`${endpoint}/v3/kv/put`, options, (response) => resolve(response.resume().statusCode))
      .on('error', reject)
      .end('{"key":"aw=="}');
  });
}

describe('the client port', { timeout }, () => {
  const certs = tempDir('leasehold-embed-');
  const { pem } = ensureCertificates(certs, ['n1']);
  const flags = certificateFlags(certs, 'n1');
  const toVariable = (flag: string) => {
    const [, name, value = 'true'] = /^--([^=]+)(?:=(.*))?$/.exec(flag);
    return [`ETCD_${name.toUpperCase().replaceAll('-', '_')}`, value];
  };

  test.each([
    ['flags', { flags }],
    ['flags with separate values', { flags: flags.flatMap((flag) => flag.split('=')) }],
    ['variables', { env: Object.fromEntries(flags.map(toVariable)) }],
  ])('requires a certificate if %s configure TLS, except from `client()`', async (_, options) => {
    const lines: string[] = [];
    await using member = await startMember({ ...options, log: (line) => lines.push(line) });
    const [endpoint] = member.endpoints;
    expect(await putStatus(endpoint.replace('https:', 'http:'), {})).toBe(400);
    await expect(member.client({ tls: { ca: pem.ca }, timeout: '1s' }).put('k', '')).rejects.toThrow(/certificate/);
    await member.client().put('k', 'v');
    expect((await member.client({ tls: pem }).get('k')).text).toBe('v');
    expect((await member.client().members())[0].clientUrls).toEqual([expect.stringMatching(/^https:/)]);
    expect(lines.filter((line) => line.includes('neither TLS'))).toEqual([]);
    const socketDir = dirname(member.ownEndpoints[0].replace('unix://', ''));
    expect(statSync(socketDir).mode & 0o777).toBe(0o700);
    await member.close();
    expect(existsSync(socketDir)).toBe(false);
  });

  test.each(['127.0.0.1:PORT', '0.0.0.0:PORT', '127.0.0.1:0'])('is in `endpoints` if a flag sets %s', async (given) => {
    const [port] = await freePorts(1);
    const url = `http://${given.replace('PORT', String(port))}`;
    await using member = await startMember({ flags: [`--listen-client-urls=${url}`], log });
    expect(member.endpoints).toEqual([expect.stringMatching(/^http:\/\/127\.0\.0\.1:[1-9]/)]);
    await member.client().put('k', 'v');
  });

  test('refuses pages of other origins and host names, but not the console of another member', async () => {
    await using cluster = await startCluster({ log });
    const [first, second] = cluster.endpoints;
    const local = (url: string) => url.replace('127.0.0.1', 'localhost');
    const refused = [
      { origin: 'http://other.test' },
      { origin: 'null' },
      { origin: 'http://localhost:1' },
      { origin: 'http://other.test', host: 'other.test' },
      { host: '127.0.0.1.other.test', 'user-agent': 'Mozilla/5.0' },
    ];
    expect(await Promise.all(refused.map((headers) => putStatus(first, headers)))).toEqual([403, 403, 403, 421, 421]);
    expect(await cluster.client().get('k')).toBeUndefined();
    const allowed = [
      { host: 'service.test' },
      { origin: first },
      { origin: second },
      { origin: local(second), host: local(first).slice(7) },
    ];
    expect(await Promise.all(allowed.map((headers) => putStatus(first, headers)))).toEqual([200, 200, 200, 200]);
  });

  test('refuses other origins on every port, and plaintext beyond loopback', async () => {
    const [port] = await freePorts(1);
    const flags = [`--listen-metrics-urls=http://127.0.0.1:${port}`];
    await expect(startMember({ host: '0.0.0.0', log })).rejects.toThrow('set insecure: true');
    await expect(startMember({ peers: { default: `0.0.0.0:${port}` }, log })).rejects.toThrow('set insecure: true');
    await using member = await startMember({ flags, log });
    const headers = { origin: 'http://other.test' };
    for (const url of [`${member.endpoints[0]}/version`, `http://127.0.0.1:${port}/metrics`]) {
      expect([(await fetch(url, { headers })).status, (await fetch(url)).status]).toEqual([403, 200]);
    }
  });

  test.each([
    [
      ['--cors=http://good.test', '--host-whitelist=good.test'],
      [200, 403, 421],
    ],
    [
      ['--cors=*', '--host-whitelist=*'],
      [200, 200, 200],
    ],
    [['--same-origin-only=false'], [200, 200, 200]],
  ])('allows what %j allow', async (flags, statuses) => {
    await using member = await startMember({ flags, log });
    const put = (origin: string, host: string) => putStatus(member.endpoints[0], { origin: `http://${origin}`, host });
    const sent = [put('good.test', 'good.test'), put('bad.test', 'good.test'), put('good.test', 'bad.test')];
    expect(await Promise.all(sent)).toEqual(statuses);
  });
});

describe('three instances', { timeout }, () => {
  async function deployment() {
    const home = tempDir('leasehold-embed-');
    const ports = await freePorts(6);
    const lines: string[] = [];
    const start = async (names: string, places: number[], flags: string[] = []) => {
      const peers = Object.fromEntries([...'abc'].map((name, i) => [name, `127.0.0.1:${ports[places[i]]}`]));
      const log = (line: string) => lines.push(line);
      const members = await Promise.all(
        [...names].map((name) => startMember({ name, peers, dataDir: join(home, name), flags, log })),
      );
      onTestFinished(() => closeAll(members));
      return members;
    };
    return { home, ports, lines, start };
  }
  const closeAll = async (members) => void (await Promise.all(members.map((member) => member.close())));
  const takeToken = (member) => member.client().lock('job', { timeout: '30s' }, ({ token }) => token);

  test('do not repeat tokens if all lose their disks, or when those return', async () => {
    const { home, start } = await deployment();
    const nextToken = async () => {
      const members = await start('abc', [0, 1, 2]);
      return await takeToken(members[0]).finally(() => closeAll(members));
    };
    const first = await nextToken();
    for (const name of 'abc') renameSync(join(home, name), join(home, `${name}.old`));
    const interim = await nextToken();
    expect(interim).toBeGreaterThan(first);
    for (const name of 'abc') {
      rmSync(join(home, name), { recursive: true });
      renameSync(join(home, `${name}.old`), join(home, name));
    }
    expect(await nextToken()).toBeGreaterThan(interim);
  });

  test.each([
    ['two', [0, 4, 5]],
    ['all', [3, 4, 5]],
  ])('reach each other after %s have moved', async (_, places) => {
    const { start } = await deployment();
    const first = await start('abc', [0, 1, 2]);
    await first[0].client().put('k', 'v');
    await closeAll(first);
    const [b] = await start('bc', places);
    expect((await b.client().get('k')).text).toBe('v');
  });

  test('follow `member update` although their `peers` are out of date', async () => {
    const { ports, start } = await deployment();
    const first = await start('abc', [0, 1, 2]);
    const client = first[0].client();
    const { id } = (await client.members()).find(({ name }) => name === 'b');
    const update = { ID: String(id), peerURLs: [`http://127.0.0.1:${ports[4]}`] };
    const options = { method: 'POST', body: JSON.stringify(update) };
    await expect
      .poll(async () => (await fetch(`${first[0].endpoints[0]}/v3/cluster/member/update`, options)).ok)
      .toBe(true);
    await client.put('k', 'v');
    await closeAll(first);
    const [[a]] = await Promise.all([start('a', [0, 1, 2]), start('b', [0, 4, 2])]);
    expect((await a.client().get('k')).text).toBe('v');
  });
});

test('a member with a temporary directory starts at revision 1, and outlives the signals of process managers', async () => {
  await using member = await startMember({ log });
  await using client = new Client({ endpoints: member.endpoints });
  for (const signal of ['SIGINT', 'SIGUSR2']) process.kill(member.pid, signal);
  await sleep(1_000);
  expect((await client.put('k', 'v')).revision).toBe(2n);
  const failed = new Promise((resolve) => member.addEventListener('failed', ({ error }) => resolve(error.message)));
  process.kill(member.pid, 'SIGTERM');
  expect(await failed).toContain('exited with code 0');
});

const missing = checkNamespaceSupport();
test.skipIf(missing !== undefined)(
  `machines whose own name is 127.0.1.1 form a cluster, and serve clients under that name${missing ?? ''}`,
  { timeout },
  () => {
    const home = tempDir('leasehold-embed-');
    writeFileSync(join(home, 'n1'), '127.0.1.1 one\n10.0.0.2 two\n');
    writeFileSync(join(home, 'n2'), '127.0.1.1 two\n10.0.0.1 one\n');
    const application = `
      const [name, other] = process.argv.slice(1);
      const peers = { one: 'one:2380', two: 'two:2380' };
      const options = { name, peers, host: name, port: 2379, insecure: true, dataDir: process.env.DATA + name, timeout: '40s', log() {} };
      require('leasehold/server').startMember(options).then(async (member) => {
        await member.client({ endpoints: [other + ':2379'], timeout: '20s' }).put(name, '');
        console.log('served');
        // The other machine needs this member until it is done too.
        fs.writeFileSync(process.env.DATA + name + '.done', '');
        setInterval(() => fs.existsSync(process.env.DATA + other + '.done') && process.exit(), 50);
      });`;
    const script = `
      run() { ip netns exec $1 sh -c 'mount --bind "$DATA$0" /etc/hosts && exec "$NODE" -e "$APP" $1 $2' "$@"; }
      run n1 one two & run n2 two one; wait`;
    const { stdout, stderr } = spawnSync(
      'unshare',
      ['--pid', '--kill-child', ...unshareArguments, 'sh', '-c', script],
      {
        cwd: fileURLToPath(new URL('../..', import.meta.url)),
        env: { ...process.env, DATA: `${home}/`, NODE: process.execPath, APP: application },
        encoding: 'utf8',
        timeout: 90_000,
        killSignal: 'SIGKILL',
      },
    );
    expect(stdout, stderr).toBe('served\nserved\n');
  },
);
