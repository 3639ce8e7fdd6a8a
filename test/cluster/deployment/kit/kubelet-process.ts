/**
 * `npm run kit -- kubelet`: the image and the chart's pod under a real kubelet and containerd, as a static pod on the
 * host's network.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { parseAllDocuments } from 'yaml';
import { renderChart } from '../../../../scripts/chart.ts';
import { Guest } from './guest.ts';
import { eventually, imageConfig, kit, log, run, version } from './steps.ts';

const write = (path, value) => writeFileSync(`${kit}/${path}`, JSON.stringify(value));

/** Writes the image in the format of `docker save`. The sandbox image has the same files. */
function writeImages() {
  const [digest] = run('mkdir archive; tar -cf archive/layer.tar -C image .; sha256sum archive/layer.tar').split(' ');
  const images = { [`leasehold:${version}`]: imageConfig, 'pause:local': { Entrypoint: ['/bin/sleep', 'infinity'] } };
  const manifest = Object.entries(images).map(([tag, config], index) => {
    write(`archive/${index}.json`, {
      architecture: 'amd64',
      os: 'linux',
      config,
      rootfs: { type: 'layers', diff_ids: [`sha256:${digest}`] },
    });
    return { Config: `${index}.json`, RepoTags: [tag], Layers: ['layer.tar'] };
  });
  write('archive/manifest.json', manifest);
  run('cd archive; tar -cf ../guest/root/images.tar *');
}

/**
 * A static pod cannot refer to a claim, Secret, ConfigMap or service account, so it has only the member's container.
 * The kubelet appends its own name, 0, to the pod's.
 */
function writePod() {
  const values = ['members=1', 'clusterFile=keys', 'extraArgs={--election-timeout=5000}'];
  const resources = parseAllDocuments(renderChart('helm', ...values)).map((each) => each.toJS());
  const { spec } = resources.find(({ kind }) => kind === 'StatefulSet').spec.template;
  spec.initContainers[0].env = spec.initContainers[0].env.filter(({ valueFrom }) => !valueFrom?.configMapKeyRef);
  const volumes = [
    { name: 'data', emptyDir: {} },
    { name: 'cluster-file', hostPath: { path: '/root/keys' } },
  ];
  write('guest/root/pods/member.json', {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'leasehold' },
    spec: {
      ...spec,
      containers: spec.containers.slice(0, 1),
      serviceAccountName: undefined,
      volumes,
      hostNetwork: true,
    },
  });
}

run(`cd guest/root; mkdir pods; cp -L "$(command -v kubelet)" ../usr/local/bin
  node ${kit}/clone/dist/bin/leasehold.js init --peers=leasehold-0=10.0.0.1; chgrp -R 1000 keys; chmod -R g+rX keys
  node ${kit}/clone/dist/bin/leasectl.js cert --cluster-file=keys/client.json
  printf 'version = 2\\n[plugins."io.containerd.grpc.v1.cri"]\\nsandbox_image = "docker.io/library/pause:local"\\n' >../etc/containerd/config.toml`);
write('guest/root/kubelet.json', {
  apiVersion: 'kubelet.config.k8s.io/v1beta1',
  kind: 'KubeletConfiguration',
  staticPodPath: '/root/pods',
  enableServer: false,
  readOnlyPort: 10255,
  makeIPTablesUtilChains: false,
  authentication: { webhook: { enabled: false } },
  authorization: { mode: 'AlwaysAllow' },
});
writeImages();
writePod();
const guest = new Guest();
const call = (method, body) =>
  guest.run(
    `cd certs/client; curl -fsS --cacert ca.crt --cert client.crt --key client.key https://127.0.0.1:2379/v3/kv/${method} -d '${body}'`,
  );

/** Resolves to the container's status. */
function waitUntilReady(restartCount) {
  return eventually(async () => {
    const [status] = JSON.parse(await guest.run('sleep 3; curl -fsS 127.0.0.1:10255/pods')).items[0].status
      .containerStatuses;
    assert.ok(status.ready && status.restartCount === restartCount, JSON.stringify(status));
    return status;
  }, 600).catch(async (error) => {
    log(await guest.run('journalctl -u kubelet -n 30; tail /var/log/pods/*/*/*.log || true'));
    throw error;
  });
}

const findPid = ({ containerID }) => guest.run(`cat /run/containerd/*/k8s.io/${containerID.split('//')[1]}/init.pid`);

log('import the image');
await guest.boot();
await guest.run('systemctl start containerd; ctr -n k8s.io images import images.tar');

log('the pod becomes ready, without privileges');
await guest.run(
  'systemd-run --unit=kubelet kubelet --config=/root/kubelet.json --hostname-override=0 --node-ip=10.0.0.1',
);
const pid = await findPid(await waitUntilReady(0));
const status = await guest.run(`cd /proc/${pid}; cat status mounts /sys/fs/cgroup$(cut -d: -f3 cgroup)/memory.max`);
for (const pattern of [
  /^Uid:\s1000/m,
  /^CapBnd:\s0+$/m,
  /^NoNewPrivs:\s1/m,
  /^Seccomp:\s2/m,
  /^overlay \/ overlay ro/m,
  /^1610612736$/m,
]) {
  assert.match(status, pattern);
}
await call('put', '{"key":"aw==","value":"kept"}');

log('the liveness probe restarts a member that hangs, and its data is kept');
await guest.run(`kill -STOP ${pid}`);
const restarted = await findPid(await waitUntilReady(1));
assert.match(await call('range', '{"key":"aw=="}'), /"value":"kept"/);

log('the member stops gracefully when its pod is deleted');
const lines = await guest.run(
  `exec 3</var/log/pods/*/leasehold/1.log; rm pods/member.json; timeout 100 tail --pid=${restarted} -f /dev/null; cat <&3`,
);
assert.match(lines, /"msg":"stopped"/);
process.exit();
