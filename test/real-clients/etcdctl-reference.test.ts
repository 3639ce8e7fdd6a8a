/**
 * Runs the etcdctl of the reference etcd version against fresh leasehold and etcd members. It covers an empty store and
 * the commands of newer versions. Skipped if the reference etcd is not built.
 * @module-tag slow
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { startEtcd, type Target } from '../support/etcd-cluster.ts';
import { referenceEtcd } from '../support/etcd-programs.ts';
import { tempDir } from '../support/temp.ts';
import { runReferenceEtcdctl } from './run-reference-etcdctl.ts';
import { startLeasehold } from './targets.ts';

const folder = tempDir('etcdctl-');
let targets: readonly Target[] = [];

beforeAll(async () => {
  if (referenceEtcd === undefined) return;
  targets = await Promise.all([startLeasehold({ flags: [etcdRevisions], members: 1 }), startEtcd([], 1)]);
});
afterAll(async () => {
  await Promise.all(targets.map((target) => target.stop()));
});

test.each([
  'endpoint status',
  'endpoint health',
  'alarm list -w json',
  'downgrade validate 3.6',
  'downgrade validate 3.5',
  'downgrade cancel',
  'member remove abc',
  'member promote abc',
  'auth status',
  'put a 1',
  'put a 2',
  'compact 3',
  'endpoint hashkv --rev 3',
  'get a --keys-only',
  'get a -w json',
])('etcdctl %s', { tags: ['etcd'] }, async (line) => {
  const [ours, etcd] = await Promise.all(targets.map((target) => runReferenceEtcdctl(target, line.split(' '), folder)));
  expect(ours).toBe(etcd);
});

test('etcdctl accepts the reported version, and prints it after a snapshot', { tags: ['etcd'] }, async () => {
  const [ours] = targets as [Target];
  expect(await runReferenceEtcdctl(ours, ['endpoint', 'status', '-w', 'fields'], folder)).toMatch(/exit 0$/);
  expect(await runReferenceEtcdctl(ours, ['snapshot', 'save', 'snapshot.db'], folder)).toMatch(
    /Server version #.*exit 0$/s,
  );
});
