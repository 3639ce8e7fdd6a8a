/**
 * `leasectl lock` with shell scripts on Linux: signals, partitions, terminals, and the cron example.
 * @module-tag slow
 * @module-tag linux
 */
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { leasectlPath, until, useCluster } from './harness.ts';

const host = useCluster();
let env = {};

beforeEach(() => {
  writeFileSync(host.path('worker'), `trap 'echo TERM >> $1' TERM; while echo $2 >> $1; do sleep 0.05; done`);
  writeFileSync(host.path('leasectl'), `#!/bin/sh\nexec '${process.execPath}' '${leasectlPath}' "$@"`, { mode: 0o755 });
  env = { PATH: `${host.path('')}:${process.env.PATH}`, LEASECTL_ENDPOINTS: host.cluster.endpoints[0] };
});

/**
 * Holds the lock with workers that survive SIGTERM: a daemon, an orphan with an empty environment, and one in another
 * process group.
 */
async function hold(name, ttl = 600, endpoints = undefined) {
  const script = `(setsid sh worker $0 a &); (env -i sh worker $0 b &); timeout 100 sh worker $0 c; echo finished`;
  const run = host.lock([name, `--ttl=${ttl}`, '--grace=500ms', '--', 'sh', '-c', script, name], endpoints);
  await until(() => ['a', 'b', 'c'].every((worker) => host.read(name).includes(worker)));
  return run;
}

/** Takes the lock next, and checks that no worker writes between then and `finish`. */
async function expectNoOverlap(name, finish) {
  const log = await host.client.lock(name, () => host.read(name));
  await finish();
  expect(host.read(name)).toBe(log);
  expect(log).toContain('TERM');
}

const pause = () => new Promise((resolve) => setTimeout(resolve, 300));

test.each(['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT'])(
  '%s, also repeated, stops the tree before the release',
  async (signal) => {
    const run = await hold(signal);
    run.child.kill(signal);
    await until(() => host.read(signal).includes('TERM'));
    run.child.kill(signal);
    await expectNoOverlap(signal, () => run.closed);
    expect([await run.closed, run.out]).toEqual([signal === 'SIGINT' ? signal : 255, '']);
    expect(run.err).not.toContain('lock lost');
  },
);

const drainingPath = fileURLToPath(new URL('draining-process.mjs', import.meta.url));

async function startDraining(args, wrapper = [], endpoints = undefined) {
  const run = host.leasectl([...args, '--grace=10m', '--', ...wrapper, process.execPath, drainingPath], endpoints);
  await until(() => run.out.includes('ready'));
  return run;
}

test.each([
  ['SIGTERM', ['lock', 'drain']],
  ['SIGINT', ['lock', 'drain']],
  ['SIGHUP', ['lock', 'drain']],
  ['SIGQUIT', ['lock', 'drain']],
  ['SIGINT', ['once', 'drain', '--occurrence=x']],
])('%s to %j reaches only the command, whose worker is stopped when it exits', async (signal, args) => {
  const run = await startDraining(args);
  run.child.kill(signal);
  await until(() => run.out.includes('command')).then(pause);
  expect(run.out).toBe(`ready\ncommand ${signal}\n`);
  run.child.stdin.end();
  await run.closed;
  expect(run.out).toBe(`ready\ncommand ${signal}\nworker SIGTERM\n`);
});

test('--max-hold sends SIGTERM only to the command', async () => {
  const run = await startDraining(['lock', 'limited', '--max-hold=5s']);
  await until(() => run.out.includes('command')).then(pause);
  expect(run.out).toBe('ready\ncommand SIGTERM\n');
  run.child.stdin.end();
  expect(await run.closed).toBe(1);
  expect(run.err).toBe(
    'the command has run for longer than --max-hold=5s; stopping it\nError: --max-hold exceeded (exit status 0)\n',
  );
});

test('a lock that is lost after --max-hold has begun to stop the command is reported', async () => {
  const run = await startDraining(['lock', 'overdue', '--max-hold=5s']);
  await until(() => run.out.includes('command'));
  await host.client.delete({ prefix: 'overdue/' }, { withLocks: true });
  await until(() => run.out.includes('worker'));
  run.child.stdin.end();
  expect([await run.closed, run.err]).toEqual([1, expect.stringContaining('lock lost: its key was deleted')]);
});

/** A program that drains for a second after `signal`. Any further stop signal ends it at once. */
const drainOnce = (signal) => `
  process.once("${signal}", () => setTimeout(() => { console.log("drained"); process.exit(); }, 1000));
  setTimeout(() => {}, 100000);
  console.log("ready");`;

test('a program that drains after its script has forwarded SIGTERM and exited gets no second one', async () => {
  // The pause lets the program begin its drain first. `sleep 600` has had no signal, and must not delay the end.
  const script = `trap 'kill -TERM $pid; sleep 0.3' TERM; sleep 600 & "$@" & pid=$!; wait $pid`;
  const command = ['bash', '-c', script, 'bash', process.execPath, '-e', drainOnce('SIGTERM')];
  const run = host.lock(['forwarded', '--grace=10m', '--', ...command]);
  await until(() => run.out);
  run.child.kill('SIGTERM');
  expect([await run.closed, run.out]).toEqual([143, 'ready\ndrained\n']);
});

test('a program that outlives its script stops its worker itself, and keeps the lock', async () => {
  const run = await startDraining(['lock', 'wrapped'], ['sh', '-c', '"$@"; true', 'sh']);
  run.child.kill('SIGTERM');
  await until(() => run.out.includes('command')).then(pause);
  expect(run.out).toBe('ready\ncommand SIGTERM\n');
  expect(await host.client.tryLock('wrapped')).toBeUndefined();
  run.child.stdin.end();
  expect([await run.closed, run.out]).toEqual([255, 'ready\ncommand SIGTERM\nworker SIGTERM\n']);
});

test.each([
  ['its key was deleted', (name) => host.client.delete({ prefix: `${name}/` }, { withLocks: true })],
  ['its lease was not renewed', (_, proxy) => proxy.stall()],
])('if the lock is lost during a stop because %s, the worker is stopped too', async (reason, lose) => {
  const { proxies, endpoints } = await host.proxies();
  const run = await startDraining(['lock', reason], [], endpoints);
  run.child.kill('SIGTERM');
  await until(() => run.out.includes('command'));
  await lose(reason, proxies[0]);
  await until(() => run.out.includes('worker'));
  run.child.stdin.end();
  expect([await run.closed, run.out]).toEqual([1, 'ready\ncommand SIGTERM\nworker SIGTERM\n']);
  expect(run.err).toContain(`lock lost: ${reason}`);
});

test('a revoked lease is a failure even if the command exits with 0', async () => {
  const run = host.lock([
    'revoked',
    '--',
    'sh',
    '-c',
    'trap "exit 0" TERM; echo $ETCD_LOCK_KEY; while sleep 0.1; do :; done',
  ]);
  await until(() => run.out);
  await host.client.revoke(BigInt(`0x${run.out.split('/')[1]}`));
  expect(await run.closed).toBe(1);
  expect(run.err).toContain('lock lost: its lease was revoked');
});

test('a holder that is cut off stops the tree before its lease expires', async () => {
  const { proxies, endpoints } = await host.proxies();
  const run = await hold('cut', 4, endpoints);
  proxies[0].stall();
  await expectNoOverlap('cut', () => run.closed);
  expect(run.err).toContain('lock lost: its lease was not renewed in time (the cluster is unreachable');
});

test.each([
  ['with a command', ['--', 'sh', '-c', 'echo held; sleep 100']],
  ['without a command', []],
])('a holder %s that was stopped past its TTL names the pause', async (_, command) => {
  const name = `stopped-${command.length}`;
  const run = host.lock([name, '--ttl=4', ...command]);
  await until(() => run.out);
  run.child.kill('SIGSTOP');
  await host.client.lock(name, () => {});
  run.child.kill('SIGCONT');
  expect(await run.closed).not.toBe(0);
  expect(run.err).toMatch(/not renewed in time \(this process was paused for [\d.]+ s; the TTL is 4 s\)/);
});

test('an unreachable cluster is not reported as a busy lock', async () => {
  const { proxies, endpoints } = await host.proxies();
  proxies[0].cut();
  const runs = ['--no-wait', '--wait=1s'].map((flag) =>
    host.lock(['down', flag, '--command-timeout=1s', 'true'], endpoints),
  );
  expect(await Promise.all(runs.map(({ closed }) => closed))).toEqual([1, 1]);
});

test('--wait outlasts an outage in which the lease of the waiter expires', async () => {
  const held = await host.client.lock('patient', { ttl: '10m' });
  const { proxies, endpoints } = await host.proxies();
  const run = host.lock(['patient', '--wait=5m', '--ttl=4', 'echo', 'ran'], endpoints);
  const queued = (count) =>
    until(async () => (await host.client.count({ prefix: 'patient/' }, { withLocks: true })) === count);
  await queued(2);
  proxies[0].cut();
  await queued(1);
  proxies[0].heal();
  await held.release();
  expect([await run.closed, run.out, run.err]).toEqual([0, 'ran\n', '']);
});

test('leasectl takes over if the supervisor is killed', async () => {
  const run = await hold('alone');
  process.kill(Number(execFileSync('pgrep', ['-P', String(run.child.pid), '-f', 'lock-supervisor.cjs$'])), 'SIGKILL');
  run.child.kill('SIGTERM');
  await expectNoOverlap('alone', () => run.closed);
});

test('a command that calls setsid holds the lock, and so do its background processes', async () => {
  const run = host.lock(['setsid', '--grace=500ms', '--', 'setsid', 'sh', '-c', 'env -i sh worker setsid a & exit 7']);
  await until(() => run.err.includes('background processes') && host.read('setsid'));
  run.child.kill('SIGTERM');
  await expectNoOverlap('setsid', () => run.closed);
  expect(await run.closed).toBe(7);
});

test('the lock is held while the command outlives its session leader', async () => {
  const run = host.lock([
    'leader',
    '--leave-background',
    '--grace=500ms',
    '--',
    'sh',
    '-c',
    'sleep 1; echo $PPID; exec sh worker leader a',
  ]);
  await until(() => run.out && host.read('leader'));
  process.kill(Number(run.out), 'SIGKILL');
  await until(() => run.err.includes('holding the lock'));
  run.child.kill('SIGTERM');
  await expectNoOverlap('leader', () => run.closed);
});

/** An interactive shell in a terminal of its own tmux server. */
function terminal(ctx) {
  if (spawnSync('tmux', ['-V']).status !== 0) ctx.skip('tmux is not installed');
  const socket = host.path(`tmux${ctx.task.id}`);
  const tmux = (...args) =>
    execFileSync('tmux', ['-S', socket, '-f', '/dev/null', ...args], { env, cwd: host.path(''), encoding: 'utf8' });
  tmux('new-session', '-d', '-x', '200', '-y', '50', 'env', 'HISTFILE=', 'bash', '--norc');
  ctx.onTestFinished(() => void spawnSync('tmux', ['-S', socket, 'kill-server']));
  return {
    type: (...keys) => tmux('send-keys', ...keys),
    shows: (text) => expect.poll(() => tmux('capture-pane', '-p'), { timeout: 30_000 }).toContain(text),
    close: () => tmux('kill-server'),
  };
}

test('in a terminal, the command reads /dev/tty, and Ctrl-C stops its tree', async (ctx) => {
  const { type, shows } = terminal(ctx);
  const script = 'echo ask$((1+1)); read word </dev/tty; (sh worker tty $word &); sleep 100';
  type(`leasectl lock --grace=500ms tty -- sh -c '${script}' </dev/null`, 'Enter');
  await shows('ask2');
  type('typed', 'Enter');
  await until(() => host.read('tty').includes('typed'));
  type('C-c');
  await expectNoOverlap('tty', () => {
    type('echo code=$?', 'Enter');
    return shows('code=130').then(pause);
  });
});

test.for([
  ['Ctrl-C', '', ({ type }) => type('C-c'), ['command SIGINT', 'worker SIGINT']],
  ['Ctrl-\\', '', ({ type }) => type('C-\\'), ['command SIGQUIT', 'worker SIGQUIT']],
  ['Ctrl-C to a command in another group', 'setsid', ({ type }) => type('C-c'), ['command SIGINT']],
  ['SIGINT to leasectl alone', '', (_, pid) => process.kill(pid, 'SIGINT'), ['command SIGINT']],
  ['SIGTERM to the group', '', (_, pid) => process.kill(-pid, 'SIGTERM'), ['command SIGTERM', 'worker SIGTERM']],
])('in a terminal, %s arrives once', async ([, wrapper, send, lines], ctx) => {
  const [shell, name] = [terminal(ctx), `once${ctx.task.id}`];
  const command = `sh -c 'echo $PPID > ${name}.pid; exec ${wrapper} "$@"' sh '${process.execPath}' '${drainingPath}'`;
  shell.type(`leasectl lock --grace=10m ${name} -- ${command} > ${name}`, 'Enter');
  await until(() => host.read(name));
  send(shell, Number(host.read(`${name}.pid`)));
  await until(() => lines.every((line) => host.read(name).includes(line))).then(pause);
  expect(host.read(name).trim().split('\n').slice(1).toSorted()).toEqual(lines);
  // A worker that has handled the signal gets SIGTERM from the supervisor only late in the grace period.
  process.kill(-Number(host.read(`${name}.pid`)), 'SIGTERM');
  shell.type('C-d');
  await host.client.lock(name, () => {});
});

test('in a terminal, a background program that drains after Ctrl-C gets no SIGTERM', async (ctx) => {
  const { type, shows } = terminal(ctx);
  writeFileSync(host.path('drain.js'), drainOnce('SIGINT'));
  type(
    `leasectl lock --grace=10m background -- bash -c 'sleep 600 & "$0" drain.js & wait' '${process.execPath}'`,
    'Enter',
  );
  await shows('ready');
  type('C-c');
  await host.client.lock('background', () => shows('drained'));
});

test.each([
  ['SIGINT', ['lock', 'awaited', '--', 'echo', 'ran']],
  ['SIGTERM', ['lock', 'awaited', '--wait=5m', '--', 'echo', 'ran']],
  ['SIGINT', ['elect', 'awaited', 'me']],
])('%s during the wait ends %j with that signal, after it has left the queue', async (signal, args) => {
  await using _ = await host.client.lock('awaited');
  const countKeys = () => host.client.count({ prefix: 'awaited/' }, { withLocks: true });
  const run = host.leasectl(args);
  await until(async () => (await countKeys()) === 2);
  run.child.kill(signal);
  expect([await run.closed, run.out, await countKeys()]).toEqual([signal, '', 1]);
});

test('SIGINT while once waits for another run ends it with that signal', async () => {
  const { proxies, endpoints } = await host.proxies();
  const { value } = await host.client.once('awaited', { occurrence: 'x' }, async () => {
    const run = host.leasectl(['once', 'awaited', '--occurrence=y', '--', 'echo', 'ran'], endpoints);
    await until(() => proxies[0].accepted > 0).then(pause);
    run.child.kill('SIGINT');
    return [await run.closed, run.out];
  });
  expect(value).toEqual(['SIGINT', '']);
});

test('SIGINT while lock cannot connect ends it with that signal', async () => {
  const { proxies, endpoints } = await host.proxies();
  proxies[0].stall();
  const run = host.lock(['unconnected', '--wait=5m', 'true'], endpoints);
  await until(() => proxies[0].accepted > 0);
  run.child.kill('SIGINT');
  expect(await run.closed).toBe('SIGINT');
});

test('in a terminal, Ctrl-C also ends the loop of a script', async (ctx) => {
  const { type, shows } = terminal(ctx);
  type(`bash -c 'for i in 1 2; do leasectl lock loop -- sh -c "echo run$i; exec sleep 100"; done'`, 'Enter');
  await shows('run1');
  type('C-c');
  type('echo code=$?', 'Enter');
  await shows('code=130');
});

test("in a terminal, Ctrl-C lets the command's own handler finish", async (ctx) => {
  const { type, shows } = terminal(ctx);
  const script = 'trap "sleep 0.3 && exit 5" INT; echo ready$((1+1)); while sleep 0.1; do :; done';
  type(`leasectl lock --grace=1m handler -- sh -c '${script}'; echo code=$?`, 'Enter');
  await shows('ready2');
  type('C-c');
  await shows('code=5');
});

test('in a terminal, a job that stays suspended is stopped before its lease expires', async (ctx) => {
  const { type, shows } = terminal(ctx);
  type('leasectl lock --ttl=4 suspended -- sh worker suspended a 2>&1 | sed s/^/piped:/', 'Enter');
  await until(() => host.read('suspended'));
  type('C-z');
  await expectNoOverlap('suspended', async () => {
    type('fg', 'Enter');
    await shows('piped:Error: lock lost');
  });
});

test('closing the terminal stops the tree and releases the lock', async (ctx) => {
  const { type, close } = terminal(ctx);
  type('leasectl lock --ttl=600 --grace=500ms hangup -- nohup sh worker hangup a', 'Enter');
  await until(() => host.read('hangup'));
  close();
  await expectNoOverlap('hangup', pause);
});

describe('examples/cron-once.sh', () => {
  const script = fileURLToPath(new URL('../../../../examples/cron-once.sh', import.meta.url));
  const run = (PERIOD, ...args) => promisify(execFile)(script, args, { env: { ...env, PERIOD }, cwd: host.path('') });
  const fileOf = (name) => `${name.replace('/', '-')}.runs`;
  /** The job appends its period to the file `$0`, and then runs `more`. */
  const cron = (name, period, more = '') => run(period, name, 'sh', '-c', `echo $PERIOD >> $0; ${more}`, fileOf(name));
  const runsOf = (name) => host.read(fileOf(name));
  const silence = { stdout: '', stderr: '' };

  /** Starts a job, and returns a function that lets it finish. */
  async function start(name, period) {
    const running = cron(name, period, 'until [ -e $0.end ]; do sleep 0.05; done');
    const finish = () => {
      writeFileSync(host.path(`${fileOf(name)}.end`), '');
      return running;
    };
    onTestFinished(finish);
    await until(() => runsOf(name));
    return finish;
  }

  test('runs a job once per period, and again after a failure', async () => {
    await Promise.all([cron('report', 'monday'), cron('report', 'monday'), cron('report', 'monday')]);
    await cron('report', 'monday');
    await expect(run('tuesday', 'report', 'sh', '-c', 'exit 3')).rejects.toMatchObject({ code: 3 });
    await cron('report', 'tuesday');
    expect(runsOf('report')).toBe('monday\ntuesday\n');
  });

  test('needs a name and a command, and exports the UTC date as the default period', async () => {
    await expect(run('', 'dated')).rejects.toMatchObject({ code: 2, stderr: expect.stringMatching(/^usage: /) });
    const today = () => `${new Date().toISOString().slice(0, 10)}\n`;
    const before = today();
    await cron('dated', undefined);
    expect([before, today()]).toContain(runsOf('dated'));
  });

  test('a host that is one period behind repeats nothing', async () => {
    for (const period of ['monday', 'tuesday', 'monday', 'tuesday']) await cron('behind', period);
    expect(runsOf('behind')).toBe('monday\ntuesday\n');
  });

  test('a job that exits with 75 fails with 75', async () => {
    await expect(cron('tempfail', 'monday', 'exit 75')).rejects.toMatchObject({ code: 75 });
  });

  test('a job is not skipped while one with a nested name runs', async () => {
    const finish = await start('backup/db', 'monday');
    await cron('backup', 'monday');
    await finish();
    expect(runsOf('backup')).toBe('monday\n');
  });

  test('a host prints nothing and exits with 0 while another runs the job, and afterwards', async () => {
    const finish = await start('quiet', 'monday');
    expect(await cron('quiet', 'monday')).toEqual(silence);
    await finish();
    expect(await cron('quiet', 'monday')).toEqual(silence);
    expect(runsOf('quiet')).toBe('monday\n');
  });

  test('shares its runs with other callers of once that name the same occurrence', async () => {
    await host.client.once('shared', { occurrence: 'monday', retry: true }, async () => {
      expect(await cron('shared', 'monday')).toEqual(silence);
    });
    await cron('shared', 'monday');
    await cron('shared', 'tuesday');
    expect(runsOf('shared')).toBe('tuesday\n');
    expect(await host.client.once('shared', { occurrence: 'tuesday' }, () => {})).toMatchObject({ ran: false });
  });
});
