/**
 * Prints the memory that one operation of each workload allocates, as JSON. `memory.test.ts` gives the flags that it
 * needs: they keep V8 from collecting garbage or eliminating allocations meanwhile.
 */
import { budgets } from './budgets.ts';
import { CountedCluster } from './cluster.ts';
import { countedOperations, warmWaves, wavesByClients } from './count.ts';
import { workloads } from './workloads.ts';

const parts = 5;

async function measure({ workload, clients }) {
  const cluster = await CountedCluster.start();
  const waves = wavesByClients[clients];
  const wave = await workloads[workload](cluster, clients, warmWaves + waves);
  for (let n = 0; n < warmWaves; n++) await wave(n);
  await cluster.flushBackends();
  globalThis.gc();
  globalThis.gc();
  const marks = [process.memoryUsage()];
  for (let n = 1; n <= waves; n++) {
    await wave(warmWaves + n - 1);
    if (n % (waves / parts) === 0) marks.push(process.memoryUsage());
  }
  // V8 allocates for itself at times, so the cheapest part counts. The first lacks the followers' work, which lags by
  // one wave.
  const partBytes = Math.min(...marks.slice(2).map(({ heapUsed }, at) => heapUsed - marks[at + 1].heapUsed));
  const operations = countedOperations(clients);
  return {
    heapBytes: Math.round((parts * partBytes) / operations),
    bufferBytes: Math.round((marks[parts].arrayBuffers - marks[0].arrayBuffers) / operations),
  };
}

const results = {};
for (const budget of budgets) results[`${budget.workload} ${budget.clients}`] = await measure(budget);
process.stdout.write(JSON.stringify(results));
