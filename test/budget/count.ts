/** Counts the work of a road: so many operations at a time, several times over, on a cluster of its own. */
import { CountedCluster } from './cluster.ts';
import { type Counter, type Counters, noWork } from './counters.ts';
import { type RoadName, roads } from './roads.ts';

/** Operations at the same time: one client, or a hundred. */
export const clientCounts = [1, 100] as const;
export type Clients = (typeof clientCounts)[number];

/** Uncounted before, so that what is made once is made. */
const warmWaves = 10;
const wavesOf: Readonly<Record<Clients, number>> = { 1: 50, 100: 5 };

/** That are counted. */
export function operationsOf(clients: Clients): number {
  return clients * wavesOf[clients];
}

/** What an operation costs all members together. `spoil`, if given, runs after each wave, to show that counts tell. */
export async function count(
  name: RoadName,
  clients: Clients,
  spoil?: (cluster: CountedCluster) => Promise<void>,
): Promise<Counters> {
  const cluster = await CountedCluster.start();
  const waves = wavesOf[clients];
  const wave = await roads[name](cluster, clients, warmWaves + waves);
  for (let n = 0; n < warmWaves; n++) await wave(n);
  await cluster.writeImages();
  Object.assign(cluster.counters, noWork());
  for (let n = 0; n < waves; n++) {
    await wave(warmWaves + n);
    await spoil?.(cluster);
  }
  await cluster.writeImages();
  const perOperation = noWork();
  for (const counter of Object.keys(perOperation) as Counter[])
    perOperation[counter] = cluster.counters[counter] / operationsOf(clients);
  return perOperation;
}
