/** Starts the two clusters to compare in the same way: three members on free loopback ports, with data under the same temporary folder. */
import { setTimeout as pause } from 'node:timers/promises';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { metric } from '../../cluster/launcher/member-process.ts';
import { EtcdCluster } from '../../test/support/etcd-cluster.ts';
import type { Target } from './options.ts';
import { withClusters } from './with-clusters.ts';

export interface Cluster {
  readonly endpoints: readonly string[];
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

/** The default of 2 GiB, in both systems, soon fills with history at this rate. */
const flags = ['--quota-backend-bytes=8000000000'];
const leaderTriesMax = 400;

async function start(target: Target): Promise<Cluster> {
  if (target === 'etcd') {
    const cluster = await EtcdCluster.start(flags);
    return { endpoints: cluster.endpoints, pids: cluster.pids().map(({ pid }) => pid), stop: () => cluster.stop() };
  }
  const cluster = await ProcessCluster.start({ members: 3, proxied: false, flags });
  try {
    await cluster.ready();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return { endpoints: cluster.endpoints, pids: cluster.members.map(({ pid }) => pid), stop: () => cluster.stop() };
}

export type Clusters = ReadonlyMap<Target, Cluster>;

/** Starts new clusters, and stops them after the work, also on Ctrl-C. */
export function withFreshClusters<T>(targets: readonly Target[], work: (clusters: Clusters) => Promise<T>): Promise<T> {
  const starts = targets.map((target) => () => start(target));
  return withClusters(starts, (...clusters) =>
    work(new Map(targets.map((target, index) => [target, clusters[index] as Cluster]))),
  );
}

/** Runs `work` on a new leasehold cluster. */
export function withLeasehold<T>(members: number, work: (cluster: ProcessCluster) => Promise<T>): Promise<T> {
  return withClusters([() => ProcessCluster.start({ members, proxied: false, flags })], async (cluster) => {
    await cluster.ready();
    return work(cluster);
  });
}

/** The endpoint of the member that reports itself as leader. */
export async function findLeader({ endpoints }: Cluster): Promise<string> {
  for (let tries = 0; tries < leaderTriesMax; tries++) {
    for (const endpoint of endpoints) if ((await metric({ endpoint }, 'etcd_server_is_leader')) === 1) return endpoint;
    await pause(25);
  }
  throw new Error(`none of ${endpoints.join(', ')} leads`);
}
