/**
 * Converts a cluster that was started with etcd's flags, as docs/operate/etcd-flags.md describes.
 * @module-tag slow
 */
import { expect, onTestFinished, test, vi } from 'vitest';
import { allCertificateFlags, ensureCertificates } from '../../../cluster/launcher/certificates.ts';
import { createMemberSpec } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { startLoad } from './file-cluster.ts';
import { createCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

const names = ['n1', 'n2', 'n3'];

async function startWithFlags(scheme: string) {
  const cluster = await createCluster(names, '--found-within=0');
  const port = (name: string) => Number(cluster.addresses[name].split(':')[1]);
  const url = (name: string, offset: number, as = scheme) => `${as}://127.0.0.1:${port(name) + offset}`;
  const { pem } = scheme === 'https' ? ensureCertificates(`${cluster.folder}/certs`, names) : {};
  for (const name of names) {
    const flags = [
      `--name=${name}`,
      `--data-dir=${cluster.dataDir(name)}`,
      `--listen-client-urls=${url(name, 0)}`,
      `--listen-peer-urls=${url(name, 1)}`,
      `--initial-cluster=${names.map((each) => `${each}=${url(each, 1)}`)}`,
      ...(pem === undefined ? [] : allCertificateFlags(`${cluster.folder}/certs`, name)),
    ];
    const member = new MemberProcess(createMemberSpec(name, port(name), port(name) + 1, cluster.dataDir(name)), flags);
    onTestFinished(() => member.stop('SIGKILL'));
    member.start();
    cluster.members.set(name, member);
  }
  const client = new Client({ endpoints: names.map((name) => url(name, 0)), timeout: '30s', ...(pem && { tls: pem }) });
  onTestFinished(() => client.close());
  const listed = await retry(async () => {
    const members = await client.members();
    expect(members.map(({ name }) => name).sort()).toEqual(names);
    return members;
  });
  return { cluster, client, url, ids: Object.fromEntries(listed.map(({ name, id }) => [name, id])) };
}

test('a cluster with certificates of its own is stopped, and started with the file', async () => {
  const { cluster, client, ids } = await startWithFlags('https');
  const lease = await client.grant('60s');
  const { revision } = await client.put('key', 'kept', { lease: lease.id });
  await Promise.all(names.map((name) => cluster.members.get(name).stop('SIGTERM')));
  expect(await cluster.start('n2', [], 'n3').exited).toBe('exit code 1');
  expect(cluster.log('n3')).toContain('has the data of member n3, and n2 is another member');
  await cluster.startAll();
  expect(await cluster.complete()).toEqual(ids);
  expect(await cluster.client().get('key')).toMatchObject({ text: 'kept', lease: lease.id, modRevision: revision });

  await cluster.wipe('n2');
  cluster.start('n2');
  expect((await cluster.complete()).n2).not.toBe(ids.n2);
});

test('a cluster without TLS is converted while it serves', async () => {
  const { cluster, client, url, ids } = await startWithFlags('http');
  const restart = async (name: string, flags: string[]) => {
    await cluster.members.get(name).stop('SIGTERM');
    const before = cluster.log(name).split('ready to serve').length;
    await cluster
      .start(name, flags)
      .until(() => cluster.log(name).split('ready to serve').length > before, 'readiness', 40_000);
  };
  const both = (name: string, offset: number) => `${url(name, offset)},${url(name, offset, 'https')}`;
  const listenFlags = (name: string) => [
    `--listen-client-urls=${both(name, 0)}`,
    `--listen-peer-urls=${both(name, 1)}`,
  ];

  const plainLoad = await startLoad(client);
  for (const name of names) {
    await restart(name, [...listenFlags(name), `--initial-advertise-peer-urls=${url(name, 1)}`]);
  }
  await plainLoad.finish();
  const load = await startLoad(cluster.client());
  for (const name of names) await restart(name, []);
  expect(await cluster.complete()).toEqual(ids);
  await load.finish();
});
