/** Counts the work of a workload by running waves of concurrent operations on a fresh cluster. */
import { CountedCluster } from './cluster.ts';
import { type Counter, type Counters, zeroCounters } from './counters.ts';
import { type WorkloadName, workloads } from './workloads.ts';

/** The tested levels of concurrency. */
export const clientCounts = [1, 100] as const;
export type Clients = (typeof clientCounts)[number];

/** Warm-up waves are not counted, which excludes one-time setup. */
export const warmWaves = 10;
export const wavesByClients: Readonly<Record<Clients, number>> = { 1: 50, 100: 5 };

export function countedOperations(clients: Clients): number {
  return clients * wavesByClients[clients];
}

/**
 * Returns the cost per operation over all members. `extraWork` runs after each wave, to test that the counters detect
 * it.
 */
export async function countWork(
  name: WorkloadName,
  clients: Clients,
  extraWork?: (cluster: CountedCluster) => Promise<void>,
): Promise<Counters> {
  const cluster = await CountedCluster.start();
  const waves = wavesByClients[clients];
  const wave = await workloads[name](cluster, clients, warmWaves + waves);
  for (let n = 0; n < warmWaves; n++) await wave(n);
  await cluster.flushBackends();
  Object.assign(cluster.counters, zeroCounters());
  for (let n = 0; n < waves; n++) {
    await wave(warmWaves + n);
    await extraWork?.(cluster);
  }
  await cluster.flushBackends();
  const perOperation = zeroCounters();
  for (const counter of Object.keys(perOperation) as Counter[]) {
    perOperation[counter] = cluster.counters[counter] / countedOperations(clients);
  }
  return perOperation;
}
