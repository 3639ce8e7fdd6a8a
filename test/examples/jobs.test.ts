/**
 * Installs examples/jobs with the packed library outside the checkout, compiles it, and runs it against a member.
 * @module-tag slow
 * @module-tag posix
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../src/client/client.ts';
import { type ClientTarget, startTarget } from '../client/target.ts';
import { tempDir } from '../support/temp.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const app = tempDir('leasehold-jobs-');
const periodMs = 3_000;
const exec = promisify(execFile);
const read = (name) => readFileSync(join(app, name), 'utf8');
const until = (condition) => vi.waitUntil(condition, { timeout: 40_000, interval: 20 });
let target: ClientTarget;
let client: Client;

/** Fails if a text is missing, so that no example runs with its own schedule or endpoints. */
function edit(name, replacements) {
  let text = read(name);
  for (const [from, to] of Object.entries(replacements)) {
    expect(text).toContain(from);
    text = text.replaceAll(from, to);
  }
  writeFileSync(join(app, name), text);
}

async function npm(cwd, ...args) {
  const { stdout } = await exec('npm', args, { cwd }).catch((error) => expect.fail(error.message + error.stdout));
  return stdout.trim();
}

beforeAll(async () => {
  cpSync(join(root, 'examples/jobs'), app, { recursive: true });
  const tarball = await npm(root, 'pack', '--ignore-scripts', '--silent', '--pack-destination', app);
  await npm(app, 'install', `./${tarball}`, '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund');
  for (const name of ['schedule.ts', 'nestjs.ts']) {
    edit(name, { "'30 2 * * *'": `'*/${periodMs / 1_000} * * * * *', catchUp: '1h'` });
  }
  await npm(app, 'run', 'build');
  target = await startTarget();
  client = new Client({ endpoints: target.endpoints });
}, 300_000);
afterEach(() => client.delete({ all: true }, { withLocks: true }));
afterAll(async () => {
  await client?.close();
  await target?.stop();
});

const nodeOptions = () => ({ cwd: app, env: { ENDPOINTS: target.endpoints.join(','), NO_COLOR: '1' } });

function startInstance(name) {
  const child = spawn(process.execPath, [`dist/${name}.js`], nodeOptions());
  const instance = { child, out: '', err: '', closed: once(child, 'close') };
  child.stdout.on('data', (text) => (instance.out += text));
  child.stderr.on('data', (text) => (instance.err += text));
  onTestFinished(() => void child.kill('SIGKILL'));
  return instance;
}

const periodsIn = (text, prefix) =>
  [...text.matchAll(new RegExp(`${prefix} (\\S+Z)`, 'g'))].map(([, time]) => Date.parse(time));

function expectOneRunPerPeriod(runs) {
  expect(runs.length).toBeGreaterThanOrEqual(3);
  expect(runs.toSorted((a, b) => a - b)).toEqual(runs.map((_, i) => Math.min(...runs) + i * periodMs));
}

test.each(['schedule', 'nestjs'])(
  '%s: three instances run the job once per period, and SIGTERM lets a run finish',
  async (name) => {
    const instances = [name, name, name].map(startInstance);
    const ofAll = (prefix) => instances.flatMap(({ out }) => periodsIn(out, prefix));
    const runs = () => ofAll('making the report for');
    await until(() => ofAll('is due at').length === 3);
    const runsBefore = runs().length;
    await until(() => runs().length >= runsBefore + 3);
    // The last run has just begun.
    for (const { child } of instances) child.kill('SIGTERM');
    await Promise.all(instances.map(({ closed }) => closed));
    expectOneRunPerPeriod(runs());
    expect(instances.map(({ err }) => err)).toEqual(['', '', '']);
    expect(JSON.parse((await client.get('once:report:last')).text).lastRun.result).toBe('succeeded');
  },
);

/** Returns a function for each job line, which runs it as cron does. The first % without a backslash ends a command. */
function parseCrontab(text) {
  const env = { HOME: app, LOGNAME: 'test', SHELL: '/bin/sh', PATH: '/usr/bin:/bin' };
  for (const [, name, value] of text.matchAll(/^(\w+)=(.*)$/gm)) env[name] = value;
  return [...text.matchAll(/^[\d*]\S*(?: +\S+){4} +(.+)$/gm)].map(([, line]) => {
    const command = line.split(/(?<!\\)%/)[0].replaceAll('\\%', '%');
    return () => exec('/bin/sh', ['-c', command], { cwd: env.HOME, env });
  });
}

test('crontab: three hosts run the report once per period, and repeat the backup until it succeeds', async () => {
  const bin = join(app, 'bin');
  mkdirSync(bin);
  symlinkSync(process.execPath, join(bin, 'node'));
  symlinkSync(join(app, 'node_modules/.bin/leasectl'), join(bin, 'leasectl'));
  edit('crontab', {
    '/usr/local/bin': bin,
    'n1:2379,n2:2379,n3:2379': target.endpoints.join(','),
    '--every=1h': `--every=${periodMs}ms`,
  });
  const script = (name, text) => writeFileSync(join(app, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  script('report.sh', 'echo "ran $LEASEHOLD_OCCURRENCE"');
  script('backup.sh', 'echo "$LEASEHOLD_OCCURRENCE"; [ "$LEASEHOLD_ATTEMPT" -gt 1 ] || exit 3');
  const [report, backup] = parseCrontab(read('crontab'));

  // A call belongs to the period in which its process is ready, which can be a later one on a busy machine.
  const runs = [];
  for (let round = 0; round < 3; round++) {
    // A call at the very end of a period counts for the next one, which this round must not use.
    const startMs = Math.ceil(Date.now() / periodMs + 1 / 4) * periodMs;
    await sleep(startMs - Date.now() + 10);
    const outputs = (await Promise.all([report(), report(), report()])).map(({ stdout, stderr }) => stdout + stderr);
    // cron mails any output, so a call that does not run the job prints nothing.
    for (const output of outputs) expect(output).toMatch(/^(ran \S+Z\n)?$/);
    const periods = periodsIn(outputs.join(''), 'ran');
    expect(periods).not.toEqual([]);
    expect(Math.min(...periods)).toBeGreaterThanOrEqual(startMs);
    expect(Math.max(...periods)).toBeLessThan(Date.now() + periodMs / 4);
    runs.push(...periods);
  }
  expect(runs).toEqual([...new Set(runs)]);
  expect(runs.filter((run) => run % periodMs !== 0)).toEqual([]);

  const backups = await Promise.all([1, 2, 3].map(() => backup().catch((error) => error)));
  expect(backups.map(({ code = 0, stdout, stderr }) => `${code} ${stdout}${stderr}`.trim()).sort()).toEqual([
    '0',
    expect.stringMatching(/^0 \S+T0[23]:30:00.000Z$/),
    expect.stringMatching(/^3 \S+T0[23]:30:00.000Z$/),
  ]);
});

test('lock-metrics: each channel feeds a metric, and no unlisted name becomes a label', async () => {
  const program = `import './dist/lock-metrics.js';
    import { Client } from 'leasehold/client';
    import { register } from 'prom-client';
    const client = new Client({ endpoints: process.env.ENDPOINTS.split(',') });
    for (let i = 0; i < 10; i++) for (const name of ['invoice/' + i, 'user-' + i]) await client.lock(name, () => {});
    await client.lock('invoice/42', () => client.tryLock('invoice/42', () => {}));
    await client.readLock('invoice/42', { maxHold: 200 }, () => new Promise(() => {})).catch(() => {});
    for (const name of ['report', 'report', 'mail-7']) await client.once(name, { occurrence: 'monday' }, () => {});
    await client.close();
    console.log(await register.metrics());`;
  const { stdout } = await exec(process.execPath, ['--input-type=module', '-e', program], nodeOptions());
  expect(stdout.match(/^\w+_(count|total)\{.*$/gm).sort()).toEqual([
    'job_run_seconds_count{group="other",result="succeeded"} 1',
    'job_run_seconds_count{group="report",result="succeeded"} 1',
    'job_skips_total{group="report",reason="succeeded"} 1',
    'lock_hold_seconds_count{group="invoice",kind="lock"} 11',
    'lock_hold_seconds_count{group="invoice",kind="read lock"} 1',
    'lock_hold_seconds_count{group="once:report",kind="lock"} 1',
    'lock_hold_seconds_count{group="other",kind="lock"} 11',
    'lock_losses_total{group="invoice",kind="read lock",cause="maxHold"} 1',
    'lock_wait_seconds_count{group="invoice",kind="lock",outcome="acquired"} 11',
    'lock_wait_seconds_count{group="invoice",kind="lock",outcome="busy"} 1',
    'lock_wait_seconds_count{group="invoice",kind="read lock",outcome="acquired"} 1',
    'lock_wait_seconds_count{group="once:report",kind="lock",outcome="acquired"} 1',
    'lock_wait_seconds_count{group="other",kind="lock",outcome="acquired"} 11',
  ]);
  const seconds = Number(/^lock_hold_seconds_sum\{.*"read lock"\} (.+)$/m.exec(stdout)[1]);
  expect(seconds).toBeGreaterThan(0.1);
  expect(seconds).toBeLessThan(60);
});
