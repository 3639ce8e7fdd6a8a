/** `leasectl lock` with a command, on every platform. */
import { rmSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readWindowsTable } from '../../../../src/platform/process-tree-windows.ts';
import { leasectlPath, until, useCluster } from './harness.ts';

const host = useCluster();
const node = (code) => ['--', process.execPath, '-e', code];

/** Starts a grandchild that ignores SIGTERM and appends to the file `name` for as long as that exists. */
function startWorker(name, detached) {
  const worker = `process.on('SIGTERM', () => {});
    fs.writeFileSync('${name}', 'x');
    const flag = fs.constants.O_WRONLY | fs.constants.O_APPEND;
    process.on('uncaughtException', () => process.exit());
    setInterval(() => fs.writeFileSync('${name}', 'x', { flag }), 10);`;
  // On Windows, Node kills its children when it exits unless they are detached.
  const options = { stdio: 'inherit', detached: detached || process.platform === 'win32' };
  return `child_process.spawn(process.execPath, ${JSON.stringify(['-e', worker])}, ${JSON.stringify(options)})`;
}

function requireProcessTable(ctx) {
  if (process.platform === 'win32' && readWindowsTable().length === 0) {
    ctx.skip('PowerShell cannot list processes here, as under Wine');
  }
}

async function hold(name) {
  const run = host.lock([name, '--ttl=600', '--grace=100ms', ...node(startWorker(name, true))]);
  await until(() => host.read(name));
  return run;
}

test('the command gets standard input and the token, and its exit code is returned', async () => {
  const code = `const { ETCD_LOCK_KEY, ETCD_LOCK_REV, LEASEHOLD_LOCK_TOKEN } = process.env;
    process.stdin.on('data', (text) => console.log(String(text), ETCD_LOCK_KEY, ETCD_LOCK_REV, LEASEHOLD_LOCK_TOKEN));
    process.exitCode = 7;`;
  const run = host.lock(['plain', ...node(code)]);
  run.child.stdin.end('input');
  expect([await run.closed, run.err]).toEqual([7, 'Error: exit status 7\n']);
  expect(run.out).toMatch(/^input plain\/[0-9a-f]+ (\d+) \1\n$/);
  expect(await host.client.count({ prefix: 'plain/' }, { withLocks: true })).toBe(0);
});

test.each([
  ['no-such-program', /^Error: exec: "no-such-program": executable file not found in \$PATH\n$/],
  ['', /^Error: exec: "": .*\n$/],
])('the lock is released if the program %j cannot start', { tags: ['slow'] }, async (program, error) => {
  const run = host.lock(['missing', '--', program]);
  expect([await run.closed, run.err]).toEqual([1, expect.stringMatching(error)]);
  expect(await host.client.count({ prefix: 'missing/' }, { withLocks: true })).toBe(0);
});

test('deleting the key kills a detached grandchild', async (ctx) => {
  requireProcessTable(ctx);
  const run = await hold('deleted');
  await host.client.delete({ prefix: 'deleted/' }, { withLocks: true });
  expect(await run.closed).not.toBe(0);
  expect(run.err).toContain('lock lost: its key was deleted; stopping the command\n');
});

test('killing leasectl kills a detached grandchild while the lock is still held', async (ctx) => {
  requireProcessTable(ctx);
  const run = await hold('killed');
  run.child.kill('SIGKILL');
  await run.closed;
  expect(await host.client.count({ prefix: 'killed/' }, { withLocks: true })).toBe(1);
});

test('the lock is held until background processes exit', { tags: ['slow'] }, async (ctx) => {
  requireProcessTable(ctx);
  const run = host.lock(['waits', ...node(`${startWorker('waits')}.unref()`)]);
  await until(() => run.err.includes('background processes') && host.read('waits'));
  expect(await host.client.count({ prefix: 'waits/' }, { withLocks: true })).toBe(1);
  rmSync(host.path('waits'));
  expect(await run.closed).toBe(0);
});

test('--leave-background releases the lock and leaves them running', async () => {
  const run = host.lock(['leaves', '--leave-background', ...node(`${startWorker('leaves')}.unref()`)]);
  await until(() => run.child.exitCode === 0);
  expect(await host.client.count({ prefix: 'leaves/' }, { withLocks: true })).toBe(0);
  const { length } = host.read('leaves');
  await until(() => host.read('leaves').length > length + 10);
  rmSync(host.path('leaves'));
  await run.closed;
});

test('a key under the name does not delay the command', async () => {
  await host.client.put('invoice/total', '9');
  const run = host.lock(['invoice', ...node('')]);
  expect(await run.closed).toBe(0);
  expect(run.err).toBe('');
});

test.each([
  [[], [], 1, /would wait for itself/],
  [['--shared'], [], 1, /would wait for itself/],
  [['--shared'], ['--shared'], 0, /^$/],
  [[], ['--no-wait'], 75, /is busy; "leasectl why 'own lock'" shows/],
])('a command under its lock with %j takes it again with %j', { tags: ['slow'] }, async (outer, inner, code, error) => {
  const nested = [leasectlPath, `--endpoints=${host.cluster.endpoints}`, 'lock', ...inner, 'own lock', ...node('0')];
  const run = host.lock([...outer, 'own lock', '--', process.execPath, ...nested]);
  expect([await run.closed, run.err]).toEqual([code, expect.stringMatching(error)]);
});
