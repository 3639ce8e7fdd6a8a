/**
 * The certificates of members with a cluster file: who is admitted, validity, rotation, users and exported files.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import { expect, test, vi } from 'vitest';
import { until } from '../../../cluster/launcher/poll.ts';
import { builtEtcdPath, cacheDir } from '../../../scripts/etcd/program.ts';
import { tempDir } from '../../support/temp.ts';
import { FileCluster, startLoad } from './file-cluster.ts';
import { createCluster, startCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

const readJson = (path: string) => JSON.parse(readFileSync(path, 'utf8'));

/** Returns the member's certificate, and whether the member closes the connection within a second. */
async function handshake(port: number, credentials = {}) {
  const socket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false, ...credentials }).on('error', () => {});
  await once(socket, 'secureConnect');
  const { valid_from: validFrom, valid_to: validTo } = socket.getPeerCertificate();
  const closed = new Promise((resolve) => socket.resume().on('close', () => resolve(true)));
  const isRefused = await Promise.race([closed, sleep(1_000, false)]);
  socket.destroy();
  return { validFromMs: Date.parse(validFrom), expiresMs: Date.parse(validTo), isRefused };
}

test("both ports require a certificate, and neither a client's nor another file's makes a member", async () => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  const { clientPort, peerPort } = cluster.members.get('a');
  const { cert, key } = readJson(cluster.clientFile).client;
  const attempts = [
    handshake(clientPort, { cert, key }),
    handshake(clientPort),
    handshake(peerPort),
    handshake(peerPort, { cert, key }),
  ];
  expect((await Promise.all(attempts)).map(({ isRefused }) => isRefused)).toEqual([false, true, true, true]);
  expect(
    await fetch(`http://127.0.0.1:${clientPort}/version`).then(
      ({ ok }) => ok,
      () => false,
    ),
  ).toBe(false);
  expect(cluster.leasectl('cert', '--client=root').stderr).toContain("is a client's file");

  const other = new FileCluster(tempDir(), cluster.addresses);
  try {
    await cluster.kill('c');
    other.start('c');
    await other.logs('c', 'a does not respond: it has another cluster file');
    await expect(other.client({ timeout: '2s' }).get('key')).rejects.toThrow(/cluster file/);
    await sleep(4_000);
  } finally {
    await other.stop();
  }
  cluster.start('c');
  expect(await cluster.complete()).toEqual(ids);
});

test('certificates are valid whatever a clock says', async () => {
  const cluster = await startCluster();
  const { clientPort, peerPort } = cluster.members.get('a');
  for (const { validFromMs, expiresMs } of await Promise.all([clientPort, peerPort].map((port) => handshake(port)))) {
    expect([validFromMs, expiresMs > Date.UTC(2120, 0)]).toEqual([0, true]);
  }
});

test('both files are rotated under load, one member at a time, and the old ones stop working', async () => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  const oldFile = join(cluster.folder, 'old.json');
  copyFileSync(cluster.clientFile, oldFile);
  const oldMemberFile = readFileSync(cluster.memberFile);
  const oldClient = cluster.client({ clusterFile: oldFile, timeout: '2s' });
  const load = await startLoad(cluster.client());

  for (const [flag, text] of [
    ['--rotate', 'accepts the old and the new secret'],
    ['--finish-rotation', 'accepts only the new secret'],
  ]) {
    await cluster.client({ clusterFile: oldFile }).get('key');
    await oldClient.get('key');
    cluster.init(flag);
    for (const name of ['a', 'b', 'c']) {
      cluster.copyFileTo(name);
      await cluster.logs(name, text);
      // New connections of a client with the newer file, and between members with different files.
      await cluster.complete();
    }
  }
  await until(
    () =>
      oldClient.get('key').then(
        () => false,
        () => true,
      ),
    'the old connection is closed',
  );
  writeFileSync(`${cluster.dataDir('c')}.json`, oldMemberFile);
  await cluster.logs('c', 'predates a rotation');
  await sleep(7_000);
  await expect(oldClient.get('key', { serializable: true })).rejects.toThrow('from before a rotation');
  expect((await load.finish()).failures).toEqual([]);
  expect(await cluster.complete()).toEqual(ids);
  const { member, client } = readJson(cluster.memberFile);
  for (const name of ['a', 'b', 'c']) {
    for (const secret of [...member.secrets, client.key.split('\n')[1]]) {
      expect(cluster.log(name)).not.toContain(secret);
    }
  }
});

test('members with the files from before and after the first step of a rotation found one cluster', async () => {
  const cluster = await createCluster();
  for (const name of ['a', 'b']) cluster.start(name);
  await cluster.logs('a', 'waiting for all members');
  await cluster.logs('b', 'waiting for all members');
  cluster.init('--rotate');
  cluster.start('c');
  expect(Object.keys(await cluster.complete())).toHaveLength(3);
});

test('users are named by a password or by their own file, and etcdctl uses the exported files', {
  tags: ['etcd'],
}, async () => {
  const cluster = await startCluster();
  const run = (line: string) => {
    const { status, stderr } = cluster.leasectl(...line.split(' '));
    return status === 0 ? 'ok' : stderr;
  };
  const setUp = [
    'cert',
    `cert --cluster-file=${cluster.memberFile} --client=alice`,
    'user add root:secret',
    'user grant-role root root',
    'user add alice --no-password',
    'role add app',
    'role grant-permission app readwrite app/ --prefix',
    'user grant-role alice app',
    'auth enable',
  ];
  expect(setUp.map(run)).toEqual(setUp.map(() => 'ok'));
  expect(run('put app/a 1')).not.toBe('ok');
  expect(cluster.leasectl('doctor').stdout).toContain('fix: authenticate with --user');
  expect(run('put other 1 --user=root:secret')).toBe('ok');
  const alice = cluster.client({ clusterFile: join(cluster.folder, 'certs/alice/client.json') });
  await alice.put('app/a', 'hers');
  await expect(alice.get('other')).rejects.toMatchObject({ code: 'permission_denied' });

  // During a rotation, Go must accept the new CA through the old one.
  cluster.init('--rotate');
  cluster.copyFileTo('a');
  await cluster.logs('a', 'the cluster file was rotated');
  await sleep(1_000);
  const files = ['--cacert=ca.crt', '--cert=client.crt', '--key=client.key'];
  const etcdctl = join(builtEtcdPath(cacheDir), '../etcdctl');
  for (const name of ['a', 'b']) {
    const args = [`--endpoints=https://${cluster.addresses[name]}`, ...files, 'get', 'app/a'];
    expect(spawnSync(etcdctl, args, { cwd: join(cluster.folder, 'certs/alice'), encoding: 'utf8' }).stdout).toBe(
      'app/a\nhers\n',
    );
  }
  // Members with authentication still replace themselves.
  await cluster.wipe('c');
  cluster.start('c');
  await cluster.logs('c', 'joining the cluster');
  await until(() => /false\n.*false\n.*false\n/.test(cluster.leasectl('member', 'list', '--user=root:secret').stdout));
});
