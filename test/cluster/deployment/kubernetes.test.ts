/**
 * The Helm chart on a real Kubernetes control plane. The test reports the pods' readiness in place of a kubelet.
 * @module-tag extended
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { isMarkedFounded } from '../../../src/server/config/founded-marker.ts';
import { tempDir } from '../../support/temp.ts';
import { controlPlaneMissing, startControlPlane } from './control-plane.ts';
import { readCodeBlocks } from './empty-hosts.ts';

/** The last two commands of the README's block that contains `text`. */
function documented(text) {
  const block = readCodeBlocks('cluster/kubernetes/README.md').find((each) => each.includes(text));
  return block.trimEnd().split('\n').slice(-2).join('\n');
}

/** Runs the container `mark-founded` of a pod's `spec` beside a member that begins to serve later. */
async function expectMarkOnceServing({ sh, access }, spec, folder, isMarked) {
  writeFileSync(join(folder, 'token'), (await sh(`kubectl create token ${spec.serviceAccountName}`)).trim());
  writeFileSync(join(folder, 'ca.crt'), access.ca);
  let [status, probes] = [503, 0];
  const member = createServer((_, response) => response.writeHead(status).end(String(++probes))).listen(0, '127.0.0.1');
  onTestFinished(() => member.close());
  await once(member, 'listening');
  const { command, env } = spec.containers[1];
  const variables = env.map(({ name, value = '' }) => [
    name,
    value
      .replace(/^\/etc\/leasehold\/\w+/, folder)
      .replace('$(POD_NAMESPACE)', 'default')
      .replace(':2381/', `:${member.address().port}/`),
  ]);
  const api = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: access.port };
  const container = spawn(command[0], command.slice(1), {
    env: { PATH: process.env['PATH'], ...api, ...Object.fromEntries(variables) },
    stdio: ['ignore', 'ignore', 'inherit'],
    detached: true,
  });
  onTestFinished(() => process.kill(-container.pid, 'SIGKILL'));
  await until(() => probes >= 2);
  expect(await isMarked()).toBe(false);
  status = 200;
  await until(isMarked, 'the marker', 30_000, 500);
  container.kill('SIGTERM');
  expect(await once(container, 'exit')).toEqual([0, null]);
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
  await sh('kubectl apply --dry-run=server -f cluster/kubernetes/manifest.yaml');
  await sh('helm install leasehold cluster/helm/leasehold --set members=4,certificates=leasehold-members');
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

test('an upgrade neither switches the credentials nor separates members by default', { timeout: 300_000 }, async ({
  skip,
}) => {
  const missing = controlPlaneMissing();
  if (missing !== undefined) skip(missing);
  const { sh } = await startControlPlane(onTestFinished);
  const node = {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: 'a', labels: { 'kubernetes.io/hostname': 'a' } },
    status: { capacity: { cpu: 4, memory: '16Gi', pods: 110 } },
  };
  const volumes = [0, 1, 2].map((n) => ({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: `v${n}` },
    spec: { capacity: { storage: '4Gi' }, accessModes: ['ReadWriteOnce'], hostPath: { path: '/unused' } },
  }));
  await sh(`echo '${JSON.stringify({ apiVersion: 'v1', kind: 'List', items: [node, ...volumes] })}' | kubectl create -f -
    helm install leasehold cluster/helm/leasehold --set certificates=leasehold-members,separateNodes=preferred`);
  const ready = JSON.stringify({ status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] } });
  for (const pod of ['leasehold-0', 'leasehold-1', 'leasehold-2']) {
    await retry(() => sh(`kubectl wait --for=condition=PodScheduled pod/${pod}`), 60_000, 1_000);
    await sh(`kubectl patch pod ${pod} --subresource=status -p '${ready}'`);
  }
  const upgrade = (values) => sh(`helm upgrade leasehold cluster/helm/leasehold --set ${values}`);
  await expect(upgrade('skipHealthCheckAtRevision=2')).rejects.toThrow('add --set certificates=leasehold-members');
  await expect(upgrade('clusterFile=keys,skipHealthCheckAtRevision=2')).rejects.toThrow('Stop them first');
  await expect(upgrade('existing=true')).rejects.toThrow(/share a node.*separateNodes=preferred/);
  await upgrade('certificates=leasehold-members,separateNodes=preferred');
  await upgrade('clusterFile=keys,members=0');
  for (const values of ['members=0', 'members=0,existing=true']) {
    await expect(upgrade(values)).rejects.toThrow('add --set clusterFile=keys');
  }
});

test('once its member serves, a pod ends the right to found for all later pods', { timeout: 300_000 }, async ({
  skip,
}) => {
  const missing = controlPlaneMissing();
  if (missing !== undefined) skip(missing);
  const controlPlane = await startControlPlane(onTestFinished);
  const { sh } = controlPlane;
  const folder = tempDir();
  const file = (name) => join(folder, name);
  const install = 'leasehold cluster/helm/leasehold --set members=0';
  await sh(`node dist/bin/leasehold.js init --peers=leasehold-0=localhost --out=${folder}; helm install ${install}`);
  const { spec } = JSON.parse(await sh('kubectl get statefulset leasehold -o json')).spec.template;
  /** Writes the ConfigMap's keys beside the cluster file, as a kubelet does. */
  const isMarked = async () => {
    const { name } = spec.volumes[0].projected.sources[1].configMap;
    const { data = {} } = JSON.parse(await sh(`kubectl get configmap ${name} -o json`));
    for (const [key, text] of Object.entries(data)) writeFileSync(file(key), text);
    return isMarkedFounded(file('member.json'), JSON.parse(readFileSync(file('member.json'), 'utf8')).member);
  };

  await expectMarkOnceServing(controlPlane, spec, folder, isMarked);

  await sh(`helm upgrade ${install},image=other; helm uninstall leasehold; helm install ${install}`);
  writeFileSync(file('member.json.founded'), '');
  expect(await isMarked()).toBe(true);
  await expect(sh(`kubectl --token=$(cat ${file('token')}) get secrets`)).rejects.toThrow('Forbidden');
});

test("with etcd's flags, members only join once the cluster has served, until the release is uninstalled", {
  timeout: 300_000,
}, async ({ skip }) => {
  const missing = controlPlaneMissing();
  if (missing !== undefined) skip(missing);
  const controlPlane = await startControlPlane(onTestFinished);
  const { sh } = controlPlane;
  const install = 'leasehold cluster/helm/leasehold --set members=0,certificates=leasehold-members';
  await sh(`helm install ${install}`);
  const { spec } = JSON.parse(await sh('kubectl get statefulset leasehold -o json')).spec.template;
  const variable = spec.containers[0].env.find(({ name }) => name === 'LEASEHOLD_INITIAL_CLUSTER_STATE');
  const { name, key } = variable.valueFrom.configMapKeyRef;
  const isMarked = async () => JSON.parse(await sh(`kubectl get configmap ${name} -o json`)).data?.[key] === 'existing';
  await expectMarkOnceServing(controlPlane, spec, tempDir(), isMarked);
  await sh(`helm upgrade ${install},image=other`);
  expect(await isMarked()).toBe(true);
  await sh(`helm uninstall leasehold; helm install ${install}`);
  expect(await isMarked()).toBe(false);
});
