/**
 * Measures the expiry delay when many leases, each with a key, are due together. The delay counts from one TTL after
 * the last renewal's response. A lease is early if it expires within one TTL of the request.
 */
import type { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { withLeasehold } from './clusters.ts';
import { type ExpiryDelays, runGoLoad } from './go-load.ts';
import type { Benchmark } from './options.ts';
import { progress, table } from './report.ts';

const connectionsPerMember = 4;

export const massExpiry: Benchmark = {
  summary: 'expiry delay when many leases, each with a key, expire together (needs Go)',
  defaults: { leases: 100_000, ttl: 60 },
  async run({ leases, ttl }) {
    const lags = await withLeasehold(3, (cluster) => expireTogether(cluster, leases, ttl));
    progress(`the renewals took ${lags.renewalMs} ms`);
    return table(
      ['Leases', 'Median delay, ms', 'Longest delay, ms', 'Expired early'],
      [[leases, lags.lateMsMedian, lags.lateMsMax, lags.early]],
    );
  },
};

export function expireTogether(
  { endpoints }: ProcessCluster,
  leases: number,
  ttlSeconds: number,
): Promise<ExpiryDelays> {
  const connections = connectionsPerMember * endpoints.length;
  return runGoLoad({ kind: 'massExpiry', endpoints, connections, leases, ttlSeconds });
}
