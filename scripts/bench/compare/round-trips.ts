/**
 * Measures single requests with a delay between the members, which shows how many round trips each one needs. TCP proxies add the delay,
 * with a precision of about a millisecond. Clients connect directly.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../../../src/base/quantile.ts';
import { type Cluster, findLeader, withFreshClusters } from '../clusters.ts';
import { prepareTargets } from '../etcd-program.ts';
import { callOrThrow, withConnection } from '../load/calls.ts';
import { paths, requests } from '../load/messages.ts';
import type { Benchmark } from '../options.ts';
import { progress, table } from '../report.ts';
import { measureHandOff } from './stock.ts';

const key = Buffer.from('bench/key');
const leaseId = 1;
const ttlSeconds = 3_600;
const steadyWriteIntervalMs = 5;

const operations = [
  { name: 'put', path: paths.put, request: requests.put(key, Buffer.alloc(256)) },
  { name: 'linearizable read', path: paths.range, request: requests.range(key) },
  { name: 'grant', path: paths.grant, request: requests.grant(ttlSeconds) },
  { name: 'renewal', path: paths.keepAlive, request: requests.keepAliveById(leaseId) },
];

export const roundTrips: Benchmark = {
  summary: 'median latency of single requests with a delay between the members (needs Go)',
  defaults: { target: 'both', delay: 20, millis: 1_000 },
  async run({ target, delay, millis }) {
    const { targets } = prepareTargets(target);
    const rows = new Map<string, number[]>();
    await withFreshClusters(targets, { delayMs: delay }, async (clusters) => {
      for (const cluster of clusters)
        for (const [name, ms] of await measure(cluster, millis)) rows.set(name, [...(rows.get(name) ?? []), ms]);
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
  const grant = requests.grantWithId(ttlSeconds, leaseId);
  await withConnection(leader, (connection) => callOrThrow(connection, paths.grant, grant));
  const results = new Map<string, number>();
  for (const { name, path, request } of operations)
    for (const [role, endpoint] of Object.entries({ leader, follower }))
      results.set(`${name}, ${role}`, await medianLatency(endpoint, path, request, durationMs));
  for (const [role, endpoint] of Object.entries({ leader, follower })) {
    const reads = medianLatency(endpoint, paths.range, requests.range(key), durationMs);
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
      await callOrThrow(connection, paths.put, requests.put(key, key));
    });
    await Promise.all(puts);
  });
}

function medianLatency(endpoint: string, path: string, request: Buffer, durationMs: number): Promise<number> {
  return withConnection(endpoint, async (connection) => {
    const latencies: number[] = [];
    for (const endMs = performance.now() + durationMs; performance.now() < endMs; ) {
      const sentMs = performance.now();
      await callOrThrow(connection, path, request);
      latencies.push(performance.now() - sentMs);
    }
    return median(latencies);
  });
}
