/**
 * The Helm chart on a real Kubernetes control plane. The test reports the pods' readiness in place of a kubelet.
 * @module-tag extended
 */
import { expect, onTestFinished, test } from 'vitest';
import { retry } from '../../../cluster/launcher/poll.ts';
import { controlPlaneMissing, startControlPlane } from './control-plane.ts';
import { readCodeBlocks } from './empty-hosts.ts';

/** The last two commands of the README's block that contains `text`. */
function documented(text) {
  const block = readCodeBlocks('cluster/kubernetes/README.md').find((each) => each.includes(text));
  return block.trimEnd().split('\n').slice(-2).join('\n');
}

test('the chart installs, schedules backups, resizes, and refuses unsafe upgrades', { timeout: 300_000 }, async ({
  skip,
}) => {
  const missing = controlPlaneMissing();
  if (missing !== undefined) skip(missing);
  const { sh } = await startControlPlane(onTestFinished);
  const upgrade = (values) => sh(`helm upgrade leasehold cluster/helm/leasehold --reuse-values --set ${values}`);
  const memberPods = () =>
    sh("kubectl get pods -l app.kubernetes.io/name=leasehold -o jsonpath='{.items[*].metadata.uid}'");
  const setReady = (ordinal, status) => {
    const patch = JSON.stringify({ status: { phase: 'Running', conditions: [{ type: 'Ready', status }] } });
    return retry(() => sh(`kubectl patch pod leasehold-${ordinal} --subresource=status -p '${patch}'`));
  };
  await sh('kubectl apply --dry-run=server -f cluster/kubernetes/leasehold.yaml');
  await sh('helm install leasehold cluster/helm/leasehold --set members=4');
  for (const ordinal of [0, 1, 2, 3]) await setReady(ordinal, 'True');
  const pods = await memberPods();

  await sh(documented('backupSchedule'));
  await retry(async () => expect(await sh('kubectl get pods -o name')).toContain('pod/first-backup-'));
  await sh('kubectl apply -f cluster/kubernetes/tools/backup-reader.yaml');
  await sh(documented('disk=8Gi'));
  expect(await sh('kubectl get statefulset leasehold -o yaml')).toContain('storage: 8Gi');

  await expect(upgrade('members=3')).rejects.toThrow('leasehold-3 may still be a member');
  await expect(upgrade('storageClassName=fast')).rejects.toThrow('cannot change');
  await expect(upgrade('members=9')).rejects.toThrow('a cluster of their own');
  await setReady(3, 'False');
  await expect(upgrade('existing=true')).rejects.toThrow(/leasehold-3 is not ready.*skipHealthCheckAtRevision=4/);
  await upgrade('skipHealthCheckAtRevision=4');
  await expect(upgrade('existing=true')).rejects.toThrow('skipHealthCheckAtRevision=5');
  expect(await memberPods()).toBe(pods);

  // A removed member is never ready, and must not block scaling down.
  await upgrade('members=3');
  await sh('helm uninstall leasehold');
  const claims = await sh('kubectl get pvc data-leasehold-3 leasehold-backups');
  expect(claims).not.toContain('Terminating');
});

test('an upgrade that enables backups ends on storage that binds late', { timeout: 300_000 }, async ({ skip }) => {
  const missing = controlPlaneMissing();
  if (missing !== undefined) skip(missing);
  const { sh } = await startControlPlane(onTestFinished);
  const create = (apiVersion, kind, fields) =>
    sh(`echo '${JSON.stringify({ apiVersion, kind, metadata: { name: 'late' }, ...fields })}' | kubectl create -f -`);
  await create('storage.k8s.io/v1', 'StorageClass', {
    provisioner: 'kubernetes.io/no-provisioner',
    volumeBindingMode: 'WaitForFirstConsumer',
  });
  const volume = { capacity: { storage: '32Gi' }, accessModes: ['ReadWriteOnce'], hostPath: { path: '/unused' } };
  await create('v1', 'PersistentVolume', { spec: { ...volume, storageClassName: 'late' } });
  await create('v1', 'Node', { status: { capacity: { cpu: 4, memory: '16Gi', pods: 110 } } });
  await sh('helm install leasehold cluster/helm/leasehold --set members=0,storageClassName=late');
  const upgrade = (values) =>
    sh(`helm upgrade leasehold cluster/helm/leasehold --reuse-values --wait --timeout=1m --set ${values}`);
  await upgrade("backupSchedule='0 3 1 1 *'");
  expect(await sh('kubectl get pvc leasehold-backups')).toContain('Bound');
  await upgrade('image=other');
  await retry(async () => expect(await sh('kubectl get jobs -o name')).toBe(''));
});
