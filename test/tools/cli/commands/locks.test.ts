/**
 * `leasectl locks` and `leasectl why` show who holds a lock, with real members and stock clients.
 * @module-tag slow
 */
import { once } from 'node:events';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { Etcd3 } from 'etcd3';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../../cluster/launcher/cluster.ts';
import { Client } from '../../../../src/client/client.ts';
import { startMember } from '../../../../src/embed/embed.ts';
import { RunningCommand } from '../../../real-clients/run-etcdctl.ts';
import { startEtcd } from '../../../support/etcd-cluster.ts';
import { tempDir } from '../../../support/temp.ts';
import { useCluster } from '../lock/harness.ts';
import { runLeasectl } from '../run-leasectl.ts';

const host = useCluster();
const leasectl = (line, { endpoints } = host.cluster) => runLeasectl([...line.split(' '), `--endpoints=${endpoints}`]);
const cells = ({ out }) =>
  out
    .trim()
    .split('\n')
    .map((line) => line.split(/ {2,}/));
const self = `${hostname()} pid ${process.pid}`;
const log = () => {};

test.for(['leasehold', 'etcd'])(
  'lists the locks and elections of stock clients on %s',
  { tags: ['etcd'] },
  async (kind) => {
    const cluster = kind === 'etcd' ? await startEtcd([], 1) : host.cluster;
    if (kind === 'etcd') onTestFinished(() => cluster.stop());
    for (const args of [
      ['lock', 'stock/go'],
      ['elect', 'stock/leader', 'host-7'],
    ]) {
      const command = new RunningCommand(cluster.endpoints[0], args);
      onTestFinished(() => void command.child.kill('SIGKILL'));
      await command.waitForOutput(args[1]);
    }
    const etcd3 = new Etcd3({ hosts: cluster.endpoints });
    const campaign = etcd3.namespace('stock/').election('npm').campaign('host-8');
    onTestFinished(() => campaign.resign().then(() => etcd3.close()));
    await campaign.wait();
    const waiter = host.lock(['stock/go', '--label=backup'], cluster.endpoints);
    const [token, ttl] = [expect.stringMatching(/^\d+$/), expect.stringMatching(/^[1-9]\d* s$/)];
    const held = kind === 'etcd' ? '-' : expect.stringMatching(/^(>=)?[1-9]\d*s$/);
    const waiting = `${hostname()} pid ${waiter.child.pid} (backup)`;
    await expect
      .poll(async () => cells(await leasectl('locks stock/', cluster)), { timeout: 20_000 })
      .toEqual([
        ['NAME', 'KIND', 'TOKEN', 'HELD', 'EXPIRES', 'WAITERS', 'HOLDER', 'WAITING'],
        ['stock/election/npm', 'election', token, held, ttl, '0', 'host-8'],
        ['stock/go', 'lock', token, held, ttl, '1', expect.stringMatching(/^lease [0-9a-f]+$/), waiting],
        ['stock/leader', 'election', token, held, ttl, '0', 'host-7'],
      ]);
    expect((await leasectl('locks stock/ --held-over=1h', cluster)).code).toBe(kind === 'etcd' ? 1 : 0);
    expect(JSON.parse((await leasectl('locks stock/ --limit=2 -w json', cluster)).out)).toMatchObject({
      locks: [{}, { waiters: [{ host: hostname(), pid: waiter.child.pid, label: 'backup' }] }],
      more: true,
    });
  },
);

test('a wait that times out names the holder', async () => {
  await using held = await host.client.lock('busy', { label: 'import' });
  const run = host.lock(['busy', '--wait=500ms']);
  expect(await run.closed).toBe(75);
  expect(run.err).toContain(`s by ${self} (import) with the token ${held.token}.`);
});

test('hold times outlast a restart of each member, are listed without a quorum, and become lower bounds after a restart of all', {
  timeout: 180_000,
}, async () => {
  const cluster = await ProcessCluster.start({ members: 3 });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  await using client = new Client({ endpoints: cluster.endpoints });
  const list = async (flags = '', target = cluster) =>
    JSON.parse((await leasectl(`locks -w json${flags}`, target)).out);
  const polling = { timeout: 30_000 };
  await sleep(2_000);
  await client.lock('old', { ttl: '10m' });
  const grantedMs = performance.now();
  const expectExact = (target) =>
    expect
      .poll(async () => {
        const minMs = 0.98 * (performance.now() - grantedMs) - 3_000;
        const [{ heldMs, isHeldLowerBound }] = (await list('', target)).locks[0].holders;
        return [isHeldLowerBound, heldMs >= minMs, heldMs <= performance.now() - grantedMs + 500];
      }, polling)
      .toEqual([false, true, true]);
  await sleep(5_000);
  for (const member of cluster.members) {
    await member.stop('SIGKILL');
    await member.start();
    await cluster.ready(60_000);
    await expectExact({ endpoints: [member.endpoint] });
  }
  await client.once('report', { occurrence: 'first' }, () => {});
  await client.lock('young', { ttl: '10m' });
  expect(await list(' --held-over=4s')).toMatchObject({ locks: [{ name: 'old' }], isLocal: false });

  const [survivor, ...others] = cluster.members;
  await expect.poll(async () => (await list('', { endpoints: [survivor.endpoint] })).locks.length).toBe(2);
  for (const member of others) await member.stop('SIGKILL');
  await expectExact(cluster);
  expect(await list()).toMatchObject({ locks: [{ name: 'old' }, { name: 'young' }], isLocal: true });
  expect(await leasectl('locks', cluster)).toMatchObject({ code: 0, err: expect.stringContaining('local copy') });
  const jobs = await leasectl('jobs -w json', cluster);
  expect(jobs).toMatchObject({ code: 0, err: expect.stringContaining('local copy') });
  expect(JSON.parse(jobs.out)).toMatchObject({ jobs: [{ name: 'report', result: 'succeeded' }], isLocal: true });

  await survivor.stop('SIGKILL');
  for (const member of cluster.members) await member.start();
  await cluster.ready(60_000);
  expect(cells(await leasectl('locks old', cluster))[1][3]).toMatch(/^>=\d+s$/);
  expect(await list(' --held-over=1h')).toMatchObject({ locks: [], undecided: 2 });
});

test('a label cannot control the terminal in any format', async () => {
  await using held = await host.client.lock('text', { label: '\x1b[2J\nnext' });
  for (const line of ['locks text', 'locks text -w table', 'locks text -w fields', 'locks text -w json', 'why text']) {
    const { out } = await leasectl(line);
    expect([line, out.includes('[2J'), out.includes('\x1b'), out.includes('\nnext')]).toEqual([
      line,
      true,
      false,
      false,
    ]);
  }
  expect(cells(await leasectl('why text'))).toContainEqual(['', 'token', String(held.token)]);
});

test('a user sees only the locks that they may read', async () => {
  await using member = await startMember({ log });
  const session = await member.client().session({ ttl: '5m' });
  for (const name of ['app/job', 'secret']) await member.client().lock(name, { session });
  const setup = ['user add root:pw', 'user add ann:pw', 'role add app', 'role grant-permission app read app/ --prefix'];
  for (const line of [...setup, 'user grant-role ann app', 'auth enable']) {
    expect((await leasectl(line, member)).code).toBe(0);
  }
  expect(await leasectl('locks --user=ann:pw', member)).toMatchObject({
    code: 1,
    out: '',
    err: expect.stringContaining('give a prefix'),
  });
  expect(cells(await leasectl('locks app/ --user=ann:pw', member)).slice(1)).toEqual([
    ['app/job', 'lock', '2', expect.stringMatching(/\ds$/), expect.stringMatching(/^2\d\d s$/), '0', self],
  ]);
  expect((await leasectl('why app/job --user=ann:pw', member)).err).toMatch(/permission denied.*--user=ann locks/);
});

test('JSON has lease IDs that JavaScript reads exactly', async () => {
  await using session = await host.client.session({ id: 0x7fff_ffff_ffff_fff1n });
  await host.client.lock('exact', { session });
  for (const line of ['locks exact', 'why exact', 'unlock exact']) {
    expect((await leasectl(`${line} -w json`)).out, line).toContain('"7ffffffffffffff1"');
  }
});

test('why does not take the holders of longer names for holders or waiters', async () => {
  const shards = await Promise.all([0, 1, 2].map((shard) => host.client.lock(`shard/${shard}`)));
  const read = async (name) => JSON.parse((await leasectl(`why ${name} -w json`)).out);
  expect(await read('shard')).toEqual({ key: 'shard', holders: [], waiting: [], waiters: [] });
  expect((await leasectl('why shard/')).out).toContain(' locks shard/"');
  await using held = await host.client.lock('shard');
  expect(await read('shard')).toMatchObject({
    holders: [{ token: Number(held.token), pid: process.pid }],
    waiting: [],
  });
  for (const shard of shards) await shard.release();
});

/** The first command in double quotes, without `leasectl`. */
const suggestion = (text) => /"leasectl ([^"]+)"/.exec(text)?.[1];

test.for(['free', 'held'])(
  'unlock keeps refreshed data in the queue of a %s lock, unless given its token',
  async (name) => {
    await using shop = new Client({ endpoints: host.cluster.endpoints, namespace: 'shop/' });
    const key = `${name}/9f86d081884c7d65`;
    await shop.put(key, 'alice', { ttl: '5m' });
    const held = name === 'held' ? await shop.lock(name) : undefined;
    await shop.put(key, 'alice', { ttl: '5m' });
    const refused = await leasectl(`unlock ${name} --namespace=shop/`);
    expect(refused).toMatchObject({
      code: 1,
      out: '',
      err: expect.stringContaining('may be data or a resumed election'),
    });
    await expect(shop.unlock(name)).rejects.toThrow(key);
    expect((await shop.get(key)).text).toBe('alice');
    const { out } = await leasectl(`why ${name} --namespace=shop/`);
    expect(out).toMatch(new RegExp(`^${key} +holds it .*^${key} +blocks the lock, but may be data`, 'ms'));
    const deletion = suggestion(out.slice(out.indexOf('to delete it')));
    expect(deletion).toBe(suggestion(refused.err));
    expect((await leasectl(deletion)).code).toBe(0);
    expect(await shop.get(key)).toBeUndefined();
    await held?.release();
  },
);

test('why leaves data out of the queue once it has no lease', async () => {
  for (const options of [{ ttl: '5m' }, { ttl: '5m' }, {}]) {
    await host.client.put('cart/9f86d081884c7d65', 'x', options);
  }
  expect((await leasectl('why cart')).out).not.toMatch(/holds it|blocks/);
});

test('a suggested command acts in the same namespace', async () => {
  await using shop = new Client({ endpoints: host.cluster.endpoints, namespace: 'shop/' });
  await shop.lock('order/1');
  const follow = async (line, stream) => {
    const result = await leasectl(`${line} --namespace=shop/`);
    return (await leasectl(suggestion(result[stream]) ?? 'version')).out;
  };
  expect(await follow('why order', 'out')).toMatch(/^order\/1 /m);
  expect(await follow('unlock order', 'err')).toMatch(/^order\/1 /m);
  expect(await follow('locks shop/', 'err')).toMatch(/^order\/1 /m);
  expect(await follow('unlock shop/order/1', 'err')).toContain('released "order/1"');
});

test("why's advice reaches the same cluster, and ends only its holder, even if it is repeated", async () => {
  const permits = [];
  for (const label of ['a', 'b', 'c']) permits.push(await host.client.semaphore('pool', { limit: 3, label }));
  const waiter = host.client.semaphore('pool', { limit: 3 });
  const { out } = await leasectl('why pool');
  const advice = suggestion(out.slice(out.indexOf('(b)'))).split(' ');
  expect((await runLeasectl(advice)).out).toContain('(b)');
  permits.push(await waiter);
  expect((await runLeasectl(advice)).code).toBe(1);
  const [{ holders }] = await Array.fromAsync(host.client.scanLocks({ prefix: 'pool' }));
  expect(holders.map(({ token }) => token)).toEqual(permits.toSpliced(1, 1).map(({ token }) => token));
});

test.for(['why', 'unlock'])('%s gives the command that ends a hung run, although nobody waits', async (command) => {
  const started = Promise.withResolvers();
  const run = host.client.once(`sync/${command}`, { occurrence: 'first' }, ({ signal }) => {
    started.resolve();
    return once(signal, 'abort');
  });
  const hasFailed = expect(run).rejects.toThrow();
  await started.promise;
  const { out, err } = await leasectl(`${command} sync/${command}`);
  expect((await runLeasectl(suggestion(out + err).split(' '))).code).toBe(0);
  await hasFailed;
});

test('why tells a lock that was lost in an outage from a released one', async () => {
  const dataDir = tempDir('leasehold-why-');
  await using first = await startMember({ dataDir, log });
  await using client = new Client({ endpoints: first.endpoints });
  await client.lock('released', () => {});
  const held = await client.lock('interrupted', { ttl: '3s' });
  // The freeze keeps the lease from expiring before the client has reconnected.
  expect((await leasectl('lease freeze 5m', first)).code).toBe(0);
  await Promise.all([once(held.signal, 'abort'), first.close()]);
  await expect(held.release()).rejects.toMatchObject({ code: 'lease_lost' });
  await using second = await startMember({ dataDir, port: Number(new URL(first.endpoints[0]).port), log });
  await expect
    .poll(async () => (await leasectl('why interrupted', second)).out)
    .toContain('had lost it before: an outage');
  expect((await leasectl('why released', second)).out).toContain('as a release does');
  expect(await host.lock(['command', 'true']).closed).toBe(0);
  expect((await leasectl('why command')).out).toContain('its own client revoked its lease');
});

test('why shows that a suspended leasectl lost its lock, although its lease still existed', {
  tags: ['posix'],
}, async () => {
  const run = host.lock(['suspended', '--ttl=3']);
  await expect.poll(() => run.out).toContain('suspended/');
  expect((await leasectl('lease freeze 1m')).code).toBe(0);
  run.child.kill('SIGSTOP');
  await sleep(3_500);
  run.child.kill('SIGCONT');
  expect(await run.closed).toBe(1);
  expect((await leasectl('why suspended')).out).toContain('had lost it before');
});
