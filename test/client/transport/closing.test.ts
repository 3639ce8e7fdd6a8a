/**
 * Tests that closing a client at any stage does not hang, keep the process alive or cause an unhandled rejection.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { Worker } from 'node:worker_threads';
import { afterEach, expect, test } from 'vitest';
import { type ClientTarget, startTarget } from '../target.ts';
import { StubMember } from './stub-member.ts';

let target: ClientTarget | undefined;
let silent: StubMember | undefined;
afterEach(async () => {
  await target?.stop();
  silent?.stop();
  target = undefined;
  silent = undefined;
});

/** Runs `steps` in a child process with a `client` for these endpoints, and returns its output. */
async function runScript(endpoints: readonly string[], options: string, steps: string): Promise<string> {
  const source = `
    import { Client } from '${new URL('../../../src/client/client.ts', import.meta.url).href}';
    process.on('unhandledRejection', (error) => { console.log('UNHANDLED', error); process.exit(3); });
    const client = new Client({ endpoints: ${JSON.stringify(endpoints)}, ${options} });
    const code = (step) => step.then(() => 'done', (error) => error.code + ' ' + error.mayHaveApplied);
    const turn = () => new Promise((resolve) => setImmediate(resolve));
    ${steps}
  `;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', source], {
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: 30_000,
  });
  let output = '';
  child.stdout.on('data', (chunk) => {
    output += chunk;
  });
  child.stderr.on('data', (chunk) => {
    output += chunk;
  });
  const [exit] = await once(child, 'close');
  expect(exit, output).toBe(0);
  return output.trim();
}

const allFeatures = `prefer: 'leader', discover: true, timeout: '60s'`;

test('the process exits after closing a used or unused client', async () => {
  target = await startTarget({ members: 1 });
  const used = `
    console.log(await code(client.leases()));
    const last = code(client.leases());
    await client.close();
    console.log(await last, await code(client.leases()));
    await client.close();`;
  expect(await runScript(target.endpoints, allFeatures, used)).toMatch(/^done\n(closed false|done) closed false$/);
  expect(
    await runScript(target.endpoints, allFeatures, 'await client.close(); console.log(await code(client.leases()))'),
  ).toBe('closed false');
}, 60_000);

test('an idle client does not keep the process alive', async () => {
  target = await startTarget({ members: 1 });
  expect(await runScript(target.endpoints, allFeatures, 'console.log(await code(client.leases()))')).toBe('done');
}, 60_000);

test('closes while connecting to unresponsive or unreachable members', async () => {
  silent = await StubMember.socket();
  const endpoints = [silent.endpoint, '127.0.0.1:1'];
  const steps = `
    const calls = [code(client.leases()), code(client.grant('10s')), code(client.members())];
    for (let turns = 0; turns < 20; turns++) await turn();
    await client.close();
    console.log((await Promise.all(calls)).join());`;
  const auth = `auth: { user: 'u', password: 'p' }`;
  const expected = 'closed false,closed false,closed false';
  expect(await runScript(endpoints, allFeatures, steps)).toBe(expected);
  expect(await runScript(endpoints, `${allFeatures}, ${auth}`, steps)).toBe(expected);
}, 60_000);

test('closing with calls in flight sets mayHaveApplied only on writes', async () => {
  silent = await StubMember.start(() => {});
  const member = silent;
  const running = runScript(
    [member.endpoint],
    `timeout: '60s'`,
    `
    const calls = [code(client.leases()), code(client.revoke(1n))];
    // The third call only gives the first two time to reach the member.
    await code(client.leases({ timeout: '2s' }));
    await client.close();
    console.log((await Promise.all(calls)).join());`,
  );
  expect(await running).toBe('closed false,closed true');
  expect(member.calls.length).toBeGreaterThanOrEqual(3);
}, 60_000);

const closeAfterTimeout = `
  console.log(await code(client.lock('job', { timeout: 300 })));
  await client.close();`;

test('the process exits while a TLS handshake gets no response', { timeout: 60_000 }, async () => {
  silent = await StubMember.socket();
  expect(await runScript([`https://${silent.endpoint}`], '', closeAfterTimeout)).toBe('timeout false');
});

test('the process exits while a TCP handshake gets no response', { timeout: 60_000 }, async ({ onTestFinished }) => {
  // The thread never accepts. Once its backlog is full, Linux drops further connection requests.
  const listener = new Worker(
    `const server = require('node:net').createServer().listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => {
      require('node:worker_threads').parentPort.postMessage(server.address().port);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000);
    });`,
    { eval: true },
  );
  const [port] = await once(listener, 'message');
  const backlog = Array.from({ length: 4 }, () => connect(port, '127.0.0.1').on('error', () => {}));
  onTestFinished(async () => {
    for (const socket of backlog) socket.destroy();
    await listener.terminate();
  });
  expect(await runScript([`127.0.0.1:${port}`], '', closeAfterTimeout)).toBe('timeout false');
});

test('a connect timeout of 30 days overflows no timer', async () => {
  target = await startTarget({ members: 1 });
  const steps = 'console.log(await code(client.leases())); await client.close();';
  expect(await runScript(target.endpoints, `timeout: '30d', connectTimeout: '30d'`, steps)).toBe('done');
});
