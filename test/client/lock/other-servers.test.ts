/**
 * Tests that concurrent locks of the library exclude Go's mutex and the Lock RPC, also on etcd, which has no batches.
 * @module-tag slow
 * @module-tag etcd
 */
import { expect, onTestFinished, test } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { Cluster } from '../../../scripts/compat/cluster.ts';
import { postJson } from '../../../scripts/compat/gateway.ts';
import { Client } from '../../../src/client/client.ts';
import { RunningCommand } from '../../real-clients/run-etcdctl.ts';
import { checkPackages, debian } from '../../real-clients/targets.ts';
import { referenceEtcd } from '../../support/etcd-programs.ts';

test.for(['leasehold', 'etcd'])('on %s, the lock has one holder at a time', async (name, { skip }) => {
  if (name === 'etcd' && referenceEtcd === undefined) skip('etcd is not installed');
  const missing = checkPackages({ 'etcd-client': debian['etcd-client'] });
  if (missing !== undefined) skip(missing);
  const command = name === 'etcd' ? [referenceEtcd] : [process.execPath, defaultProgram];
  const cluster = await Cluster.start({ name, command }, { members: 1 });
  onTestFinished(() => cluster.stop());
  const { endpoints } = cluster;
  await using client = new Client({ endpoints });
  const post = (path, body) => postJson(endpoints, path, body);
  const tokens: bigint[] = [];
  let holders = 0;
  const hold = async (key: Uint8Array | string) => {
    expect(++holders).toBe(1);
    tokens.push((await client.get(key)).createRevision);
    holders--;
  };
  let isDone = false;
  const ours = Array.from({ length: 8 }, async () => {
    while (!isDone) await client.lock('job', ({ key }) => hold(key));
  });
  const viaRpc = async () => {
    const { ID } = await post('lease/grant', { TTL: 60 });
    const { key } = await post('lock/lock', { name: btoa('job'), lease: ID });
    await hold(atob(key));
    await post('lock/unlock', { key });
  };
  const viaMutex = async () => {
    const etcdctl = new RunningCommand(endpoints.join(), ['lock', 'job']);
    await etcdctl.waitForOutput(/job\/\w+\n/);
    await hold(etcdctl.out.split('\n')[0]);
    await etcdctl.interrupt();
  };
  const theirs = async () => {
    for (let round = 0; round < 10; round++) await Promise.all([viaRpc(), viaMutex()]);
  };
  await Promise.all([theirs().finally(() => (isDone = true)), ...ours]);
  expect(tokens.length).toBeGreaterThan(60);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => Number(a - b)));
});
