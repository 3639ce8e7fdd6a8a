/** What a put costs the members that makes its own lease and ends that of the value before, beside one whose lease is there. */
import type { ProcessCluster } from '../../cluster/cluster.ts';
import type { Row } from './row.ts';
import { figuresOf, sideBySide } from './side-by-side.ts';

const timesMax = 1.3;
const withLease = { kind: 'putLease', connections: 20, clients: 100 } as const;

export async function putTtl(cluster: ProcessCluster, seconds: number): Promise<Row> {
  const { means, cpuTimes } = await sideBySide(cluster, [withLease, { ...withLease, kind: 'putTtl' }], seconds);
  const [lease, ttl] = means;
  const name = `a put with a TTL takes at most ${timesMax} times the CPU of one with a lease`;
  return {
    road: 'put-ttl: 256 B, 100 clients',
    figures: figuresOf({ lease, ttl }),
    checks: [{ name, ok: cpuTimes <= timesMax, seen: cpuTimes }],
  };
}
