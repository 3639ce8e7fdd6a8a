/**
 * Measures single requests with a delay between the members, which shows how many round trips each one needs. TCP
 * proxies add the delay, with a precision of about a millisecond. Clients connect directly.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../../../src/base/quantile.ts';
import { type Cluster, findLeader, withFreshClusters } from '../clusters.ts';
import { type Connection, withConnection } from '../connection.ts';
import { prepareTargets } from '../etcd-program.ts';
import type { Benchmark } from '../options.ts';
import { progress, table } from '../report.ts';
import { measureHandOff } from './stock.ts';

const key = Buffer.from('bench/key');
const value = Buffer.alloc(256);
const leaseId = 1n;
const ttlSeconds = 3_600n;
const steadyWriteIntervalMs = 5;

type Operation = (connection: Connection) => Promise<unknown>;

const read: Operation = (connection) => connection.call('range', { key });
const operations: Readonly<Record<string, Operation>> = {
  put: (connection) => connection.call('put', { key, value }),
  'linearizable read': read,
  grant: (connection) => connection.call('leaseGrant', { TTL: ttlSeconds }),
  renewal: (connection) => connection.call('leaseKeepAlive', { ID: leaseId }),
};

export const roundTrips: Benchmark = {
  summary: 'median latency of single requests with a delay between the members (needs Go)',
  defaults: { target: 'both', delay: 20, millis: 1_000 },
  async run({ target, delay, millis }) {
    const { targets } = prepareTargets(target);
    const rows = new Map<string, number[]>();
    await withFreshClusters(targets, { delayMs: delay }, async (clusters) => {
      for (const cluster of clusters) {
        for (const [name, ms] of await measure(cluster, millis)) rows.set(name, [...(rows.get(name) ?? []), ms]);
      }
    });
    return table(
      [`Round trip of ${2 * delay} ms`, ...targets.map((name) => `${name}, p50 ms`)],
      [...rows].map(([name, latencies]) => [name, ...latencies]),
    );
  },
};

async function measure(cluster: Cluster, durationMs: number): Promise<ReadonlyMap<string, number>> {
  progress(`measuring ${cluster.target}`);
  const leader = await findLeader(cluster);
  const follower = cluster.endpoints.find((endpoint) => endpoint !== leader) as string;
  await withConnection(leader, (connection) => connection.call('leaseGrant', { TTL: ttlSeconds, ID: leaseId }));
  const results = new Map<string, number>();
  for (const [name, operation] of Object.entries(operations)) {
    for (const [role, endpoint] of Object.entries({ leader, follower })) {
      results.set(`${name}, ${role}`, await medianLatency(endpoint, operation, durationMs));
    }
  }
  for (const [role, endpoint] of Object.entries({ leader, follower })) {
    const reads = medianLatency(endpoint, read, durationMs);
    const [ms] = await Promise.all([reads, writeSteadily(follower, durationMs)]);
    results.set(`linearizable read beside writes, ${role}`, ms);
  }
  if ((await findLeader(cluster)) !== leader) throw new Error(`the leader of ${cluster.target} changed; run it again`);
  return results.set('lock hand-off', (await measureHandOff(cluster)).msMedian);
}

/** Sends puts at intervals, without waiting for their responses. */
function writeSteadily(endpoint: string, durationMs: number): Promise<void> {
  return withConnection(endpoint, async (connection) => {
    const puts = Array.from({ length: durationMs / steadyWriteIntervalMs }, async (_, n) => {
      await sleep(n * steadyWriteIntervalMs);
      await connection.call('put', { key, value: key });
    });
    await Promise.all(puts);
  });
}

function medianLatency(endpoint: string, operation: Operation, durationMs: number): Promise<number> {
  return withConnection(endpoint, async (connection) => {
    const latencies: number[] = [];
    for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
      const sentMs = performance.now();
      await operation(connection);
      latencies.push(performance.now() - sentMs);
    }
    return median(latencies);
  });
}
