/**
 * `leasehold-cluster -- COMMAND` with real members. Each test also checks that no process or file is left.
 * @module-tag linux
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { root } from '../../../scripts/steps.ts';
import { tempDir } from '../../support/temp.ts';
import { createApp, prelude, readProc } from './application/chaos-run.ts';

const launcher = [process.execPath, join(root, 'dist/bin/cluster.js')];
const patience = { timeout: 90_000 };
const one = (...command) => [...launcher, '--members=1', '--', ...command];
const node = (code) => ['node', '--input-type=module', '--eval', code];

/** Runs in a session of its own, so it has no terminal. */
function start([file, ...args], { cwd = createApp(), env = {} } = {}) {
  const temp = tempDir('leasehold-command-');
  const child = spawn(file, args, { cwd, env: { ...process.env, TMPDIR: temp, ...env }, detached: true });
  const closed = once(child, 'close');
  const run = {
    child,
    stdout: '',
    stderr: '',
    printed: (text) => expect.poll(() => run.stdout + run.stderr, patience).toContain(text),
    processes: () => readdirSync('/proc').filter((pid) => readProc(pid, 'environ').includes(`TMPDIR=${temp}\0`)),
    /** Resolves to the exit status. Unless the launcher was killed, nothing may be left when it exits. */
    async ended() {
      const [code, signal] = await closed;
      if (signal !== null) await expect.poll(run.processes, patience).toEqual([]);
      expect([run.processes(), readdirSync(temp)]).toEqual([[], []]);
      return code ?? signal;
    },
  };
  for (const name of ['stdout', 'stderr']) child[name].setEncoding('utf8').on('data', (text) => (run[name] += text));
  onTestFinished(() => void child.kill('SIGKILL'));
  return run;
}

test('the command reaches its cluster, has the standard streams, and decides the status', patience, async () => {
  const code = `${prelude}
    for await (const line of process.stdin) await client.put('input', line);
    console.log(await client.lock('a', async () => (await client.get('input')).text), process.argv.slice(1).join());
    await client.close();
    process.exitCode = 7;`;
  const run = start(one(...node(code), '--', '--chaos', '--help'));
  run.child.stdin.end('hello');
  expect(await run.ended()).toBe(7);
  expect(run.stdout).toBe('hello --chaos,--help\n');
  expect(run.stderr).toMatch(/^leasehold: a temporary cluster serves at 127\.0\.0\.1:\d+\n$/);
});

test('a file that is not executable is refused before a cluster starts', async () => {
  const run = start(one('./notes.txt'), { cwd: createApp({ 'notes.txt': '' }) });
  expect(await run.ended()).toBe(126);
  expect(run.stderr).toBe('leasehold: cannot run "./notes.txt": it is not executable; run chmod +x\n');
});

describe('with more time', { tags: ['slow'], ...patience }, () => {
  test('variables of another cluster reach neither the command nor the members, even from a .env file', async () => {
    const leasectl = `node ${join(root, 'dist/bin/leasectl.js')}`;
    const cwd = createApp({
      '.env': 'LEASEHOLD_CLUSTER_FILE=missing.json\n',
      'app.mjs': `${prelude} console.log((await client.get('a')).text); await client.close();`,
    });
    const missing = `unix://${cwd}/missing`;
    const env = {
      LEASEHOLD_CLUSTER_FILE: 'missing.json',
      LEASEHOLD_ENDPOINTS: missing,
      LEASEHOLD_CHAOS_ENDPOINTS: missing,
      LEASECTL_ENDPOINTS: missing,
      ETCDCTL_CACERT: 'missing.crt',
      ETCD_CERT_FILE: 'missing.crt',
      LEASEHOLD_RECOVERY_WAIT: '1h',
    };
    const run = start(one('sh', '-ec', `${leasectl} put a b; node --env-file=.env app.mjs`), { cwd, env });
    expect([await run.ended(), run.stdout]).toEqual([0, 'OK\nb\n']);
  });

  test.each([
    'LEASEHOLD_ENDPOINTS=unix://missing',
    'LEASEHOLD_CHAOS_ENDPOINTS=unix://missing',
    'LEASECTL_ENDPOINTS=unix://missing',
    'ETCDCTL_ENDPOINTS=unix://missing',
    'LEASEHOLD_CLUSTER_FILE=missing.json',
    'LEASECTL_CLUSTER_FILE=missing.json',
    // The resolver rejects a name with an empty label, and sends no query.
    'LEASECTL_DISCOVERY_SRV=missing..invalid',
    'ETCDCTL_DISCOVERY_SRV=missing..invalid',
  ])('%s has no effect on leasectl or the library, even if it is overwritten', async (line) => {
    const cwd = createApp({
      'app.mjs': `${prelude} console.log((await client.get('a')).text); await client.close();`,
    });
    const script = `export ${line}; node ${join(root, 'dist/bin/leasectl.js')} put a b; node app.mjs`;
    const run = start(one('sh', '-ec', script), { cwd });
    expect([await run.ended(), run.stdout]).toEqual([0, 'OK\nb\n']);
  });

  test('etcdctl prints no warning, and cannot discover another cluster', async ({ skip }) => {
    skip(spawnSync('etcdctl', ['version']).status !== 0, 'needs the program etcdctl');
    const script = 'etcdctl put a b 2>&1; ETCDCTL_DISCOVERY_SRV=missing..invalid etcdctl get a';
    const run = start(one('sh', '-ec', script));
    expect([(await run.ended()) === 0, run.stdout]).toEqual([false, 'OK\n']);
    expect(run.stderr).toContain('lookup _etcd-client-disabled..by-leasehold-cluster._tcp.');
  });

  test('two run at once, each with its own members, data and flags', async () => {
    const code = `${prelude}
      const { revision } = await client.put('a', 'b');
      console.log(process.env.ETCDCTL_ENDPOINTS.split(',').length, (await client.get('a')).version, revision < 10);
      for await (const _ of process.stdin);
      await client.close();`;
    const runs = [[], ['--members=1', '--bump-revision-if-new=false', '--recovery-wait=0']].map((flags) =>
      start([...launcher, ...flags, '--', ...node(code)]),
    );
    await Promise.all([runs[0].printed('3 1n false\n'), runs[1].printed('1 1n true\n')]);
    for (const run of runs) run.child.stdin.end();
    expect(await Promise.all(runs.map((run) => run.ended()))).toEqual([0, 0]);
  });

  test('a signal that ends the command gives its status, and its background processes are stopped', async () => {
    const run = start(one('sh', '-c', 'sleep 600 & setsid sleep 600 & kill -USR2 $$'));
    expect(await run.ended()).toBe(128 + 12);
  });

  test('after SIGTERM, the command can use the cluster until it exits', async () => {
    const code = `${prelude}
      await client.lock('a', () => new Promise((resolve) => { process.on('SIGTERM', resolve); console.log('holding'); }));
      await client.put('a', 'b');
      await client.close();
      process.exitCode = 5;`;
    const run = start(one(...node(code)));
    await run.printed('holding');
    run.child.kill('SIGTERM');
    expect(await run.ended()).toBe(5);
  });

  test.each([
    ['SIGINT', 'the launcher', ['command SIGINT']],
    ['SIGQUIT', 'the launcher', ['command SIGQUIT']],
    ['SIGTERM', 'the launcher', ['command SIGTERM']],
    ['SIGTERM', 'its group', ['command SIGTERM', 'worker SIGTERM']],
  ])('%s to %s arrives once, as %j', async (signal, target, lines) => {
    const run = start(one('node', join(root, 'test/tools/cli/lock/draining-process.mjs')));
    await run.printed('ready');
    process.kill(target === 'its group' ? -run.child.pid : run.child.pid, signal);
    for (const line of lines) await run.printed(line);
    await sleep(300);
    expect(run.stdout.trim().split('\n').slice(1).toSorted()).toEqual(lines);
    run.child.stdin.end();
    expect(await run.ended()).toBe(0);
    expect(run.stdout).toContain('worker SIGTERM');
  });

  test('a command that ignores SIGTERM is killed', async () => {
    const run = start(one('sh', '-c', 'trap "" TERM; echo running; sleep 600'));
    await run.printed('running');
    run.child.kill('SIGTERM');
    expect(await run.ended()).toBe(128 + 9);
  });

  test('Ctrl-C in a terminal gives the command time to clean up', async ({ skip }) => {
    skip(spawnSync('script', ['--version']).status !== 0, 'needs the program script');
    const cwd = createApp({ 'job.sh': 'trap "sleep 1; exit 9" INT; echo running; sleep 600' });
    const line = `exec ${one('sh', 'job.sh')
      .map((word) => `'${word}'`)
      .join(' ')}`;
    const run = start(['script', '-qec', line, '/dev/null'], { cwd });
    await run.printed('running');
    run.child.stdin.write('\x03');
    expect(await run.ended()).toBe(9);
  });

  test('Ctrl-C also ends the loop of a script', async () => {
    const run = start([
      'bash',
      '-c',
      'for i in 1 2; do "$@" $i; done',
      'bash',
      ...one('sh', '-c', 'echo run$0; exec cat'),
    ]);
    await run.printed('run1');
    process.kill(-run.child.pid, 'SIGINT');
    await expect.poll(() => run.child.signalCode ?? run.stdout.includes('run2'), patience).toBeTruthy();
    run.child.stdin.end();
    expect([await run.ended(), run.stdout]).toEqual(['SIGINT', 'run1\n']);
  });

  test.each([
    ['SIGINT', 'SIGINT'],
    ['SIGKILL', 'SIGKILL'],
  ])('after %s while the members start, the command does not run', async (signal, status) => {
    const run = start([...launcher, '--', 'echo', 'ran']);
    await expect.poll(() => run.processes().length, { ...patience, interval: 5 }).toBeGreaterThan(2);
    run.child.kill(signal);
    expect([await run.ended(), run.stdout]).toEqual([status, '']);
  });

  test('SIGKILL of the launcher ends the command and the members, and removes the data', async () => {
    const run = start(one('sh', '-c', 'setsid sleep 600 & echo running; sleep 600'));
    await run.printed('running');
    run.child.kill('SIGKILL');
    expect(await run.ended()).toBe('SIGKILL');
  });

  test('a member that ends is reported with its log', async () => {
    const run = start(one('cat'));
    await run.printed('serves at');
    process.kill(Number(run.processes().find((pid) => readProc(pid, 'cmdline').includes('--name=n1'))), 'SIGKILL');
    await run.printed('leasehold: n1 ended: signal SIGKILL\n  the end of ');
    run.child.stdin.end();
    expect(await run.ended()).toBe(0);
  });

  test('a script whose interpreter is missing is reported', async () => {
    const cwd = createApp();
    writeFileSync(join(cwd, 'job'), '#!/missing/sh\n', { mode: 0o755 });
    const run = start(one('./job'), { cwd });
    expect([await run.ended(), run.stderr]).toEqual([126, expect.stringContaining('check its #! line')]);
  });

  test('a temporary folder that is missing is reported in one line', async () => {
    const run = start(one('true'), { env: { TMPDIR: join(createApp(), 'missing') } });
    expect(await run.ended()).toBe(1);
    expect(run.stderr).toMatch(/^leasehold: cannot start a temporary cluster: ENOENT.*missing.*\n$/);
  });
});
