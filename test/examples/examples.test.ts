/**
 * Runs the examples as processes against a cluster.
 * @module-tag slow
 * @module-tag posix
 */
import { execFile, spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { Client } from '../../src/client/client.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { type ClientTarget, startTarget } from '../client/target.ts';
import { tempDir } from '../support/temp.ts';
import { Example } from './example.ts';

let target: ClientTarget;
let client: Client;
let endpoints: readonly string[];
const running: Example[] = [];

beforeAll(async () => {
  target = await startTarget();
  endpoints = ['--endpoints', target.endpoints.join(',')];
});
afterAll(() => target.stop());
beforeEach(() => {
  client = new Client({ endpoints: target.endpoints });
});
afterEach(async () => {
  await Promise.all(running.splice(0).map((example) => example.stop()));
  await client.delete({ all: true }, { withLocks: true });
  await client.close();
});

function run(name: string, args: readonly string[]): Example {
  const example = new Example(name, args);
  running.push(example);
  return example;
}

const names = readdirSync(fileURLToPath(new URL('../../examples', import.meta.url)))
  .filter((file) => file.endsWith('.ts'))
  .map((file) => file.slice(0, -3));

test('each example prints its usage', async () => {
  expect(names).toEqual([
    'cron-leader',
    'embedded-service',
    'fenced-lock',
    'graceful-shutdown',
    'service-discovery',
    'sharded-workers',
    'three-workers',
  ]);
  for (const name of names) {
    const example = run(name, ['--help']);
    expect(await example.waitForExit(), example.lines.join('\n')).toBe(0);
    expect(example.lines[0]).toMatch(`node examples/${name}.ts`);
  }
});

test('service-discovery: the client finds servers as they come, and loses them as they go or die', async () => {
  const ttl = ['--ttl', '2s'];
  const caller = run('service-discovery', ['call', '--every', '50', ...endpoints]);
  await caller.line(/^UNAVAILABLE: no instances of greeter/);
  const servers = [
    run('service-discovery', ['serve', ...ttl, ...endpoints]),
    run('service-discovery', ['serve', ...ttl, ...endpoints]),
  ];
  const addrs = await Promise.all(
    servers.map(async (server) => (await server.line(/^\S+ is registered$/)).split(' ')[0] as string),
  );
  for (const addr of addrs) await caller.line(new RegExp(`^hello you, this is ${addr}$`));
  servers[0]?.signal('SIGTERM');
  expect(await servers[0]?.waitForExit()).toBe(0);
  expect((await client.list({ prefix: 'greeter/' })).items.map(({ keyText }) => keyText)).toEqual([
    `greeter/${addrs[1]}`,
  ]);
  // No call failed while the first server shut down.
  const from = caller.lines.length;
  await caller.line(new RegExp(`${addrs[1]}$`), from + 3);
  expect(caller.lines.filter((line) => line.startsWith('UNAVAILABLE') && !line.includes('no instances'))).toEqual([]);
  expect(caller.lines.slice(from + 1).filter((line) => line.includes(addrs[0] as string))).toEqual([]);
  servers[1]?.signal('SIGKILL');
  await caller.line(/no instances/, caller.lines.length);
  caller.signal('SIGTERM');
  expect(await caller.waitForExit()).toBe(0);
});

test('cron-leader: another instance takes over when the leader is killed', async () => {
  const flags = ['--every', '100', '--ttl', '2s', ...endpoints];
  const first = run('cron-leader', ['--name', 'first', ...flags]);
  await first.line(/^first leads, term \d+$/);
  const second = run('cron-leader', ['--name', 'second', ...flags]);
  await second.line(/^second is a candidate$/);
  await first.line(/^first starts run 3$/);
  expect(second.lines).toEqual(['second is a candidate']);
  first.signal('SIGKILL');
  await first.waitForExit();
  await second.line(/^second starts run/);
  const runs = [...first.lines, ...second.lines].flatMap((line) => /run (\d+)$/.exec(line)?.[1] ?? []).map(Number);
  expect(new Set(runs).size).toBe(runs.length);
  // The killed leader may have recorded a run without printing it. That run is not repeated.
  expect((runs.at(-1) ?? 0) - runs.length).toBeLessThanOrEqual(1);
  second.signal('SIGTERM');
  expect(await second.waitForExit()).toBe(0);
  expect(second.lines.at(-1)).toBe('second is no longer the leader');
  expect(await client.leases()).toEqual([]);
});

test('fenced-lock: a paused holder detects the loss, or its token is rejected', async () => {
  const database = run('fenced-lock', ['database']);
  const url = (await database.line(/^the database is at/)).split(' ').at(-1) as string;
  const flags = ['--database', url, '--ttl', '2s', ...endpoints];
  for (const [careless, end] of [
    [['--careless'], /^paused is rejected: token \d+ is older than \d+$/],
    [[], /^paused has lost the lock, and writes nothing$/],
  ] as const) {
    const paused = run('fenced-lock', ['write', '--name', 'paused', '--pause', '6000', ...careless, ...flags]);
    await paused.line(/^paused holds the lock/);
    const next = run('fenced-lock', ['write', '--name', 'next', ...flags]);
    await next.line(/^next wrote$/);
    expect(paused.lines).toHaveLength(1);
    await paused.line(end);
    expect(await paused.waitForExit()).toBe(0);
    expect(await next.waitForExit()).toBe(0);
    expect(await (await fetch(url)).text()).toBe('next');
  }
  database.signal('SIGTERM');
  expect(await database.waitForExit()).toBe(0);
});

test('graceful-shutdown: finishes the job and cleans up long before the TTL', async () => {
  const flags = ['--job', '500', '--ttl', '60s', ...endpoints];
  const leaving = run('graceful-shutdown', ['--name', 'leaving', ...flags]);
  await leaving.line(/^leaving begins job/);
  const staying = run('graceful-shutdown', ['--name', 'staying', ...flags]);
  await staying.line(/^staying begins job/);
  // Stop the worker at the start of a job, while the other waits for the lock.
  const begun = await leaving.line(/^leaving begins job/, leaving.lines.length);
  leaving.signal('SIGTERM');
  expect(await leaving.waitForExit()).toBe(0);
  expect(leaving.lines.slice(-3)).toEqual([
    'leaving is shutting down',
    begun.replace('begins', 'finished'),
    'leaving leaves',
  ]);
  expect((await client.list({ prefix: 'workers/' })).items.map(({ keyText }) => keyText)).toEqual(['workers/staying']);
  // A worker that is only waiting exits immediately and leaves no keys.
  await staying.line(/^staying begins job/, staying.lines.length);
  const waiting = run('graceful-shutdown', ['--name', 'waiting', ...flags]);
  await waiting.line(/^waiting is ready$/);
  waiting.signal('SIGTERM');
  expect(await waiting.waitForExit()).toBe(0);
  staying.signal('SIGTERM');
  expect(await staying.waitForExit()).toBe(0);
  expect(await client.count({ all: true }, { withLocks: true })).toBe(0);
  expect(await client.leases()).toEqual([]);
});

test('three-workers: three workers run and the others wait', async () => {
  const example = run('three-workers', ['--workers', '5', '--work', '600000', ...endpoints]);
  await example.line(/started/, 2);
  await expect.poll(() => client.count({ prefix: 'encoders/' }, { withLocks: true }), { timeout: 30_000 }).toBe(5);
  expect(example.lines.filter((line) => /started/.test(line))).toHaveLength(3);
});

test('three-workers: permits held by another process count toward the limit', async () => {
  for (let i = 0; i < 2; i++) await client.semaphore('encoders', { limit: 3 });
  const example = run('three-workers', ['--workers', '3', '--work', '50', ...endpoints]);
  expect(await example.waitForExit()).toBe(0);
  expect(
    example.lines
      .join()
      .match(/started|finished/g)
      .join(' '),
  ).toBe('started finished started finished started finished');
});

test('embedded-service: another instance takes over from a killed one, which rejoins', {
  timeout: 180_000,
}, async () => {
  const [a, b, c] = await freePorts(3);
  const args = [
    `--peers=a=127.0.0.1:${a},b=localhost:${b},c=127.0.0.1:${c}`,
    `--data=${tempDir('leasehold-service-')}`,
  ];
  const start = (name) => Object.assign(run('embedded-service', [`--name=${name}`, ...args]), { name });
  const findWorker = (all) => Promise.any(all.map((each) => each.line(/^step /).then(() => each)));
  const instances = ['a', 'b', 'c'].map(start);
  await Promise.all(instances.map((each) => each.line(/has joined/)));
  const first = await findWorker(instances);
  await first.stop();
  const second = await findWorker(instances.filter((each) => each !== first));
  const restarted = start(first.name);
  await restarted.line(/has joined/);
  // From here on, the majority needs the member that rejoined.
  second.signal('SIGTERM');
  expect(await second.waitForExit()).toBe(0);
  const third = await findWorker([restarted, ...instances.filter((each) => each !== first && each !== second)]);
  const steps = [first, second, third].flatMap(({ lines }) =>
    lines.flatMap((line) => /^step (\d+)/.exec(line)?.[1] ?? []),
  );
  expect(steps).toEqual([...new Set(steps)].sort((x, y) => x - y));
});

test('sharded-workers: shards are rebalanced as workers join, leave and die, and never have two owners', async () => {
  const start = (name) => run('sharded-workers', [`--name=${name}`, '--ttl=4s', ...endpoints]);
  const expectShares = (expected) =>
    expect
      .poll(async () => {
        const shares = {};
        for await (const {
          holders: [{ label }],
        } of client.scanLocks({ prefix: 'partitions:shards/' })) {
          shares[label] = (shares[label] ?? 0) + 1;
        }
        return shares;
      })
      .toEqual(expected);
  const a = start('a');
  await expectShares({ a: 16 });
  const [b, c] = ['b', 'c'].map(start);
  await expectShares({ a: 6, b: 5, c: 5 });
  a.signal('SIGTERM');
  expect(await a.waitForExit()).toBe(0);
  await expectShares({ b: 8, c: 8 });
  // Within one millisecond, a stop sorts before a start.
  const lines = [a, b, c].flatMap((each) => each.lines.map((line) => line.replace('stops', 'ends').split(' '))).sort();
  for (let shard = 0; shard < 16; shard++) {
    const verbs = lines.filter((words) => words[3] === String(shard)).map(([, verb]) => `${verb} `);
    expect(verbs.join('')).toMatch(/^(starts ends )+(starts )?$/);
  }
  await b.stop();
  await expectShares({ c: 16 });
});

test.for([
  ['lock.py', 'python3', ['5']],
  ['curl-lock.sh', 'curl', ['sh', '-c', 'echo "locked with token $LEASEHOLD_LOCK_TOKEN"; sleep 5; echo done']],
])('%s waits for our lock, and then excludes it for longer than its TTL', async ([file, program, args], { skip }) => {
  if (spawnSync(program, ['--version']).error) skip(`${program} is not installed`);
  const name = 'ünï "code"';
  const ours = await client.lock(name);
  const env = { ...process.env, ENDPOINT: `http://${target.endpoints[0]}`, TTL: '3', no_proxy: '*' };
  const exited = promisify(execFile)(
    fileURLToPath(new URL(`../../examples/${file}`, import.meta.url)),
    [name, ...args],
    { env },
  );
  let output = '';
  exited.child.stdout.on('data', (text) => (output += text));
  await expect.poll(() => client.count({ prefix: name }, { withLocks: true })).toBe(2);
  await sleep(500);
  expect(output).toBe('');
  await ours.release();
  expect(await client.lock(name, () => output)).toBe(`locked with token ${ours.token + 1n}\ndone\n`);
  await exited;
});
