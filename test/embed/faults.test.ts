/**
 * The faults of `startCluster`, with real processes.
 * @module-tag slow
 * @module-tag linux
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/embed/embed.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { tempDir } from '../support/temp.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const log = () => {};
const childrenOf = (pid) => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean);
const timeout = '30s';

/** A process that has exited has no command line, even before it is reaped. */
function isAlive(pid) {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8') !== '';
  } catch {
    return false;
  }
}

function recordFailures(cluster) {
  const names = [];
  cluster.addEventListener('failed', ({ memberName }) => names.push(memberName));
  return names;
}

async function survivesFaults(cluster) {
  const through = (index) => cluster.client({ endpoints: [cluster.endpoints[index]], timeout });
  await cluster.client({ timeout }).put('k', 'first');
  const killed = await cluster.killLeader();
  await cluster.restart(killed);
  expect((await through(killed).get('k')).text).toBe('first');
  for (const [begin, end] of [
    ['pause', 'resume'],
    ['isolate', 'heal'],
  ]) {
    const old = await cluster.untilLeader();
    cluster[begin](old);
    await cluster.advance?.('10s');
    const next = await cluster.untilLeader();
    expect(next).not.toBe(old);
    await through(next).put('k', begin);
    await expect(through(old).get('k', { timeout: '1s' })).rejects.toThrow();
    cluster[end](old);
    expect((await through(old).get('k')).text).toBe(begin);
  }
}

test('one scenario runs on simulated and on real members', { timeout: 120_000 }, async () => {
  await using simulated = await TestCluster.start();
  await simulated.until(() => survivesFaults(simulated));
  await using real = await startCluster({ partitions: true, log });
  const failures = recordFailures(real);
  await survivesFaults(real);
  expect(failures).toEqual([]);
});

test('members restart one by one after all were killed, and the last of overlapping calls counts', async () => {
  await using cluster = await startCluster({ log });
  const failures = recordFailures(cluster);
  await cluster.client().put('k', 'v');
  for (const index of [0, 1, 2, 2]) await cluster.kill(index);
  await expect(cluster.untilLeader({ within: 100 })).rejects.toThrow('restart, resume or heal a majority');
  for (const index of [0, 1]) await cluster.restart(index);
  await Promise.all([cluster.restart(2), cluster.kill(2)]);
  expect(cluster.members.map(({ pid }) => isAlive(pid))).toEqual([true, true, false]);
  await Promise.all([cluster.restart(2), cluster.restart(2)]);
  expect((await cluster.members[2].client().get('k', { timeout })).text).toBe('v');
  expect(failures).toEqual([]);
});

test('a member that fails is reported each time, and a restart that fails rejects', async () => {
  await using cluster = await startCluster({ members: 1, log });
  const [member] = cluster.members;
  await member.client().put('k', 'v');
  for (let round = 0; round < 2; round++) {
    process.kill(member.pid, 'SIGKILL');
    await once(cluster, 'failed');
    await cluster.restart(0);
  }
  expect((await member.client().get('k', { timeout })).text).toBe('v');
  await cluster.kill(0);
  const other = createServer().listen(Number(new URL(member.endpoints[0]).port), '127.0.0.1');
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  await expect(cluster.restart(0)).rejects.toThrow(/the member n1 exited with code 1.*in use/);
});

test('wrong arguments name the remedy', async () => {
  await expect(startCluster({ partitions: 1 })).rejects.toThrow('true or false');
  await expect(startCluster({ partitions: true, flags: ['--peer-dial='] })).rejects.toThrow('remove it from flags');
  await using cluster = await startCluster({ members: 1, log });
  const refusal = (text) =>
    expect.objectContaining({ code: 'invalid_argument', message: expect.stringContaining(text) });
  for (const method of ['kill', 'restart', 'pause', 'resume', 'isolate']) {
    for (const index of [1, -1, 0.5, '0', 'length', undefined, cluster.members[0], Promise.resolve(0)]) {
      expect(() => cluster[method](index)).toThrow(refusal('give a number from 0 to 0'));
    }
  }
  expect(() => cluster.isolate(0)).toThrow(refusal('startCluster({ partitions: true })'));
  await expect(cluster.untilLeader('1s')).rejects.toEqual(refusal('Usage'));
  await cluster.close();
  expect(() => cluster.restart(0)).toThrow('use cluster.kill(index)');
  await expect(cluster.untilLeader()).rejects.toMatchObject({ code: 'closed' });
});

test('close leaves nothing of killed, paused, isolated and restarting members', async () => {
  const before = childrenOf(process.pid);
  await using cluster = await startCluster({ members: 4, partitions: true, log });
  await cluster.client().lock('job', { timeout });
  cluster.kill(0);
  cluster.pause(1);
  cluster.isolate(2);
  cluster.restart(3);
  await cluster.close();
  expect(childrenOf(process.pid)).toEqual(before);
  expect(cluster.members.filter(({ dataDir }) => existsSync(dataDir))).toEqual([]);
});

/** Runs an application that has started `cluster`, and resolves when `body` has printed a line. */
async function runApplication(options, body) {
  const TMPDIR = tempDir('leasehold-embed-');
  const code = `import { startCluster } from 'leasehold/server';
    const cluster = await startCluster(${options});
    const block = (line) => (fs.writeSync(1, line), Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
    ${body}`;
  const env = { ...process.env, TMPDIR };
  const child = spawn(process.execPath, ['--input-type=module', '-e', code], { cwd: root, env });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [line] = await once(child.stdout, 'data');
  return { child, line: String(line), TMPDIR };
}

test('the death of the application leaves nothing of killed, paused and isolated members', async () => {
  const body = "cluster.kill(0); cluster.pause(1); cluster.isolate(2); block('ready');";
  const { child, TMPDIR } = await runApplication('{ partitions: true }', body);
  const pids = childrenOf(child.pid);
  onTestFinished(() => {
    for (const pid of pids.filter(isAlive)) process.kill(Number(pid), 'SIGKILL');
  });
  child.kill('SIGKILL');
  await expect.poll(() => [pids.filter(isAlive), readdirSync(TMPDIR)]).toEqual([[], []]);
});

test('by default, a cluster commits while its application is blocked', async () => {
  const body = 'await cluster.restart(0); block(cluster.endpoints[0]);';
  const { line } = await runApplication('', body);
  const put = async () => (await fetch(`${line}/v3/kv/put`, { method: 'POST', body: '{"key":"aw=="}' })).status;
  await expect.poll(put).toBe(200);
});
