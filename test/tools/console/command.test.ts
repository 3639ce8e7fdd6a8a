/**
 * `leasectl console`: whom it serves, as which user, and how it follows the members.
 * @module-tag slow
 * @module-tag posix
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { createCluster } from '../../cluster/cluster-file/fixture.ts';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../cli/run-leasectl.ts';
import { findChromium } from './browser.ts';
import { hasFirefox, startFirefox } from './firefox.ts';

/** `base` is the address up to the end of the secret. */
async function startConsole(flags: readonly string[], env = {}) {
  const child = spawn(process.execPath, [resolve('dist/bin/leasectl.js'), 'console', ...flags], { env });
  onTestFinished(() => void child.kill('SIGKILL'));
  const failed = text(child.stderr).then((message) => Promise.reject(new Error(message)));
  const url = String(await Promise.race([once(child.stdout, 'data'), failed])).trim();
  const base = url.replace(/\/console$/, '');
  const post = async (path, body = {}, headers = {}) => {
    const response = await fetch(base + path, { method: 'POST', body: JSON.stringify(body), headers });
    return { status: response.status, ...(await response.json()) };
  };
  return { child, url, base, post };
}

async function startTeam(names?: string[]) {
  const cluster = await createCluster(names);
  await cluster.startAll();
  const admin = (...args) => cluster.leasectl(`--cluster-file=${cluster.memberFile}`, ...args);
  const { stdout } = admin('team', 'add', 'billing', '--out=billing');
  expect(stdout).toContain('leasectl --cluster-file=billing/client.json console');
  const file = join(cluster.folder, 'billing/client.json');
  return { cluster, admin, file, billing: cluster.client({ clusterFile: file }) };
}

async function startPlain(members: number, flags: readonly string[] = []) {
  const cluster = await ProcessCluster.start({ members, proxied: false, flags });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  return cluster;
}

/** Returns the origin of a server on another loopback port. */
async function serve(handler) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

const browsers = {
  async Chromium(skip) {
    const executablePath = findChromium();
    skip(executablePath === undefined, 'there is no chromium on the PATH, nor in CHROMIUM');
    const browser = await chromium.launch({ executablePath });
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    const run = (expression) => page.evaluate(expression);
    return {
      run,
      open: (url) => page.goto(url),
      reload: () => page.reload(),
      text: () => run('document.body.innerText'),
    };
  },
  async Firefox(skip) {
    skip(!hasFirefox, 'there is no Firefox in .cache/firefox');
    const firefox = await startFirefox(tempDir('leasehold-firefox-'));
    return { ...firefox, reload: () => firefox.send('/refresh') };
  },
};

describe.for(Object.keys(browsers))('in %s', { timeout: 180_000 }, (name) => {
  test("the page shows a team's locks without a certificate, through the loss of any member", async ({ skip }) => {
    const page = await browsers[name](skip);
    const { cluster, file, billing } = await startTeam();
    await billing.lock('invoice/42', { ttl: '5m' });
    const { url, child } = await startConsole([`--cluster-file=${file}`]);
    await page.open(`${url}#/locks`);
    await expect.poll(page.text).toMatch(/3 of 3 members responding.*invoice\/42/s);
    expect(await page.text()).toContain('team billing');
    await cluster.kill('a');
    await billing.lock('after-a', { ttl: '5m' });
    await expect.poll(page.text).toMatch(/\ba is not responding.*after-a/s);
    await page.reload();
    await expect.poll(page.text).toMatch(/2 of 3 members responding.*after-a/s);
    await page.open(`${url}#/lock?name=billing/invoice/42`);
    await expect.poll(page.text).toMatch(/--cluster-file=\S+billing\/client.json unlock --token=\d+ invoice\/42/);
    expect(await page.text()).not.toContain('unreachable from this browser');
    await cluster.kill('b');
    await expect.poll(page.text).toContain('1 of 3 members responding');
    for (const each of ['a', 'b']) cluster.start(each);
    await expect.poll(page.text).toContain('3 of 3 members responding');
    await cluster.kill('c');
    await expect.poll(page.text).toMatch(/\bc is not responding/);
    child.kill('SIGINT');
    expect(await once(child, 'exit')).toEqual([0, null]);
    // The same port now has another secret.
    await startConsole([`--cluster-file=${file}`, `--port=${new URL(url).port}`]);
    const refusal = 'fetch(location.pathname).then(({ status }) => status)';
    expect(await page.run(refusal)).toBe(403);
    await sleep(2_500);
    expect(await page.text()).toMatch(/has ended.*open the new address/s);
  });

  test('a page on another loopback port learns nothing, and cannot write even with the secret', async ({ skip }) => {
    const page = await browsers[name](skip);
    const { endpoints } = await startPlain(1);
    const { url, base, post } = await startConsole([`--endpoints=${endpoints}`]);
    const secret = new URL(base).pathname.slice(1);
    const received = [];
    const other = await serve((incoming, response) => {
      received.push(JSON.stringify(incoming.headers));
      response.writeHead(200, { 'Content-Type': 'text/html' }).end('<p>another page');
    });
    await page.open(url);
    await expect.poll(page.text).toContain('1 of 1');
    await page.run(`void (location.href = '${other}/')`);
    await expect.poll(() => page.text().catch(String)).toContain('another page');
    expect(received.join()).not.toContain(secret);
    const put = { key: btoa('planted') };
    for (const prefix of [new URL(base).origin, base]) {
      const send = (path, mode) => {
        const options = { method: 'POST', mode, credentials: 'include', body: JSON.stringify(put) };
        return page.run(`fetch('${prefix}${path}', ${JSON.stringify(options)}).then((r) => r.text(), () => '')`);
      };
      expect([await send('/v1/cluster/look', 'cors'), await send('/v3/kv/put', 'no-cors')]).toEqual(['', '']);
    }
    expect(await post('/v3/kv/range', put)).toEqual({ status: 200, header: expect.anything() });
    await page.open(`${new URL(base).origin}/console`);
    expect(await page.text()).toMatch(/^Open the whole address/);
  });
});

test('a request needs the secret, a loopback host and no foreign origin, and reaches only members', async () => {
  const { endpoints } = await startPlain(1);
  const { base, post } = await startConsole([`--endpoints=${endpoints}`]);
  const { port, pathname } = new URL(base);
  const status = async (method, path, headers = {}) => {
    const [response] = await once(request({ host: '127.0.0.1', port, method, path, headers }).end(), 'response');
    return response.resume().statusCode;
  };
  for (const [method, path] of [
    ['GET', '/console'],
    ['GET', '/console/members.json'],
    ['POST', '/v1/cluster/look'],
  ]) {
    const own = pathname + path;
    expect(await status(method, own, { host: 'localhost:8379', origin: 'http://localhost:8379' })).toBe(200);
    expect([
      await status(method, path),
      await status(method, pathname.slice(0, -1) + path),
      await status(method, own, { host: `rebound.example:${port}`, origin: `http://rebound.example:${port}` }),
      await status(method, own, { origin: 'http://127.0.0.1:1' }),
      await status(method, own, { origin: 'null' }),
    ]).toEqual([403, 403, 403, 403, 403]);
  }
  const look = (origin) => post(`/member/${encodeURIComponent(origin)}/v1/cluster/look`);
  expect((await look(`http://${endpoints[0]}`)).status).toBe(200);
  const stranger = await serve((_, response) => response.end('{}'));
  expect(await look(stranger)).toEqual({ status: 502, message: `no member advertises ${stranger}` });
});

test('a write whose response is lost is not sent again, but a read is', async () => {
  const { endpoints } = await startPlain(1);
  const lost = new Set(['/v3/kv/put', '/v3/kv/txn', '/v3/kv/range']);
  const { post } = await startConsole([`--endpoints=${await loseFirstResponses(endpoints[0], lost)}`]);
  const key = btoa('once');
  const unknown = { status: 504, message: expect.stringContaining('may have been applied') };
  expect(await post('/v3/kv/put', { key })).toEqual(unknown);
  expect(await post('/v3/kv/txn', { success: [{ request_put: { key } }] })).toEqual(unknown);
  expect(await post('/v3/kv/range', { key })).toMatchObject({ status: 200, kvs: [{ version: '2' }] });
  expect(lost.size).toBe(0);
});

/** A TCP proxy that closes the connection instead of passing on the first response for each of the paths. */
async function loseFirstResponses(endpoint: string, paths: Set<string>): Promise<string> {
  const server = createTcpServer((socket) => {
    const member = connect(Number(endpoint.split(':')[1]), '127.0.0.1');
    let isLost = false;
    socket.on('data', (bytes) => (isLost ||= paths.delete(/^POST (\S+)/.exec(bytes)?.[1]))).pipe(member);
    member.on('data', (bytes) => (isLost ? socket.destroy() : socket.write(bytes)));
    for (const each of [socket, member]) {
      each.on('error', () => {}).on('close', () => socket.destroy() && member.destroy());
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${server.address().port}`;
}

test('given one member, it moves to another when that one hangs', async () => {
  const { members, endpoints } = await startPlain(3);
  const { post } = await startConsole([`--endpoints=${endpoints[0]}`]);
  const servedBy = async () => (await post('/v1/cluster/look')).header.member_id;
  const first = await servedBy();
  members[0].signal('SIGSTOP');
  expect(await servedBy()).not.toBe(first);
  await expect.poll(async () => (await post('/v3/kv/put', { key: btoa('a') })).status).toBe(200);
  members[0].signal('SIGCONT');
});

test("it has a team's permissions, passes on the mark for the audit log, and follows a new file", async () => {
  const { cluster, admin, file, billing } = await startTeam(['a']);
  const { post } = await startConsole([`--cluster-file=${file}`]);
  expect((await post('/v3/kv/range', { key: btoa('shop/a') })).status).toBe(403);
  const { id: lease } = await billing.grant('1m');
  const mark = { 'Grpc-Metadata-leasehold-administrative': 'true' };
  expect((await post('/v3/lease/revoke', { ID: String(lease) }, mark)).status).toBe(200);
  await expect.poll(() => cluster.log('a')).toMatch(new RegExp(`audit.*${lease.toString(16)}`));
  admin('team', 'rekey', 'billing', '--out=billing2');
  expect(await post('/v1/cluster/look')).toMatchObject({ message: expect.stringContaining('no longer valid') });
  copyFileSync(join(cluster.folder, 'billing2/client.json'), file);
  await expect.poll(async () => (await post('/v1/cluster/look')).status).toBe(200);
});

test('with --user it logs in again when its token ends, and keeps the password from the page', async () => {
  const { endpoints } = await startPlain(1, ['--bcrypt-cost=4']);
  const flags = [`--endpoints=${endpoints}`, '--user=root:hunter2'];
  const early = await startConsole(flags);
  for (const line of ['user add root:hunter2', 'user grant-role root root', 'auth enable']) {
    expect((await runLeasectl([flags[0], ...line.split(' ')])).code).toBe(0);
  }
  expect((await early.post('/v1/cluster/look')).user).toBe('root');
  await early.post('/v3/auth/user/changepw', { name: 'root', password: 'hunter2' });
  expect((await early.post('/v1/cluster/look')).user).toBe('root');
  expect(await (await fetch(early.url)).text()).not.toContain('hunter2');
  const inVariables = await startConsole([flags[0]], { LEASECTL_USER: 'root:hunter2' });
  expect(decodeURIComponent(await (await fetch(inVariables.url)).text())).toContain('"--user=root"');
  const anonymous = await startConsole([flags[0]]);
  expect((await anonymous.post('/v1/cluster/look')).message).toContain('user name is empty');
  const { token } = await anonymous.post('/v3/auth/authenticate', { name: 'root', password: 'hunter2' });
  expect((await anonymous.post('/v1/cluster/look', {}, { Authorization: token })).user).toBe('root');
  await anonymous.post('/console/sign-out', {}, { Authorization: token });
  expect((await anonymous.post('/v1/cluster/look', {}, { Authorization: token })).status).toBe(401);
  await expect(startConsole([flags[0], '--user=root:wrong'])).rejects.toThrow('authentication failed');
});

test("the browser's arguments name a private file instead of the secret", async () => {
  const { endpoints } = await startPlain(1);
  const folder = tempDir();
  const [BROWSER, log] = [join(folder, 'browser'), join(folder, 'arguments')];
  writeFileSync(BROWSER, `#!/bin/sh\nprintf %s "$*" > ${log}\n`, { mode: 0o755 });
  const { url, child } = await startConsole([`--endpoints=${endpoints}`], { BROWSER, HOME: folder, TMPDIR: folder });
  await expect.poll(() => readFileSync(log, 'utf8')).toMatch(/^\/\S+\.html$/);
  const file = readFileSync(log, 'utf8');
  expect(readFileSync(file, 'utf8')).toContain(`url=${url}"`);
  expect(statSync(dirname(file)).mode & 0o077).toBe(0);
  child.kill('SIGTERM');
  await once(child, 'exit');
  expect(existsSync(dirname(file))).toBe(false);
});

test('it does not start without the JSON API, or on a port that is taken', async () => {
  const closed = await startPlain(1, ['--enable-grpc-gateway=false']);
  await expect(startConsole([`--endpoints=${closed.endpoints}`])).rejects.toThrow('--enable-grpc-gateway');
  const { endpoints } = await startPlain(1, ['--enable-console=false']);
  const { port } = new URL((await startConsole([`--endpoints=${endpoints}`])).url);
  await expect(startConsole([`--endpoints=${endpoints}`, `--port=${port}`])).rejects.toThrow(
    /--port: .*choose another/,
  );
});
