/** Counts how often a serializable read misses a put just acknowledged elsewhere, on an otherwise idle cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, findLeader, withFreshClusters } from '../clusters.ts';
import { type Connection, withConnection } from '../connection.ts';
import { prepareTargets } from '../etcd-program.ts';
import type { Benchmark } from '../options.ts';
import { progress, table } from '../report.ts';

const pauseMs = 5;
/** The member that takes the put and the one that is read, as positions in a list that starts with the leader. */
const routes = [
  { name: 'put on the leader, read on a follower', writer: 0, reader: 1 },
  { name: 'put on a follower, read on the leader', writer: 1, reader: 0 },
  { name: 'put on a follower, read on the other', writer: 1, reader: 2 },
] as const;

export const freshness: Benchmark = {
  summary: 'serializable reads that miss the preceding put on another member',
  defaults: { target: 'both', rounds: 300, delay: 0 },
  async run({ target, rounds, delay }) {
    const { targets } = prepareTargets(target);
    const columns: (readonly number[])[] = [];
    await withFreshClusters(targets, delay > 0 ? { delayMs: delay } : {}, async (clusters) => {
      for (const cluster of clusters) columns.push(await measure(cluster, rounds));
    });
    const rows = routes.map(({ name }, row) => [name, ...columns.map((column) => column[row] as number)]);
    return table([`Misses in ${rounds} reads`, ...targets], rows);
  },
};

async function measure(cluster: Cluster, rounds: number): Promise<readonly number[]> {
  progress(`measuring ${cluster.target}`);
  const leader = await findLeader(cluster);
  const endpoints = [leader, ...cluster.endpoints.filter((endpoint) => endpoint !== leader)];
  const misses: number[] = [];
  for (const { name, writer, reader } of routes) {
    const count = await withConnection(endpoints[writer] as string, (writes) =>
      withConnection(endpoints[reader] as string, (reads) => countMisses(writes, reads, name, rounds)),
    );
    misses.push(count);
  }
  return misses;
}

async function countMisses(writes: Connection, reads: Connection, prefix: string, rounds: number): Promise<number> {
  // Connecting must not delay the first read.
  await reads.call('status', {});
  let misses = 0;
  for (let round = 0; round < rounds; round++) {
    const key = Buffer.from(`${prefix}/${round}`);
    await writes.call('put', { key, value: key });
    const { kvs } = await reads.call('range', { key, serializable: true });
    if (kvs.length === 0) misses++;
    await sleep(pauseMs);
  }
  return misses;
}
