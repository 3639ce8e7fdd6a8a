/**
 * `npm run kit -- chart-upgrade`: installations without a cluster file. It covers their procedures, their conversion,
 * and the upgrade from the previous release.
 */
import assert from 'node:assert/strict';
import { definitions, documented, exportCertificate, holdLock, startKubernetes } from './kubernetes.ts';
import { eventually, log, version } from './steps.ts';

const dns = { cacheSeconds: 3 };
const kubernetes = await startKubernetes(dns);
const { sh, leasectl, upgrade, rollout, addNode, waitForPod, addMember, removeMember, countVoters } = kubernetes;
const uninstall = () => sh('helm uninstall leasehold; kubectl delete pod,pvc --all --ignore-not-found');
const releaseOf = (n) => sh(`kubectl exec leasehold-${n} -- leasectl version`);
const applySecret = (name, files, ca) =>
  sh(`kubectl create secret generic ${name} --type=kubernetes.io/tls --dry-run=client -o yaml --from-file=ca.crt=certs/${ca}.crt \\
    --from-file=tls.crt=certs/${files}.crt --from-file=tls.key=certs/${files}.key | kubectl apply -f -`);
const applySecrets = () =>
  Promise.all([
    applySecret('server', 'members/server', 'members/clients-ca'),
    applySecret('peer', 'members/peer', 'members/members-ca'),
  ]);

log('a trial installs on one node');
await addNode('a');
const trial = 'certificates=leasehold-members,dnsDelaySeconds=6,separateNodes=preferred';
await sh(`${documented('certs/members')} helm install leasehold cluster/helm/leasehold --set ${trial}`);
await rollout();
// The pods here have no second container, so this takes the place of `mark-founded`.
await sh(`kubectl patch configmap leasehold-founded -p '{"data":{"initial-cluster-state":"existing"}}'`);
await leasectl('put kept yes');
const releaseLock = await holdLock(leasectl);

log('upgrade to the Secrets of cert-manager');
await applySecrets();
assert.match(await upgrade('serverTlsSecret=server,peerTlsSecret=peer'), /may share a node/);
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

log('add a member, and remove it');
await addMember(3);
await upgrade('members=4');
await rollout();
assert.equal(await countVoters(), 4);
await removeMember(3);
await waitForPod(3, false);
await upgrade('members=3');
await sh('kubectl delete pvc data-leasehold-3');
await rollout();

log('back up, with both kinds of Secret');
await upgrade("backupSchedule='0 0 1 1 *'");
await kubernetes.backUp('first');
await sh('kubectl delete secret leasehold-backup');
await applySecret('backup', 'backup/client', 'backup/ca');
await upgrade('backupTlsSecret=backup');
await kubernetes.backUp('second');
await releaseLock();

log('convert to a cluster file, lose a volume, and back up');
const voters = await kubernetes.voters();
await assert.rejects(upgrade('clusterFile=leasehold-keys'), /Stop them first/);
await sh(`mv certs/client old-client; ${definitions}${documented('members=0')}${exportCertificate}`);
assert.deepEqual(await kubernetes.voters(), voters);
await kubernetes.loseVolume(0);
assert.equal(await leasectl('get kept'), 'kept\nyes\n');
await kubernetes.backUp('third');
await sh('rm -r certs/client; mv old-client certs/client');
await uninstall();

log('the previous release on three nodes, with the default delay and DNS cache');
dns.cacheSeconds = 30;
for (const name of ['b', 'c']) await addNode(name);
const previous = 'image=leasehold:previous,certificates=leasehold-members';
await sh(`helm install leasehold ../previous/cluster/helm/leasehold --set ${previous}`);
await rollout();
assert.ok((await releaseOf(0)).includes(JSON.parse(await sh('cat ../previous/package.json')).version));
await leasectl('put kept yes');
const releaseLastLock = await holdLock(leasectl);
await upgrade(`existing=true,image=leasehold:${version}`);
await rollout();
for (const n of [0, 1, 2]) assert.ok((await releaseOf(n)).includes(version));
assert.equal(await leasectl('get kept'), 'kept\nyes\n');
await releaseLastLock();
process.exit();
