/**
 * The console in Firefox, which treats a client certificate as a credential. `.ci/install --verify` installs it.
 * @module-tag slow
 */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { FileCluster } from '../../cluster/cluster-file/file-cluster.ts';

const bin = resolve('.cache/firefox/bin');

/** Returns a function that sends WebDriver commands to a Firefox which has imported the exported certificates. */
async function startFirefox(folder: string) {
  const profile = join(folder, 'profile');
  mkdirSync(profile);
  const run = (program, ...args) =>
    execFileSync(join(bin, program), [...args, '-d', `sql:${profile}`], { cwd: folder });
  run('certutil', '-N', '--empty-password');
  run('certutil', '-A', '-n', 'ca', '-t', 'C,,', '-i', 'certs/client/ca.crt');
  run('pk12util', '-i', 'certs/client/client.p12', '-W', 'leasehold');
  const [port, bidiPort] = await freePorts(2);
  const options = { detached: true, stdio: 'ignore', env: { PATH: process.env.PATH, HOME: folder } };
  const driver = spawn(join(bin, 'geckodriver'), [`--port=${port}`, `--websocket-port=${bidiPort}`], options);
  onTestFinished(() => void process.kill(-driver.pid, 'SIGKILL'));
  const send = async (path, body) => {
    const response = await fetch(`http://127.0.0.1:${port}/session${path}`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify(body),
    });
    const { value } = await response.json();
    if (!response.ok) throw new Error(value.message);
    return value;
  };
  await retry(() => fetch(`http://127.0.0.1:${port}/status`));
  const firefox = {
    binary: join(bin, 'FirefoxApp/firefox'),
    args: ['-headless', '-profile', profile],
    prefs: { 'security.default_personal_cert': 'Select Automatically' },
  };
  const { sessionId } = await send('', { capabilities: { alwaysMatch: { 'moz:firefoxOptions': firefox } } });
  return (path, body) => send(`/${sessionId}${path}`, body);
}

test('with a client certificate, the page uses another member when its own has died', async ({ skip }) => {
  skip(!existsSync(join(bin, 'geckodriver')), 'there is no Firefox in .cache/firefox');
  const folder = mkdtempSync(join(tmpdir(), 'leasehold-firefox-'));
  const cluster = await FileCluster.create(folder);
  onTestFinished(async () => {
    await cluster.stop();
    rmSync(folder, { recursive: true, maxRetries: 10 });
  });
  await cluster.startAll();
  expect(cluster.leasectl('cert').status).toBe(0);
  const send = await startFirefox(folder);
  const pageText = () => send('/execute/sync', { script: 'return document.body.innerText', args: [] });
  await send('/url', { url: `https://${cluster.addresses.a}/console` });
  await expect.poll(pageText).toContain('3 of 3 members responding');
  await cluster.kill('a');
  await using _ = await cluster.client().lock('after-failover');
  await expect.poll(pageText).toMatch(/Showing data from [bc].*after-failover/s);
}, 120_000);
