/**
 * etcdctl of the etcd that we announce ourselves as, against a new member of ours and of that etcd: what it prints first, before any key is
 * there, and what only newer ones ask. Skipped where that etcd is not built.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { EtcdCluster, type Target } from '../support/etcd-cluster.ts';
import { judge } from '../support/etcd-programs.ts';
import { tempDir } from '../support/temp.ts';
import { told } from './judges-etcdctl.ts';
import { startOurs } from './targets.ts';

const folder = tempDir('etcdctl-');
let targets: readonly Target[] = [];

beforeAll(async () => {
  if (judge !== undefined) targets = await Promise.all([startOurs({ members: 1 }), EtcdCluster.start([], 1)]);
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
  const [ours, etcd] = await Promise.all(targets.map((target) => told(target, line.split(' '), folder)));
  expect(ours).toBe(etcd);
});

test('etcdctl endpoint status: our version is not old, and a snapshot names it', { tags: ['etcd'] }, async () => {
  const [ours] = targets as [Target];
  expect(await told(ours, ['endpoint', 'status', '-w', 'fields'], folder)).toMatch(/exit 0$/);
  expect(await told(ours, ['snapshot', 'save', 'snapshot.db'], folder)).toMatch(/Server version #.*exit 0$/s);
});
