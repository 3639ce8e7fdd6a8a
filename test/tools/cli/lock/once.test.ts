/**
 * `leasectl once`, `jobs`, `unlock` and `--max-hold`, as real processes.
 * @module-tag slow
 * @module-tag posix
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { expect, test, vi } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { until, useCluster } from './harness.ts';

const host = useCluster();

async function run(...args) {
  const command = host.leasectl(args);
  return { code: await command.closed, out: command.out, err: command.err };
}

const once = (name, flags, script) => run('once', name, ...flags, '--', 'sh', '-c', script);

test('one of several calls runs the command, and the others are quiet', async () => {
  const call = (...flags) =>
    once(
      'report',
      ['--cron=0 0 1 1 *', '--time-zone=Asia/Tokyo', ...flags],
      'echo $LEASEHOLD_ATTEMPT $LEASEHOLD_OCCURRENCE >> runs',
    );
  const results = [...(await Promise.all([call(), call(), call()])), await call()];
  expect(results).toEqual(results.map(() => ({ code: 0, out: '', err: '' })));
  expect(host.read('runs')).toMatch(/^1 \d{4}-12-31T15:00:00.000Z\n$/);
  expect((await call('--verbose')).err).toContain(`it has already succeeded on ${hostname()} pid`);
});

test('the exit status is that of the command, and jobs shows it', async () => {
  expect(await once('a/75', ['--occurrence=x'], 'exit 75')).toEqual({ code: 75, out: '', err: '' });
  expect((await once('a/signal', ['--occurrence=x'], 'kill -TERM $$')).code).toBe(143);
  expect(await run('once', 'a/missing', '--occurrence=x', '--', './missing')).toMatchObject({
    code: 127,
    err: expect.stringContaining('no such file'),
  });
  expect((await once('a/75', ['--occurrence=x'], 'exit 1')).code).toBe(0);
  expect((await once('a/75', ['--occurrence=x', '--retry'], 'exit $((LEASEHOLD_ATTEMPT + 1))')).code).toBe(3);
  expect((await run('jobs', 'a/')).out).toMatch(
    /^NAME .*\na\/75 +failed +- +failed +x \(attempt 2\) +20.*Z +\S+ m?s +\S+ pid \d+ +failed: exit status 3\n/,
  );
  const { jobs } = JSON.parse((await run('jobs', 'a/', '-w', 'json')).out);
  expect(jobs.map(({ name, result }) => `${name} ${result}`)).toEqual([
    'a/75 failed',
    'a/missing failed',
    'a/signal failed',
  ]);
});

test("a failed command's error output is not stored in the cluster", async () => {
  const result = await once('secret', ['--occurrence=x'], 'echo PASSWORD=swordfish >&2; exit 3');
  expect(result).toEqual({ code: 3, out: '', err: 'PASSWORD=swordfish\n' });
  const { out } = await run('get', '--prefix', 'once:secret');
  expect(out).toContain('exit status 3');
  expect(out).not.toContain('swordfish');
});

test('the name of a command that cannot start is shown, but not stored in the cluster', async () => {
  const result = await run('once', 'quoted', '--occurrence=x', '--', 'mysql -pswordfish db');
  expect(result).toMatchObject({ code: 127, err: expect.stringContaining('"mysql -pswordfish db": executable file') });
  const { out } = await run('get', '--prefix', 'once:quoted');
  expect(out).not.toContain('swordfish');
  expect(out).toContain('exit status 127');
});

test("a daemon keeps the command's error output after leasectl has exited", { tags: ['linux'] }, async () => {
  const daemon = 'for i in $(seq 600); do [ -e daemon.go ] && break; sleep 0.05; done; echo served >&2';
  const script = `setsid sh -c '${daemon}' &`;
  const command = host.leasectl(['once', 'daemon', '--occurrence=x', '--', 'sh', '-c', script]);
  await until(() => command.child.exitCode !== null);
  writeFileSync(host.path('daemon.go'), '');
  expect([await command.closed, command.err]).toEqual([0, 'served\n']);
});

test('a paused job does not run its command, and is quiet', async () => {
  await once('held', ['--occurrence=x'], 'true');
  expect((await run('job', 'pause', 'held')).out).toBe('"held" is paused until it is resumed\n');
  expect(await once('held', ['--occurrence=y'], 'echo ran')).toEqual({ code: 0, out: '', err: '' });
  expect((await run('job', 'resume', 'held')).out).toBe('"held" is resumed\n');
  expect((await once('held', ['--occurrence=y'], 'echo ran')).out).toBe('ran\n');
});

test('a command that a real-time signal ends has failed', { tags: ['linux'] }, async () => {
  expect((await once('rt', ['--occurrence=x'], 'kill -34 $$')).code).toBe(162);
});

test('a command that exits with 0 when it is interrupted has failed, and a retry repeats it', async () => {
  const script = 'trap "exit 0" TERM; echo started; sleep 60 & wait';
  const command = host.leasectl(['once', 'stopped', '--occurrence=x', '--', 'sh', '-c', script]);
  await until(() => command.out);
  command.child.kill('SIGTERM');
  expect(await command.closed).toBe(1);
  expect((await once('stopped', ['--occurrence=x', '--retry'], 'echo $LEASEHOLD_ATTEMPT')).out).toBe('2\n');
});

test('a call that another run keeps from running says so, and exits with 75', async () => {
  await using client = new Client({ endpoints: host.cluster.endpoints });
  const { value } = await client.once('slow', { occurrence: 'x' }, () =>
    once('slow', ['--occurrence=y', '--wait=0'], ''),
  );
  expect(value).toMatchObject({ code: 75, err: expect.stringContaining('did not run for y: x is still running') });
});

test("--namespace shares a job with the library's client, and jobs shows a crash", async () => {
  await using client = new Client({ endpoints: host.cluster.endpoints, namespace: 'shop/' });
  const command = host.leasectl([
    'once',
    'sum',
    '--namespace=shop/',
    '--occurrence=x',
    '--ttl=3',
    '--',
    'sh',
    '-c',
    'echo on; sleep 60',
  ]);
  await until(() => command.out);
  expect((await client.once('sum', { occurrence: 'x' }, () => {})).reason).toBe('running');
  command.child.kill('SIGKILL');
  await until(async () => /sum .* lost\n/.test((await run('jobs', '--namespace=shop/')).out));
  vi.stubEnv('LEASECTL_NAMESPACE', 'shop/');
  expect((await run('get', 'once:sum:last')).out).toBe('');
  vi.unstubAllEnvs();
});

test.each([
  ['lock', 'hung', []],
  ['once', 'once:hung', ['--occurrence=x']],
])('%s --max-hold passes the lock on after the command has been killed', async (verb, lock, flags) => {
  const script = 'trap "" TERM; echo $$; while :; do sleep 0.1; done';
  const command = host.leasectl([verb, 'hung', ...flags, '--max-hold=500ms', '--grace=1s', '--', 'sh', '-c', script]);
  const pid = Number(await until(() => command.out));
  const state = () => spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).stdout.trim();
  expect(state()).toMatch(/^[^Z]/);
  expect(await host.client.lock(lock, state)).toMatch(/^(Z|$)/);
  expect(await command.closed).not.toBe(0);
  expect(command.err).toContain('the command has run for longer than --max-hold=0.5s');
  expect(command.err).not.toContain('lock lost');
  expect((await run('why', lock)).out).toContain('when it exceeded its maximum hold time of 500 ms');
});

test('lock --max-hold also ends a lock without a command', async () => {
  expect(await run('lock', 'bare', '--max-hold=200ms')).toMatchObject({
    code: 1,
    err: expect.stringContaining('--max-hold=0.2s'),
  });
  expect((await run('why', 'bare')).out).toContain('maximum hold time of 200 ms');
});

test('unlock names the holder, whose command stops, and why names the caller', async () => {
  const holder = host.lock(['deploy', '--label=v7', '--', 'sh', '-c', 'echo $LEASEHOLD_LOCK_TOKEN; sleep 60']);
  const token = Number(await until(() => holder.out));
  expect(await run('unlock', 'deploy', `--token=${token + 1}`)).toMatchObject({
    code: 1,
    err: expect.stringContaining('is not held with'),
  });
  expect((await run('unlock', 'deploy', `--token=${token}`)).out).toBe(
    `released "deploy", held by ${hostname()} pid ${holder.child.pid} (v7) with the token ${token}\n`,
  );
  expect(await holder.closed).not.toBe(0);
  expect(holder.err).toContain('lock lost: its key was deleted');
  expect((await run('why', 'deploy')).out).toMatch(/when \S+ pid \d+ unlocked it/);
  expect(await run('unlock', 'deploy')).toMatchObject({ code: 1, err: expect.stringContaining('has no holder') });
});

test.each([
  [['once', 'a', '--', 'true'], 'one of --cron, --every and --occurrence'],
  [['once', 'a', '--every=1d', '--', 'true'], "Usage: leasectl once report --cron='30 2 * * *' --time-zone="],
  [['once', 'a', '--cron=30 2', '--time-zone=UTC', '--', 'true'], 'is not a cron expression'],
  [['once', 'a', '--cron=@daily', '--time-zone=Berlin', '--', 'true'], 'the time zone "Berlin" is unknown'],
  [['once', 'a', '--every=1h', '--time-zone=UTC', '--', 'true'], 'a time zone needs a cron expression'],
  [['once', '--every=1h', '--', 'echo', 'hello'], 'a name and a command'],
  [['once', 'a', '--every=hourly', '--', 'true'], 'such as 15m or 1h; for days, weeks and months, use --cron'],
  [['once', 'a', '--occurrence=', '--', 'true'], '1 to 100 characters'],
  [['once', 'a', '--every=1h', 'ls', '-l'], 'put -- before the command'],
  [['unlock', 'a', '--token='], 'as in --token=731'],
])('%j is refused with a remedy', async (args, text) => {
  const { code, err } = await run(...args);
  expect([code === 0, err]).toEqual([false, expect.stringContaining(text)]);
});
