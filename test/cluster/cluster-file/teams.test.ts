/**
 * `leasectl team` and the audit log, on real members with running clients (A3).
 * @module-tag slow
 */
import { once } from 'node:events';
import { existsSync, readFileSync, renameSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { probeOnce } from '../../support/rpc-probe.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { startLoad } from './file-cluster.ts';
import { createCluster, startCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

function tools(cluster) {
  const path = (folder) => join(cluster.folder, folder, 'client.json');
  const run = (file, ...args) => runLeasectl([`--cluster-file=${file}`, ...args]);
  const succeed = async (...args) => {
    const result = await run(...args);
    expect(result, args.join(' ')).toMatchObject({ code: 0 });
    return result.out;
  };
  const admin = (...args) => succeed(cluster.memberFile, ...args);
  const issue = (verb, team, folder, ...flags) =>
    admin('team', verb, team, `--out=${join(cluster.folder, folder)}`, ...flags);
  const auditLines = () =>
    Object.keys(cluster.addresses)
      .flatMap((name) => cluster.log(name).split('\n'))
      .filter((line) => line.includes('"caller":"audit"'))
      .map((line) => JSON.parse(line))
      .sort((a, b) => Date.parse(a.ts) - Date.parse(b.ts));
  return { path, run, succeed, admin, issue, auditLines };
}

async function startSingle() {
  const cluster = await createCluster(['a']);
  await cluster.startAll();
  return cluster;
}

test('the first team locks out no running client, and its file keeps every tool in its namespace', async () => {
  const cluster = await startCluster();
  const { path, run, succeed, admin, issue } = tools(cluster);
  await admin('cert', '--client=reports', `--out=${cluster.folder}`);
  const [shared, reports] = [cluster.client(), cluster.client({ clusterFile: path('reports') })];
  const load = await startLoad(shared);
  const exported = await reports.lock('exported', { ttl: '2s' });
  const waiting = shared.lock('exported');
  const output = await issue('add', 'billing', 'billing');
  expect(output).toMatch(/Enabled authentication.*still reaches everything.*user delete client.*: reports\./s);
  await sleep(3_000);
  expect((await load.finish()).failures).toEqual([]);
  await exported.release();
  await (await waiting).release();
  await succeed(cluster.clientFile, 'snapshot', 'save', join(cluster.folder, 'shared.db'));

  const billing = cluster.client({ clusterFile: path('billing'), maxBlocked: '5s' });
  const held = await billing.lock('invoice/42');
  await billing.put('cache', 'x', { ttl: '1m' });
  await billing.once('report', { occurrence: 'first' }, () => {});
  expect((await shared.get('billing/cache')).text).toBe('x');
  const team = (...args) => succeed(path('billing'), ...args);
  await team('put', 'config', 'y');
  expect(await team('get', 'c', '--prefix')).toBe('cache\nx\nconfig\ny\n');
  expect(await team('locks')).toMatch(/^invoice\/42 /m);
  await cluster
    .client({ clusterFile: path('billing'), namespace: 'billing/eu/' })
    .once('tax', { occurrence: 'a' }, () => {});
  expect(await team('jobs')).toMatch(/^eu\/tax .*\nreport /m);
  const work = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve));
  {
    await using _own = await cluster.client({ clusterFile: path('billing') }).partitions('mail', { count: 1 }, work);
    await using _other = await cluster.client().partitions('carts', { count: 1 }, work);
    await expect.poll(() => team('partitions'), { timeout: 20_000 }).toMatch(/^GROUP .*\nmail .* 1\/1 +0\n$/);
    expect(await admin('partitions')).toMatch(/^billing\/mail .*\ncarts /m);
  }
  expect(await team('why', 'invoice/42')).toContain(`pid ${process.pid}`);
  expect(await admin('why', 'invoice/42', '--namespace=billing/')).toContain(`pid ${process.pid}`);
  expect(await team('lock', 'cron', '--', 'true')).toBe('');
  const stop = new AbortController();
  const watched = runLeasectl(
    [`--cluster-file=${path('billing')}`, 'watch', 'config', `--rev=${held.token}`],
    {},
    '',
    stop.signal,
  );
  await sleep(2_000);
  stop.abort();
  expect((await watched).out).toBe('PUT\nconfig\ny\n');
  await team('unlock', 'invoice/42');
  await expect.poll(() => held.signal.aborted).toBe(true);
  expect(() => cluster.client({ clusterFile: path('billing'), namespace: 'shop/' })).toThrow(
    'only keys under billing/',
  );

  const { ca, cert, key } = JSON.parse(readFileSync(path('billing'), 'utf8')).client;
  const tls = { ca, cert, key, servername: 'member.leasehold.internal' };
  const look = await probeOnce(
    '/leasehold.v1.Cluster/Look',
    {},
    { transport: 'JSON', endpoint: cluster.addresses.a, tls },
  );
  expect(look.message).toMatchObject({ readable: [{ key: btoa('billing/'), range_end: btoa('billing0') }] });
  const headers = { origin: 'https://app.example' };
  const foreign = await new Promise((resolve) =>
    request(`https://${cluster.addresses.a}/v1/cluster/look`, { method: 'POST', headers, ...tls }, resolve).end('{}'),
  );
  expect(foreign.resume().statusCode).toBe(403);

  await admin('user', 'delete', 'client');
  await issue('add', 'shop', 'shop');
  expect((await run(cluster.clientFile, 'get', 'billing/cache')).err).toContain('permission denied');
  await admin('snapshot', 'backup', join(cluster.folder, 'backups'));
  expect(await admin('team', 'list')).toMatch(/^billing +billing\/ .*\nshop +shop\/ /m);
  await cluster.kill('c');
  await expect.poll(() => admin('team', 'list'), { timeout: 20_000 }).toMatch(/^billing .*no response from c$/m);
});

test('a withdrawn file stays withdrawn, and an overlap keeps both files working until it is finished', async () => {
  const cluster = await startSingle();
  const { path, run, admin, issue } = tools(cluster);
  const works = async (...folders) =>
    (await Promise.all(folders.map((folder) => run(path(folder), 'get', 'a')))).map(({ code }) => code === 0);
  await issue('add', 'billing', 'unused');
  expect(await issue('rekey', 'billing', 'v1')).not.toContain('last used');
  const [old, lostSoon] = [cluster.client({ clusterFile: path('v1') }), { ttl: '2s' }];
  const held = await old.lock('a', lostSoon);
  await issue('rekey', 'billing', 'v2', '--overlap');
  expect(await works('v1', 'v2')).toEqual([true, true]);
  const next = cluster.client({ clusterFile: path('v2') });
  expect(await next.tryLock('a')).toBeUndefined();
  expect(await admin('team', 'rekey', 'billing', '--finish')).toMatch(/last used .* ago, from 127\./);
  expect(await works('v1', 'v2')).toEqual([false, true]);
  await next.lock('a', () => expect(held.signal.aborted).toBe(true));
  expect((await run(path('v2'), 'why', 'a')).out).toContain('had lost its access');
  expect((await run(path('v1'), 'endpoint', 'health')).err).toContain("this team's file is no longer valid");
  await issue('rekey', 'billing', 'v3');
  expect(await works('v2', 'v3')).toEqual([false, true]);
  await admin('team', 'remove', 'billing');
  await issue('add', 'billing', 'v4');
  expect(await works('v1', 'v2', 'v3', 'v4')).toEqual([false, false, false, true]);
  expect((await run(path('v3'), 'get', 'a')).err).toContain("this team's file is no longer valid");
  await admin('auth', 'disable');
  expect(await works('v3', 'v4')).toEqual([false, false]);
});

test('clients that are idle when their file is withdrawn are listed before, and explained and told after', async () => {
  const cluster = await startCluster();
  const { path, succeed, admin, issue } = tools(cluster);
  await issue('add', 'billing', 'v1');
  await succeed(path('v1'), 'get', 'a');
  await issue('rekey', 'billing', 'v2', '--overlap');
  await sleep(11_000);
  const [used, unused] = JSON.parse(await admin('team', 'list', '-w', 'json')).teams;
  expect(used).toMatchObject({ usedFrom: expect.stringMatching(/^127\./) });
  expect(used.usedAgoMs).toBeGreaterThan(4_000);
  expect(unused.usedFrom).toBeUndefined();
  expect(await admin('team', 'list')).toMatch(/ not in the last [\d.]+ s\n$/);

  const client = cluster.client({ clusterFile: path('v1') });
  const errors = [];
  await client.schedule('yearly', { cron: '@yearly', onError: (_, { kind }) => errors.push(kind) }, () => {});
  await client.partitions('a', { count: 1, onError() {} }, ({ signal }) => once(signal, 'abort'));
  await sleep(7_000);
  // No renewal of this one is refused.
  const unrenewed = await client.grant('10s');
  await admin('team', 'rekey', 'billing', '--finish');
  await expect.poll(() => errors, { timeout: 20_000 }).toEqual(['stuck']);
  const why = () => succeed(path('v2'), 'why', 'partitions:a/1/0');
  await expect.poll(why, { timeout: 30_000, interval: 2_000 }).toContain('cause');
  expect(await why()).toContain('had lost its access');
  expect(await admin('why', unrenewed.id.toString(16))).toContain('had lost its access');
});

test('an idle schedule that has regained its access reports the next loss too', { timeout: 150_000 }, async () => {
  const cluster = await startSingle();
  const { path, issue } = tools(cluster);
  await issue('add', 'billing', 'mounted');
  const errors = [];
  const options = { cron: '@yearly', onError: (_, { kind }) => errors.push(kind) };
  await cluster.client({ clusterFile: path('mounted') }).schedule('yearly', options, () => {});
  await issue('rekey', 'billing', 'v2');
  await expect.poll(() => errors, { timeout: 20_000 }).toEqual(['stuck']);
  renameSync(path('v2'), path('mounted'));
  // It tries again after a minute.
  await sleep(65_000);
  await issue('rekey', 'billing', 'v3');
  await expect.poll(() => errors, { timeout: 20_000 }).toEqual(['stuck', 'stuck']);
});

test('a client whose file is replaced during an overlap keeps its locks and watches', async () => {
  const cluster = await startSingle();
  const { path, admin, issue } = tools(cluster);
  await issue('add', 'billing', 'mounted');
  const client = cluster.client({ clusterFile: path('mounted') });
  const load = await startLoad(client);
  const idle = cluster.client({ clusterFile: path('mounted') });
  const events = [client, idle].map((each) => each.watch('signal')[Symbol.asyncIterator]().next());
  await issue('rekey', 'billing', 'v2', '--overlap');
  renameSync(path('v2'), path('mounted'));
  // Neither its open streams nor those of an idle client keep the old file in use.
  const unusedMs = async () => JSON.parse(await admin('team', 'list', '-w', 'json')).teams[0].usedAgoMs;
  await expect.poll(unusedMs, { timeout: 40_000, interval: 1_000 }).toBeGreaterThan(11_000);
  await admin('team', 'rekey', 'billing', '--finish');
  await sleep(11_000);
  await client.put('signal', 'x');
  for (const event of events) expect((await event).value.kv.text).toBe('x');
  expect((await load.finish()).failures).toEqual([]);
});

test('a mistake in a team command names its remedy, and changes nothing', async () => {
  const cluster = await startSingle();
  const { path, run, admin, issue } = tools(cluster);
  const failure = async (file, ...args) => (await run(file, 'team', ...args)).err;
  const out = `--out=${join(cluster.folder, 'x')}`;
  expect(await failure(cluster.clientFile, 'add', 'billing', out)).toContain('give --cluster-file=member.json');
  expect(await failure(cluster.memberFile, 'add', 'billing/eu', out)).toContain('cannot name a team');
  expect(await failure(cluster.memberFile, 'add', 'billing', `--out=${cluster.folder}/keys`)).toContain(
    'already exists',
  );
  expect(await failure(cluster.memberFile, 'rekey', 'billing', out)).toContain('there is no team billing');
  expect(await admin('auth', 'status')).toContain('false');
  await issue('add', 'billing', 'v1');
  expect(await failure(cluster.memberFile, 'add', 'billing', out)).toContain('team rekey billing');
  expect(await failure(cluster.memberFile, 'rekey', 'billing', `--out=${path('v1')}/x`)).toContain('cannot write');
  expect([existsSync(path('x')), (await run(path('v1'), 'get', 'a')).code]).toEqual([false, 0]);
  await admin('cert', out);
  expect((await run(path('v1'), 'cert', out)).err).toContain('has the certificate of another team');
  expect(JSON.parse(await admin('team', 'list', '-w', 'json')).teams).toHaveLength(1);
});

test('administrative acts leave one audit line each, ordinary locks none, and a new member repeats none', async () => {
  const cluster = await startCluster();
  const { path, run, succeed, admin, issue, auditLines } = tools(cluster);
  await issue('add', 'billing', 'billing');
  const billing = cluster.client({ clusterFile: path('billing') });
  await expect.poll(() => auditLines().at(-1)).toMatchObject({ msg: 'user grant-role', role: 'team-billing' });
  const skipped = auditLines().length;
  await billing.lock('a', () => {});
  await (await billing.lease({ ttl: '5s' })).revoke();
  await succeed(path('billing'), 'lock', 'b', '--', 'true');
  for (const args of [['jobs'], ['partitions'], ['locks'], ['why', 'b'], ['endpoint', 'health']]) {
    await succeed(path('billing'), ...args);
  }

  await billing.lock('stuck');
  const idle = await billing.lease({ ttl: '1m' });
  await admin('unlock', 'billing/stuck');
  await admin('lease', 'revoke', idle.id.toString(16));
  await admin('lease', 'freeze', '1m', '--why=line\nbreak');
  await admin('lease', 'thaw');
  await admin('user', 'add', 'anna:secret-word');
  await admin('snapshot', 'save', join(cluster.folder, 'audit.db'));
  await expect
    .poll(() => auditLines().slice(skipped))
    .toMatchObject([
      { msg: 'unlock', lock: 'billing/stuck', user: 'root', address: expect.stringMatching(/^127\.0\.0\.1:\d+$/) },
      { msg: 'lease revoke', lease: idle.id.toString(16), user: 'root' },
      { msg: 'lease freeze', seconds: 60, why: 'line\nbreak' },
      { msg: 'lease freeze', seconds: 0 },
      { msg: 'user add', account: 'anna' },
      { msg: 'snapshot save' },
    ]);
  expect(JSON.stringify(auditLines())).not.toContain('secret-word');

  for (let round = 0; round < 10; round++) {
    await run(path('billing'), `--endpoints=${cluster.addresses.a}`, 'user', 'list');
  }
  await expect
    .poll(() => auditLines().slice(skipped + 6))
    .toMatchObject([
      { msg: 'refused a request', method: '/etcdserverpb.Auth/UserList', user: expect.stringMatching(/^billing@/) },
    ]);

  await cluster.wipe('c');
  const logged = cluster.log('c').length;
  cluster.start('c');
  await cluster.complete();
  expect(cluster.log('c').slice(logged)).not.toMatch(/"audit"|frozen/);
});

test('a team that fills the quota is refused and named, while locks and jobs of all teams continue (A4)', async () => {
  const cluster = await createCluster(['a']);
  await cluster.startAll(['--quota-backend-bytes=5000000']);
  const { path, run, admin, issue } = tools(cluster);
  for (const team of ['billing', 'search']) await issue('add', team, team);
  const [billing, search] = ['billing', 'search'].map((team) => cluster.client({ clusterFile: path(team) }));
  const fill = async () => {
    for (let serial = 0; serial < 100; serial++) await search.put(`cache/${serial}`, Buffer.alloc(100_000));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'no_space' });
  for (const client of [billing, search]) {
    await client.lock('invoice/42', () => {});
    await client.once('report', { occurrence: 'first' }, () => {});
  }
  await billing.put('invoice/42/total', Buffer.alloc(100_000));
  expect(await admin('team', 'list')).toMatch(/^billing +billing\/ +10\d kB .*\nsearch +search\/ +4\.4 MB /m);
  expect((await run(cluster.memberFile, 'doctor')).out).toMatch(/^FAIL +teams +search takes 4\.4 MB, and may add/m);
  expect((await run(path('billing'), 'doctor')).out).not.toContain('search takes');
});

test('deletions are logged if leasectl makes them, or if they end the lock of another user', async () => {
  const cluster = await startSingle();
  const { path, admin, issue, auditLines } = tools(cluster);
  await admin('cert', '--client=reports', `--out=${cluster.folder}`);
  const [shared, reports] = [cluster.client(), cluster.client({ clusterFile: path('reports') })];
  await reports.get('a');
  await issue('add', 'billing', 'billing');
  const skipped = auditLines().length;
  await shared.delete((await shared.lock('a/own')).key);
  const { key } = await shared.lock('a/1');
  await shared.put('a/1/total', '');
  await admin('del', 'a/', '--prefix');
  await reports.delete(key);
  await expect
    .poll(() => auditLines().filter(({ msg }, index) => index >= skipped && ['del', 'unlock'].includes(msg)))
    .toMatchObject([
      { msg: 'del', key: 'a/', rangeEnd: 'a0' },
      { msg: 'unlock', lock: 'a/1' },
    ]);
});
