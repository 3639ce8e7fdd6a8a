/** `npm run kit -- chart`: the procedures of cluster/kubernetes/README.md, with a short DNS cache and delay. */
import assert from 'node:assert/strict';
import { documented, holdLock, startKubernetes } from './kubernetes.ts';
import { eventually, log } from './steps.ts';

const { sh, leasectl, upgrade, rollout, nodeOf, addNode } = await startKubernetes({ cacheSeconds: 3 });
const nodes = async () => (await Promise.all([0, 1, 2].map(nodeOf))).sort();
const waitForPod = (n, isReady = true) =>
  eventually(() => sh(`kubectl wait --for=condition=Ready=${isReady} pod/leasehold-${n}`));
const addMember = (n) =>
  eventually(() =>
    leasectl(`member add leasehold-${n} --peer-urls=https://leasehold-${n}.leasehold-members.default.svc:2380`),
  );
const countVoters = async () => (await leasectl('member list')).match(/started.*false$/gm).length;

async function drainAndReturn(n) {
  const node = await nodeOf(n);
  await sh(`kubectl drain ${node}; kubectl uncordon ${node}`);
}

async function removeMember(n) {
  const [id] = new RegExp(`^\\w+(?=.*leasehold-${n})`, 'm').exec(await leasectl('member list'));
  await eventually(() => leasectl(`member remove ${id}`));
}

log('install, with two nodes in each of three zones');
for (const name of ['a1', 'a2', 'b1', 'b2', 'c1', 'c2']) await addNode(name, name[0]);
await sh(documented('certs/members'));
await sh(documented('helm install').replace('--set ', '--set dnsDelaySeconds=6,'));
const installedNodes = await nodes();
assert.deepEqual(
  installedNodes.map(([zone]) => zone),
  ['a', 'b', 'c'],
);
for (const host of [
  '',
  '.default',
  '.default.svc',
  '.default.svc.cluster.local',
  '-0.leasehold-members.default.svc.cluster.local',
]) {
  await sh(
    `cd certs/client; curl -fsS --connect-to ::127.0.0.1: --cacert ca.crt --cert client.crt --key client.key https://leasehold${host}:2379/health`,
  );
}
await leasectl('put kept yes');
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

log('an upgrade, to the Secrets of cert-manager, holds back a drain and a second upgrade');
const applySecret = (name, files, ca) =>
  sh(`kubectl create secret generic ${name} --type=kubernetes.io/tls --dry-run=client -o yaml --from-file=ca.crt=certs/${ca}.crt \\
    --from-file=tls.crt=certs/${files}.crt --from-file=tls.key=certs/${files}.key | kubectl apply -f -`);
const applySecrets = () =>
  Promise.all([
    applySecret('server', 'members/server', 'members/clients-ca'),
    applySecret('peer', 'members/peer', 'members/members-ca'),
  ]);
await applySecrets();
await upgrade('serverTlsSecret=server,peerTlsSecret=peer');
const lateDrain = sh(`kubectl drain ${drained}`);
await assert.rejects(upgrade('podAnnotations.restarted=never'), /could lose the quorum/);
await lateDrain;
// The evicted member now has no node, so the rollout must have finished with the others.
for (const n of [1, 2]) {
  assert.match(await sh(`kubectl get pod leasehold-${n} -o yaml`), /projected:/, 'the drain did not wait');
}
await sh('kubectl uncordon -l kubernetes.io/hostname');
await rollout();

log('rotate the certificates');
await sh(`rm -r certs/members; ${documented('certs/members').split('kubectl')[0]}`);
await applySecrets();
const serial = await sh('openssl x509 -noout -serial -in certs/members/server.crt');
for (const n of [0, 1, 2]) {
  const script = `tls.connect({ port: 2379, host: '127.0.0.1', rejectUnauthorized: false }, function () {
    console.log('serial=' + this.getPeerCertificate().serialNumber); process.exit(); })`;
  await eventually(async () => assert.equal(await sh(`kubectl exec leasehold-${n} -- node -e "${script}"`), serial));
}

log('replace a member whose volume is lost');
await sh('kubectl delete pvc/data-leasehold-1 pod/leasehold-1');
await eventually(() => sh('grep -q "remove the member and add it again" ../leasehold-1.log'));
await removeMember(1);
await sh('kubectl delete pvc/data-leasehold-1 pod/leasehold-1');
await addMember(1);
await waitForPod(1);

for (const n of [3, 4]) {
  log(`scale up to ${n + 1} members, with a drain after each step`);
  await addMember(n);
  await drainAndReturn(0);
  await waitForPod(0);
  await upgrade(`members=${n + 1}`);
  await drainAndReturn(0);
  await rollout();
  assert.equal(await countVoters(), n + 1);
}
await assert.rejects(upgrade('members=3'), /leasehold-3 may still be a member/);
for (const n of [4, 3]) {
  log(`scale down to ${n} members`);
  await removeMember(n);
  await waitForPod(n, false);
  await upgrade(`members=${n}`);
  await sh(`kubectl delete pvc data-leasehold-${n}`);
  await rollout();
  assert.equal(await countVoters(), n);
}

log('back up, with both kinds of Secret');
await sh(documented('backupSchedule'));
await sh('kubectl wait --for=condition=Complete job/first-backup --timeout=2m; kubectl delete secret leasehold-backup');
await applySecret('backup', 'backup/client', 'backup/ca');
await upgrade('backupTlsSecret=backup');
await sh(
  'kubectl create job second --from=cronjob/leasehold-backup; kubectl wait --for=condition=Complete job/second --timeout=2m',
);
await sh(`${documented('backup-reader.yaml')} mv $(ls leasehold-*.db | tail -1) backup.db`);
await leasectl('put kept no');
await release();

log('restore');
await sh(documented('create configmap'));
await eventually(() => sh('for n in 0 1 2; do kubectl exec leasehold-$n -c maintenance -- true; done'));
await sh(documented('leasehold restore'));
await sh(documented('delete configmap'));
assert.equal(await leasectl('get kept'), 'kept\nyes\n');
process.exit();
