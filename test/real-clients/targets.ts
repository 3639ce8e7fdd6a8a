/** Starts the leasehold and etcd clusters that third-party clients are tested against. */
import { spawnSync } from 'node:child_process';
import { type ClusterSettings, ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { asTarget, startEtcd, type Target } from '../support/etcd-cluster.ts';

/** Returns a reason to skip the suite if any of the packages is not installed. */
export function checkPackages(packages: Readonly<Record<string, readonly string[]>>): string | undefined {
  const absent = Object.entries(packages)
    .filter(([, [command = '', ...args]]) => spawnSync(command, args, { stdio: 'ignore' }).status !== 0)
    .map(([name]) => name);
  return absent.length === 0 ? undefined : `not installed: ${absent.join(', ')} (Debian packages)`;
}

/** Debian packages, each with a command that succeeds if it is installed. */
export const debian = {
  'etcd-server': ['etcd', '--version'],
  'etcd-client': ['etcdctl', 'version'],
  'golang-go': ['go', 'version'],
  'golang-etcd-server-dev': ['test', '-d', '/usr/share/gocode/src/go.etcd.io/etcd/clientv3'],
  'python3-etcd3': ['/usr/bin/python3', '-c', 'import etcd3'],
} as const;

/** Starts a leasehold cluster, by default of three members. */
export async function startLeasehold(
  settings: ClusterSettings = {},
): Promise<Target & { readonly cluster: ProcessCluster }> {
  const cluster = await ProcessCluster.start({ proxied: false, ...settings });
  try {
    await cluster.ready();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return asTarget(cluster, () => cluster.ready());
}

/** Starts a leasehold cluster and an etcd cluster concurrently. */
export async function startBoth(
  flags: readonly string[] = [],
): Promise<{ readonly ours: Target & { readonly cluster: ProcessCluster }; readonly etcd: Target }> {
  const [ours, etcd] = await Promise.allSettled([
    startLeasehold({ flags: [...flags, etcdRevisions] }),
    startEtcd(flags),
  ]);
  if (ours.status === 'fulfilled' && etcd.status === 'fulfilled') return { ours: ours.value, etcd: etcd.value };
  if (ours.status === 'fulfilled') await ours.value.stop();
  if (etcd.status === 'fulfilled') await etcd.value.stop();
  throw ours.status === 'rejected' ? ours.reason : (etcd as PromiseRejectedResult).reason;
}
