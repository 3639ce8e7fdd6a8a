/**
 * `npm run kit -- chart-upgrade`: upgrades that change the placement rule, from this chart and from that of release
 * 0.3.0.
 */
import assert from 'node:assert/strict';
import { documented, holdLock, startKubernetes } from './kubernetes.ts';
import { eventually, log, version } from './steps.ts';

const dns = { cacheSeconds: 3 };
const { sh, leasectl, upgrade, rollout, addNode, nodeOf } = await startKubernetes(dns);
const uninstall = () => sh('helm uninstall leasehold; kubectl delete pod,pvc --all --ignore-not-found');
const releaseOf = (n) => sh(`kubectl exec leasehold-${n} -- leasectl version`);

async function upgradeOldRelease(installFlags, upgradeFlags, notes) {
  await sh(`helm install leasehold ../old/cluster/helm/leasehold ${installFlags}`);
  await rollout();
  assert.match(await releaseOf(0), /0\.3\.0/);
  await leasectl('put kept yes');
  const release = await holdLock(leasectl);
  assert.match(await sh(`helm upgrade leasehold cluster/helm/leasehold --set existing=true ${upgradeFlags}`), notes);
  await rollout();
  for (const n of [0, 1, 2]) assert.ok((await releaseOf(n)).includes(version));
  assert.equal(await leasectl('get kept'), 'kept\nyes\n');
  await release();
}

log('the defaults install on one node');
await addNode('a');
await sh(`${documented('certs/members')} helm install leasehold cluster/helm/leasehold --set dnsDelaySeconds=6`);
await rollout();
assert.match(await upgrade('existing=true'), /may share a node/);
await rollout();
await uninstall();

log('an installation with too few nodes can be relaxed');
await sh('helm install leasehold cluster/helm/leasehold --set dnsDelaySeconds=6,separateNodes=required');
await eventually(async () => assert.equal((await Promise.all([0, 1, 2].map(nodeOf))).join(''), 'a'));
await upgrade('separateNodes=preferred,skipHealthCheckAtRevision=2');
await rollout();
await uninstall();

log('release 0.3.0 on one node, with its values');
await upgradeOldRelease(
  '--set dnsDelaySeconds=6,leftOver=true',
  `--reuse-values --set image=leasehold:${version}`,
  /may share a node/,
);
await uninstall();

log('release 0.3.0 on three nodes, with the default delay and DNS cache');
dns.cacheSeconds = 30;
for (const name of ['b', 'c']) await addNode(name);
await upgradeOldRelease('', '', /needs a node of its own/);
process.exit();
