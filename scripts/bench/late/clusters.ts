/** Starts three new members of leasehold or etcd, with the same interface for faults. They end with the benchmark, also on Ctrl-C. */

import { startOurs } from '../../../test/real-clients/targets.ts';
import { type Target as Cluster, EtcdCluster } from '../../../test/support/etcd-cluster.ts';
import type { Target } from '../options.ts';
import { whileRunning } from '../while-running.ts';

export function onFresh<T>(target: Target, work: (cluster: Cluster) => Promise<T>): Promise<T> {
  return whileRunning<Cluster, T>([() => (target === 'etcd' ? EtcdCluster.start() : ours())], work);
}

async function ours(): Promise<Cluster> {
  const { cluster, ...target } = await startOurs();
  // Does not wait until it serves, as the other members may be killed before.
  return { ...target, restart: async (member) => cluster.members[member]?.start() };
}
