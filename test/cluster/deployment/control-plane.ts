/**
 * A Kubernetes API server, controller manager and scheduler on loopback, stored in a leasehold member. It starts
 * without nodes.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { root } from '../../../scripts/steps.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';

const programs = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl', 'helm'];

export function controlPlaneMissing() {
  const missing = programs.filter((program) => spawnSync(program, ['--help']).status !== 0);
  return missing.length === 0 ? undefined : `not on the PATH: ${missing.join(', ')}`;
}

function writeConfiguration(file, port) {
  const token = randomUUID();
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  writeFileSync(file('accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
  writeFileSync(file('tokens.csv'), `${token},admin,admin,system:masters\n`);
  const cluster = { server: `https://127.0.0.1:${port}`, 'certificate-authority': file('apiserver.crt') };
  const config = {
    clusters: [{ name: 'test', cluster }],
    users: [{ name: 'test', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace: 'default' } }],
    'current-context': 'test',
  };
  writeFileSync(file('kubeconfig'), JSON.stringify(config), { mode: 0o600 });
  return token;
}

/** `sh` runs a shell script against it in `cwd`. `onStop` registers cleanup, to be run in reverse order. */
export async function startControlPlane(onStop, cwd = root) {
  const store = await ProcessCluster.start({ members: 1, proxied: false });
  onStop(() => store.stop());
  await store.ready();
  const file = (name) => join(store.directory, name);
  const [port] = await freePorts(1);
  const token = writeConfiguration(file, port);
  const env = { PATH: process.env['PATH'], HOME: store.directory, KUBECONFIG: file('kubeconfig') };
  const sh = async (script) =>
    (await promisify(execFile)('sh', ['-ec', script], { env, cwd, timeout: 900_000 })).stdout;
  const start = (program, flags) => {
    const child = spawn(program, ['--bind-address=127.0.0.1', ...flags], { env, stdio: 'ignore' });
    onStop(() => child.kill('SIGKILL') && once(child, 'exit'));
  };
  start('kube-apiserver', [
    `--etcd-servers=http://${store.endpoints[0]}`,
    `--secure-port=${port}`,
    '--advertise-address=127.0.0.1',
    '--endpoint-reconciler-type=none',
    '--authorization-mode=RBAC',
    '--disable-admission-plugins=ServiceAccount,TaintNodesByCondition',
    `--cert-dir=${store.directory}`,
    `--token-auth-file=${file('tokens.csv')}`,
    '--service-account-issuer=https://127.0.0.1',
    `--service-account-key-file=${file('accounts.key')}`,
    `--service-account-signing-key-file=${file('accounts.key')}`,
  ]);
  const restrict = 'kubectl label namespace default pod-security.kubernetes.io/enforce=restricted';
  await retry(() => sh(`sleep 1; kubectl get --raw=/readyz; ${restrict}`), 90_000);
  const flags = [`--kubeconfig=${file('kubeconfig')}`, '--secure-port=0', '--leader-elect=false'];
  const controllers = 'statefulset,job,garbagecollector,pvc-protection,persistentvolume-binder,disruption';
  start('kube-controller-manager', [...flags, `--controllers=${controllers}`]);
  start('kube-scheduler', flags);
  return { sh, access: { port, token, ca: readFileSync(file('apiserver.crt')) } };
}
