/** Prints the function calls of a free lock in the client and three simulated members, beyond their idle work. */
import { Session } from 'node:inspector/promises';

const lockCount = 100;
const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true });
// Functions that were compiled earlier would not be counted.
const { TestCluster } = await import('../../../src/testing/test-cluster.ts');

/** Counts since the last call. The simulation's own code and Node's are left out. */
async function takeCount(): Promise<number> {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const functions = result.filter(({ url }) => /\/src\/(?!testing\/)/.test(url) && !url.includes('/node_modules/'));
  return functions.flatMap((script) => script.functions).reduce((sum, { ranges }) => sum + (ranges[0]?.count ?? 0), 0);
}

const cluster = await TestCluster.start({ seed: 1 });
const client = cluster.client();
async function lock(prefix: string): Promise<void> {
  for (let index = 0; index < lockCount; index++) {
    await cluster.until(client.lock(`${prefix}/${index}`, () => {}));
    await cluster.advance(50);
  }
}

await lock('first');
await takeCount();
const startMs = cluster.clock.monotonicMs();
await lock('invoice');
const busy = await takeCount();
await cluster.advance(cluster.clock.monotonicMs() - startMs);
console.log(Math.round((busy - (await takeCount())) / lockCount));
await cluster.stop();
