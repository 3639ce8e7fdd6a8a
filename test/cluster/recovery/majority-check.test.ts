/**
 * Which processes at the other members' addresses keep `--force-new-cluster` from taking effect.
 * @module-tag slow
 */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { expect, onTestFinished, test, vi } from 'vitest';
import { allCertificateFlags, ensureCertificates } from '../../../cluster/launcher/certificates.ts';
import { createMemberSpec } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { tempDir } from '../../support/temp.ts';
import { issue, loopback } from '../../transport/tls/pki.ts';
import { createCluster } from '../cluster-file/fixture.ts';

vi.setConfig({ testTimeout: 120_000 });

const names = ['n1', 'n2', 'n3'];
const force = '--force-new-cluster';

/** Three members with etcd's flags and TLS, which have served and are stopped. */
async function stoppedCluster() {
  const home = tempDir('leasehold-force-');
  const ports = await freePorts(6);
  const peerPort = (name: string): number => ports[3 + names.indexOf(name)];
  const start = (name: string, flags: readonly string[] = [], certificates = 'certs'): MemberProcess => {
    ensureCertificates(join(home, certificates), names);
    const spec = createMemberSpec(name, ports[names.indexOf(name)], peerPort(name), join(home, name));
    const member = new MemberProcess(spec, [
      `--name=${name}`,
      `--data-dir=${spec.dataDir}`,
      `--listen-client-urls=https://127.0.0.1:${spec.clientPort}`,
      `--listen-peer-urls=https://127.0.0.1:${spec.peerPort}`,
      `--initial-cluster=${names.map((each) => `${each}=https://127.0.0.1:${peerPort(each)}`)}`,
      ...allCertificateFlags(join(home, certificates), name),
      ...flags,
    ]);
    onTestFinished(async () => void (await member.stop('SIGKILL')));
    rmSync(`${spec.dataDir}.log`, { force: true });
    member.start();
    return member;
  };
  const members = names.map((name) => start(name));
  await Promise.all(members.map((member) => logs(member, 'ready to serve client requests')));
  await Promise.all(members.map((member) => member.stop('SIGKILL')));
  return { home, start, peerPort };
}

const logs = (member: MemberProcess, text: string): Promise<void> =>
  member.until(() => member.logTail(200).includes(text), text, 60_000);

async function expectRefusal(member: MemberProcess, text: string): Promise<void> {
  await until(() => !member.running || member.logTail(200).includes('created a new'), 'a decision', 60_000);
  expect(member.logTail(200)).toContain(text);
  expect(await member.exited).toBe('exit code 1');
}

test('empty members do not count', async () => {
  const { home, start } = await stoppedCluster();
  for (const name of ['n2', 'n3']) rmSync(join(home, name), { recursive: true });
  await Promise.all(['n2', 'n3'].map((name) => logs(start(name), 'waiting for a response')));
  await logs(start('n1', [force]), 'created a new one-member cluster');
});

test('a member with other certificates counts, and another TLS server does not', async () => {
  const { start, peerPort } = await stoppedCluster();
  const renewed = start('n2', [], 'new-certs');
  await logs(renewed, '"started"');
  await expectRefusal(start('n1', [force]), 'the cluster may have a majority, but the TLS handshake with leasehold at');
  await renewed.stop('SIGKILL');

  const server = createServer(issue('web', undefined, loopback), (socket) => socket.destroy());
  onTestFinished(() => void server.close());
  await once(server.listen(peerPort('n2'), '127.0.0.1'), 'listening');
  await logs(start('n1', [force]), 'created a new one-member cluster');
});

test('with a cluster file, members that have finished a rotation count, and a learner does not', async () => {
  const cluster = await createCluster();
  await cluster.startAll();
  await cluster.assign('d');
  const learnerUrl = `https://${cluster.addresses.d.replace(/\d+$/, (port) => `${Number(port) + 1}`)}`;
  await until(() => cluster.leasectl('member', 'add', 'd', '--learner', `--peer-urls=${learnerUrl}`).status === 0);
  await logs(cluster.start('d'), '"started"');
  await cluster.kill('a', 'b', 'c', 'd');

  const oldFile = cluster.copyFileTo('old');
  for (const step of ['--rotate', '--finish-rotation']) cluster.init(step);
  rmSync(`${cluster.dataDir('b')}.log`);
  await logs(cluster.start('b'), '"started"');
  await expectRefusal(
    cluster.start('a', [force, `--cluster-file=${oldFile}`]),
    'give all members the current cluster file',
  );
  await cluster.kill('b');

  rmSync(`${cluster.dataDir('d')}.log`);
  await logs(cluster.start('d'), '"started"');
  await logs(cluster.start('a', [force]), 'created a new one-member cluster');
});
