/** Starts a three-member leasehold or etcd cluster behind a common fault injection interface, and stops it after the benchmark. */

import { startLeasehold } from '../../../test/real-clients/targets.ts';
import { type Target as Cluster, startEtcd } from '../../../test/support/etcd-cluster.ts';
import type { Target } from '../options.ts';
import { withClusters } from '../with-clusters.ts';

export function withFreshCluster<T>(target: Target, work: (cluster: Cluster) => Promise<T>): Promise<T> {
  return withClusters<Cluster, T>([() => (target === 'etcd' ? startEtcd() : startLeaseholdCluster())], work);
}

async function startLeaseholdCluster(): Promise<Cluster> {
  const { cluster, ...target } = await startLeasehold();
  // A restart does not wait until the member serves, because the other members may be killed first.
  return { ...target, restart: async (member) => cluster.members[member]?.start() };
}
