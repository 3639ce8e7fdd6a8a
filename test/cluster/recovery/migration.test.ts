/**
 * `leasehold restore --migrate` on the data of real etcd members, whose clients keep running.
 * @module-tag slow
 * @module-tag etcd
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { Cluster } from '../../../scripts/compat/cluster.ts';
import { postJson } from '../../../scripts/compat/gateway.ts';
import { Prng } from '../../../src/base/prng.ts';
import { etcdctl, RunningCommand } from '../../real-clients/run-etcdctl.ts';
import { referenceEtcd } from '../../support/etcd-programs.ts';
import { RestoredCluster, restore } from '../support/restored-cluster.ts';

const leasehold = { name: 'leasehold', command: [process.execPath, defaultProgram] };
const everything = { key: btoa('\0'), range_end: btoa('\0') };

async function startEtcd(program, members, skip) {
  if (program === undefined || spawnSync(program, ['--version']).error || spawnSync('etcdctl', ['version']).error) {
    skip('etcd or etcdctl is not installed');
  }
  const cluster = await Cluster.start({ name: 'etcd', command: [program] }, { members });
  onTestFinished(() => cluster.stop());
  return { cluster, post: (path, body) => postJson(cluster.endpoints, path, body) };
}

test('a holder, a waiter, a watcher and a writer continue through the migration of three members', {
  timeout: 180_000,
}, async ({ skip }) => {
  const { cluster, post } = await startEtcd(referenceEtcd, 3, skip);
  const run = (...args) => {
    const command = new RunningCommand(cluster.endpoints.join(), args, 170_000);
    onTestFinished(() => command.child.kill('SIGKILL'));
    return command;
  };
  const holder = run('lock', '--ttl=60', 'job');
  await holder.waitForOutput('job/');
  const [waiter, watcher] = [run('lock', '--ttl=60', 'job'), run('watch', '--rev=1', 'count')];
  await expect.poll(async () => (await post('kv/range', everything)).count).toBe('2');
  const headers = [];
  let isWriting = true;
  const write = async () => {
    const response = await post('kv/put', { key: btoa('count'), value: btoa(`<${headers.length}>`) }).catch(
      () => undefined,
    );
    if (response === undefined) await new Promise((resolve) => setTimeout(resolve, 100));
    else headers.push(response.header);
  };
  const writer = (async () => {
    while (isWriting) await write();
  })();
  await watcher.waitForOutput('<20>');
  // This watch requires a leader, so the last etcd member to stop may cancel it. No new member may.
  const etcdMember = cluster.member(0);
  let isCanceledByEtcd = false;
  void watcher.ended.then(() => (isCanceledByEtcd = cluster.member(0) === etcdMember));
  await cluster.migrateTo(leasehold).finally(() => (isWriting = false));
  await writer;
  await write();

  const valuesIn = (text) => [...new Set(text.match(/<\d+>/g))];
  const lastSeen = headers[valuesIn(watcher.out).length - 1];
  const resumed = isCanceledByEtcd ? run('watch', `--rev=${lastSeen.revision}`, 'count') : watcher;
  await resumed.waitForOutput(`<${headers.length - 1}>`, 40_000);
  expect(valuesIn(watcher.out + resumed.out)).toEqual(headers.map((_, i) => `<${i}>`));
  expect(new Set(headers.map(({ cluster_id }) => cluster_id)).size).toBe(1);
  expect(new Set(headers.map(({ revision }) => revision)).size).toBe(headers.length);
  expect(Number(headers.at(-1).raft_term)).toBeGreaterThan(Number(headers[0].raft_term));
  expect(waiter.out).toBe('');
  await holder.interrupt();
  await waiter.waitForOutput('job/', 40_000);
});

test('members that were migrated from different states serve nothing, although two of them agree', async ({ skip }) => {
  const { cluster, post } = await startEtcd(referenceEtcd, 3, skip);
  const [older, newer] = ['older.db', 'newer.db'].map((name) => join(cluster.folder, name));
  for (const file of [older, newer]) {
    await post('kv/put', { key: btoa('key'), value: btoa(file) });
    expect(spawnSync('etcdctl', [`--endpoints=${cluster.endpoints[0]}`, 'snapshot', 'save', file]).status).toBe(0);
  }
  const migrated = await RestoredCluster.create(3);
  onTestFinished(() => migrated.remove());
  for (const [i, layout] of migrated.layouts.entries()) {
    expect(migrated.restore(layout, i === 2 ? newer : older, '--migrate', '--cluster-id=1')).toMatchObject({ code: 0 });
  }
  const { members } = migrated.spawnMembers();
  const logs = () => members.map((member) => member.logTail(200)).join();
  await expect.poll(logs).toContain('come from different restores or conversions');
  await new Promise((resolve) => setTimeout(resolve, 5_000));
  expect(logs()).not.toContain('ready to serve');
});

test.for([
  ['3.7', referenceEtcd],
  ['on the PATH', 'etcd'],
])('every revision reads as on etcd %s, after a compaction at a deletion', async ([, program], { skip }) => {
  const { cluster, post } = await startEtcd(program, 1, skip);
  const prng = new Prng(7n);
  const key = () => btoa(`k${prng.below(8)}`);
  const writeSome = async () => {
    const { ID } = await post('lease/grant', { TTL: 600 });
    for (let i = 0; i < 30; i++) {
      const put = { request_put: { key: key(), value: btoa(`${i}`), lease: prng.pick(['0', ID]) } };
      const success = prng.pick([
        [put],
        [{ request_delete_range: { key: key() } }],
        [put, { request_put: { key: btoa('x'), lease: ID } }],
      ]);
      await post('kv/txn', { success });
    }
    return Number((await post('lease/revoke', { ID })).header.revision);
  };
  const compacted = await writeSome();
  const latest = await writeSome();
  await post('kv/compaction', { revision: compacted, physical: true });
  const readAll = () =>
    Promise.all(
      Array.from({ length: latest }, (_, i) =>
        post('kv/range', { ...everything, revision: i + 1 }).then(
          ({ kvs, header }) => [kvs, header.cluster_id],
          ({ message }) => /compacted/.exec(message)[0],
        ),
      ),
    );
  const expected = await readAll();
  await cluster.migrateTo(leasehold);
  expect(await readAll()).toEqual(expected);
  expect((await post('kv/put', { key: btoa('new') })).header.revision).toHaveLength(14);
  await post('kv/compaction', { revision: latest, physical: true });
  expect((await readAll())[latest - 1]).toEqual(expected[latest - 1]);
});

test('a dry run reports on a snapshot and keeps nothing, and a source that may not be final is refused', async ({
  skip,
}) => {
  const { cluster, post } = await startEtcd(referenceEtcd, 1, skip);
  const [snapshot, target] = ['etcd.db', 'new'].map((name) => join(cluster.folder, name));
  const migrate = (...args) => restore('--migrate', `--data-dir=${target}`, ...args);
  await post('kv/put', { key: btoa('k') });
  await post('lease/grant', { TTL: 600 });
  await etcdctl(cluster.endpoints[0], ['snapshot', 'save', snapshot]);
  expect(migrate(snapshot, '--dry-run', '--metrics=extensive').out).toMatch(
    /^1 key and 1 lease can be.*--metrics has no effect.*memory +about.*outage +about.*leases +0 with/s,
  );
  expect(existsSync(target)).toBe(false);
  expect(migrate(snapshot).err).toMatch(/restore this file without --migrate, which is safe with any snapshot$/m);
  expect(migrate(snapshot, '--bump-revision=5').err).toContain('omit --bump-revision');
  const { dataDir } = cluster.member(0);
  expect(migrate(dataDir).err).toContain('is in use');
  await cluster.killLeader();
  expect(migrate(dataDir).err).toContain('etcd was killed');
  expect(existsSync(join(target, 'MIGRATING'))).toBe(true);
  expect(migrate(snapshot, '--cluster-id=cdf818194e3a8c32').out).toMatch(
    /^(?=.*id cdf818194e3a8c32)(?=.*two holders with the same token)/s,
  );
  expect(migrate(snapshot, '--cluster-id=cdf818194e3a8c32').err).toContain('already holds a member');
  expect(readdirSync(target).sort()).toEqual(['LOCK', 'MIGRATING', 'member']);
});

test('a running etcd is refused from another PID namespace, even if its WAL is not visible', async ({ skip }) => {
  const namespace = ['--user', '--map-root-user', '--pid', '--fork', '--mount-proc'];
  if (spawnSync('unshare', [...namespace, 'flock', '--version']).status !== 0) skip('needs unshare and flock');
  const { cluster } = await startEtcd(referenceEtcd, 1, skip);
  const member = join(cluster.member(0).dataDir, 'member');
  const flags = ['--migrate', '--cluster-id=abc', '--skip-hash-check', `--data-dir=${join(cluster.folder, 'new')}`];
  renameSync(join(member, 'wal'), join(cluster.folder, 'wal'));
  for (const source of [member, join(member, 'snap', 'db')]) {
    const args = [...namespace, ...leasehold.command, 'restore', source, ...flags];
    expect(spawnSync('unshare', args, { encoding: 'utf8' }).stderr).toContain('is in use by a process in another');
  }
});

test.for(['SIGKILL', 'SIGTERM'] as const)('--wal-dir shows whether etcd ended by %s', async (signal, { skip }) => {
  const { cluster, post } = await startEtcd(referenceEtcd, 1, skip);
  const clusterId = BigInt((await post('kv/put', { key: btoa('k') })).header.cluster_id).toString(16);
  const { dataDir } = cluster.member(0);
  await cluster.member(0).stop(signal);
  const wal = join(cluster.folder, 'wal');
  renameSync(join(dataDir, 'member', 'wal'), wal);
  const migrate = (name, flag) => restore(dataDir, '--migrate', `--data-dir=${join(cluster.folder, name)}`, flag);
  const { out, err } = migrate('with', `--wal-dir=${wal}`);
  if (signal === 'SIGTERM') expect(out).toContain(`id ${clusterId}`);
  else expect(err).toMatch(/^(?!.*remove).*was killed or is still running/);
  expect(migrate('without', `--cluster-id=${clusterId}`).out).toContain('its clean shutdown was not verified');
});
