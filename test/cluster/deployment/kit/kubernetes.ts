/** A real control plane whose pods run, and the commands that the chart's tests give it. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../../cluster/launcher/poll.ts';
import { builtEtcdPath, cacheDir } from '../../../../scripts/etcd/program.ts';
import { startControlPlane } from '../control-plane.ts';
import { readCodeBlocks } from '../empty-hosts.ts';
import { startNetwork } from './network.ts';
import { Pod } from './pod.ts';
import { eventually, kit, log } from './steps.ts';

const clone = `${kit}/clone`;
/** Longer than an election, and shorter than the replacement of a pod. */
const writeGapMsMax = 4_000;
const clientFlags =
  '--endpoints=https://127.0.0.1:2379 --cacert=certs/client/ca.crt --cert=certs/client/client.crt --key=certs/client/client.key';

/** The README's block of commands that contains `text`. */
export function documented(text) {
  return readCodeBlocks('cluster/kubernetes/README.md').find((block) => block.includes(text));
}

/** The README's shell definitions, on which later commands rely. */
export const definitions = documented('peers()').split('node dist')[0];

/** Writes the certificate of the cluster file to `certs/client`, where this module's clients read it. */
export const exportCertificate = 'node dist/bin/leasectl.js cert --cluster-file=keys/client.json';

export async function startKubernetes(dns) {
  process.env.TMPDIR = kit;
  const pods = new Map();
  startNetwork(() => [...pods.values()].filter(({ address }) => address), dns);
  // Its processes end with this PID namespace.
  const { sh, access } = await startControlPlane(() => {}, clone);
  void runPods((...args) => callApi(access, ...args), pods);
  const create = (items) =>
    sh(`echo '${JSON.stringify({ apiVersion: 'v1', kind: 'List', items })}' | kubectl create -f -`);
  const volume = { capacity: { storage: '32Gi' }, accessModes: ['ReadWriteOnce'], hostPath: { path: '/unused' } };
  await create(
    Array.from({ length: 30 }, (_, n) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name: `v${n}` },
      spec: volume,
    })),
  );
  const leasectl = (line) => sh(`node dist/bin/leasectl.js ${clientFlags} ${line}`);
  const waitForPod = (n, isReady = true) =>
    eventually(() => sh(`kubectl wait --for=condition=Ready=${isReady} pod/leasehold-${n}`));
  /** The IDs of the voters, by name. */
  const voters = async () => {
    const lines = (await eventually(() => leasectl('member list'))).matchAll(/^(\w+), started, ([\w-]+),.*false$/gm);
    return Object.fromEntries(Array.from(lines, ([, id, name]) => [name, id]));
  };
  return {
    sh,
    leasectl,
    waitForPod,
    voters,
    countVoters: async () => Object.keys(await voters()).length,
    addMember: (n) =>
      eventually(() =>
        leasectl(`member add leasehold-${n} --peer-urls=https://leasehold-${n}.leasehold-members.default.svc:2380`),
      ),
    async removeMember(n) {
      const id = (await voters())[`leasehold-${n}`];
      await eventually(() => leasectl(`member remove ${id}`));
    },
    /** Deletes a member's volume, and waits until a new voter has taken its place. */
    async loseVolume(n) {
      const name = `leasehold-${n}`;
      const before = await voters();
      await sh(`kubectl delete pvc/data-${name} pod/${name}`);
      await waitForPod(n);
      const after = await voters();
      assert.notEqual(after[name], before[name]);
      assert.deepEqual(after, { ...before, [name]: after[name] });
    },
    backUp: (job) =>
      sh(`kubectl create job ${job} --from=cronjob/leasehold-backup
        kubectl wait --for=condition=Complete job/${job} --timeout=2m`),
    upgrade: (values) => sh(`helm upgrade leasehold cluster/helm/leasehold --reuse-values --set ${values}`),
    rollout: () => sh('kubectl rollout status statefulset/leasehold --timeout=10m'),
    nodeOf: (ordinal) => sh(`kubectl get pod leasehold-${ordinal} -o jsonpath='{.spec.nodeName}'`),
    addNode(name, zone) {
      const labels = { 'kubernetes.io/hostname': name, 'topology.kubernetes.io/zone': zone };
      return create([
        {
          apiVersion: 'v1',
          kind: 'Node',
          metadata: { name, labels },
          status: { capacity: { cpu: 4, memory: '16Gi', pods: 110 } },
        },
      ]);
    },
  };
}

async function callApi({ port, token, ca }, path, method = 'GET', body = undefined) {
  const text = JSON.stringify(body) ?? '';
  const type = method === 'PATCH' ? 'application/strategic-merge-patch+json' : 'application/json';
  const headers = { authorization: `Bearer ${token}`, 'content-type': type, 'content-length': text.length };
  const [response] = await once(
    request(`https://127.0.0.1:${port}/api/v1/namespaces/default/${path}`, { ca, method, headers }).end(text),
    'response',
  );
  return JSON.parse(Buffer.concat(await response.toArray()));
}

async function runPods(api, pods) {
  for (const endMs = Date.now() + 3_600_000; Date.now() < endMs; await sleep(500)) {
    for (const item of (await api('pods')).items.filter(({ spec }) => spec.nodeName)) {
      const { uid, deletionGracePeriodSeconds } = item.metadata;
      if (!pods.has(uid)) pods.set(uid, new Pod(api, item));
      if (deletionGracePeriodSeconds !== undefined) pods.get(uid).delete(deletionGracePeriodSeconds);
    }
  }
  throw new Error('the test has not finished within an hour');
}

/**
 * Writes through the Service four times a second. Returns the function that stops, and returns the longest time without
 * a write.
 */
function writeSteadily() {
  const [ca, cert, key] = ['ca.crt', 'client.crt', 'client.key'].map((file) =>
    readFileSync(`${clone}/certs/client/${file}`),
  );
  let [writtenAtMs, longestMs] = [Date.now(), 0];
  const timer = setInterval(() => {
    longestMs = Math.max(longestMs, Date.now() - writtenAtMs);
    assert.ok(longestMs < writeGapMsMax, 'the cluster has stopped accepting writes');
    request('https://127.0.0.1:2379/v3/kv/put', { ca, cert, key, method: 'POST' }, (response) => {
      if (response.resume().statusCode === 200) writtenAtMs = Date.now();
    })
      .on('error', () => {})
      .end('{"key":"aw=="}');
  }, 250);
  return () => {
    clearInterval(timer);
    return longestMs;
  };
}

/**
 * Has etcdctl hold a lock with a TTL of 10 s through the Service. Its loss fails the test, and so does a pause in
 * writes. Returns the function that releases it.
 */
export async function holdLock(leasectl) {
  const args = [...clientFlags.split(' '), 'lock', '--ttl=10', 'held'];
  const holder = spawn(`${builtEtcdPath(cacheDir)}ctl`, args, {
    cwd: clone,
    env: {},
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const onLoss = () => assert.fail('etcdctl has lost its lock');
  holder.on('exit', onLoss);
  const key = String(await until(() => holder.stdout.read())).trim();
  const stopWriting = writeSteadily();
  return async () => {
    assert.equal((await leasectl('get --prefix --with-locks held/')).trim(), key);
    log(`etcdctl has kept its lock, and the longest time without a write was ${stopWriting()} ms`);
    holder.off('exit', onLoss).kill();
  };
}
