/** `npm run kit -- chart`: the README's procedures with a cluster file, and with a short DNS cache and delay. */
import assert from 'node:assert/strict';
import { definitions, documented, exportCertificate, holdLock, startKubernetes } from './kubernetes.ts';
import { eventually, log } from './steps.ts';

const kubernetes = await startKubernetes({ cacheSeconds: 3 });
const { sh, leasectl, upgrade, rollout, nodeOf, addNode, waitForPod, countVoters } = kubernetes;
const nodes = async () => (await Promise.all([0, 1, 2].map(nodeOf))).sort();
const changeFile = (flags) =>
  sh(`${definitions} node dist/bin/leasehold.js init ${flags}; ${documented('kubectl replace')}`);
const podIds = () => sh("kubectl get pod leasehold-0 leasehold-1 leasehold-2 -o jsonpath='{.items[*].metadata.uid}'");

async function drainAndReturn(n) {
  const node = await nodeOf(n);
  await sh(`kubectl drain ${node}; kubectl uncordon ${node}`);
}

log('install, with two nodes in each of three zones');
for (const name of ['a1', 'a2', 'b1', 'b2', 'c1', 'c2']) await addNode(name, name[0]);
await sh(documented('helm install').replace('--set ', '--set dnsDelaySeconds=6,'));
await sh(exportCertificate);
const installedNodes = await nodes();
assert.deepEqual(
  installedNodes.map(([zone]) => zone),
  ['a', 'b', 'c'],
);
for (const host of ['', '.default', '.default.svc', '.default.svc.cluster.local', '-0.leasehold-members.default.svc']) {
  await sh(
    `cd certs/client; curl -fsS --connect-to ::127.0.0.1: --cacert ca.crt --cert client.crt --key client.key https://leasehold${host}:2379/health`,
  );
}
await sh('kubectl exec leasehold-0 -- leasectl put kept yes');
const release = await holdLock(leasectl);

log('a drain without a spare node holds back an upgrade and a second drain');
await sh(`kubectl cordon -l 'kubernetes.io/hostname notin (${installedNodes})'`);
const drained = await nodeOf(0);
const drain = sh(`kubectl drain ${drained}`);
await sh("kubectl wait --for=jsonpath='{.metadata.deletionTimestamp}' pod/leasehold-0");
await assert.rejects(upgrade('podAnnotations.restarted=never'), /leasehold-0 is terminating/);
await drain;
await assert.rejects(upgrade('podAnnotations.restarted=never'), /leasehold-0 is not ready/);
await assert.rejects(sh(`kubectl drain ${await nodeOf(1)} --timeout=6s`), /disruption budget/);
await sh(`kubectl uncordon ${installedNodes.join(' ')}`);
await waitForPod(0);
assert.deepEqual(await nodes(), installedNodes);

log('an upgrade holds back a drain and a second upgrade');
await assert.rejects(upgrade('existing=true'), /add --set clusterFile=leasehold-keys/);
await upgrade('podAnnotations.restarted=once');
const lateDrain = sh(`kubectl drain ${drained}`);
await assert.rejects(upgrade('podAnnotations.restarted=never'), /could lose the quorum/);
await lateDrain;
// The evicted member now has no node, so the rollout must have finished with the others.
for (const n of [1, 2]) {
  assert.match(await sh(`kubectl get pod leasehold-${n} -o yaml`), /restarted: once/, 'the drain did not wait');
}
await sh('kubectl uncordon -l kubernetes.io/hostname');
await rollout();

for (const n of [0, 1, 2]) {
  log(`leasehold-${n} loses its volume, and replaces itself`);
  await kubernetes.loseVolume(n);
}

log('grow to five members, and drain a node');
const podsOfThree = await podIds();
await assert.rejects(upgrade('members=5'), /does not list leasehold-3/);
await changeFile('--update --peers=$(peers 0 1 2 3 4)');
await upgrade('members=5');
await rollout();
assert.equal(await podIds(), podsOfThree);
assert.equal(await countVoters(), 5);
await drainAndReturn(0);
await rollout();

await assert.rejects(upgrade('members=3'), /leasehold-3 may still be a member/);
for (const n of [4, 3]) {
  log(`shrink to ${n} members`);
  await kubernetes.removeMember(n);
  await waitForPod(n, false);
  await upgrade(`members=${n}`);
  await sh(`kubectl delete pvc data-leasehold-${n}`);
  await changeFile(`--update --peers=$(peers $(seq 0 ${n - 1}))`);
  await rollout();
  assert.equal(await countVoters(), n);
}

log('begin a rotation');
const waitForRotation = (step) =>
  eventually(() => sh(`for n in 0 1 2; do grep -q "accepts ${step}" ../leasehold-$n.log || exit 1; done`));
await changeFile('--rotate');
await waitForRotation('the old and the new secret');

log('back up');
await sh(`${documented('backupSchedule')} kubectl wait --for=condition=Complete job/first-backup --timeout=2m`);
await sh(`${documented('backup-reader.yaml')} mv $(ls leasehold-*.db | tail -1) backup.db`);
await leasectl('put kept no');
await release();

log('finish the rotation');
await changeFile('--finish-rotation');
await waitForRotation('only the new secret');
await assert.rejects(leasectl('get kept'), /certificate/);
await sh(exportCertificate);
assert.equal(await leasectl('get kept'), 'kept\nno\n');

log('restore');
await sh(documented('snapshot status') + documented('--start-over --found-within=0') + exportCertificate);
await sh(documented('hold=true\nkubectl delete pod leasehold-0 leasehold-1'));
await eventually(() => sh('for n in 0 1 2; do kubectl exec leasehold-$n -c maintenance -- true; done'));
await sh(documented('leasehold restore'));
await sh(documented('leasehold-2 --now'));
assert.equal(await leasectl('get kept'), 'kept\nyes\n');
process.exit();
