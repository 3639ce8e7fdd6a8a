/** Drives Firefox through WebDriver. `.ci/install --verify` installs it. */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { onTestFinished } from 'vitest';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';

const bin = resolve('.cache/firefox/bin');

export const hasFirefox = existsSync(join(bin, 'geckodriver'));

/** Creates a certificate store in `folder`, with the files from `leasectl cert` that the manual says to import. */
export function importCertificates(folder: string, certificates: string, tools = bin): void {
  const run = (program, ...args) => execFileSync(join(tools, program), [...args, '-d', `sql:${folder}`]);
  run('certutil', '-N', '--empty-password');
  run('certutil', '-A', '-n', 'ca', '-t', 'C,,', '-i', join(certificates, 'ca.crt'));
  run('pk12util', '-i', join(certificates, 'client.p12'), '-W', 'leasehold');
}

/** It ends with the test. `certificates` is a folder from `leasectl cert`. */
export async function startFirefox(folder: string, certificates?: string) {
  const profile = join(folder, 'profile');
  mkdirSync(profile);
  if (certificates !== undefined) importCertificates(profile, certificates);
  const [port, bidiPort] = await freePorts(2);
  const options = { detached: true, stdio: 'ignore', env: { PATH: process.env.PATH, HOME: folder } };
  const driver = spawn(join(bin, 'geckodriver'), [`--port=${port}`, `--websocket-port=${bidiPort}`], options);
  onTestFinished(() => void process.kill(-driver.pid, 'SIGKILL'));
  const post = async (path, body) => {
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
  const { sessionId } = await post('', { capabilities: { alwaysMatch: { 'moz:firefoxOptions': firefox } } });
  const send = (path, body = {}) => post(`/${sessionId}${path}`, body);
  const run = (expression) => send('/execute/sync', { script: `return ${expression}`, args: [] });
  return { send, run, open: (url) => send('/url', { url }), text: () => run('document.body.innerText') };
}
