/**
 * Runs under `namespaces.sh`, with a folder and a number of rounds. Wipes and restarts each member in turn while a
 * client holds a lock and writes. Then wipes two while the third is down. Prints the results as JSON.
 */
import { FileCluster, startLoad } from './file-cluster.ts';

const [folder, rounds] = process.argv.slice(2);
const cluster = new FileCluster(folder, { n1: '10.0.0.1', n2: '10.0.0.2', n3: '10.0.0.3' });
try {
  await cluster.startAll();
  const load = await startLoad(cluster.client());
  const ids = new Set<bigint>();
  let slowestMs = 0;
  for (let round = 0; round < Number(rounds); round++) {
    for (const name of ['n1', 'n2', 'n3']) {
      await cluster.wipe(name);
      const startMs = performance.now();
      cluster.start(name);
      ids.add((await cluster.complete())[name]);
      slowestMs = Math.max(slowestMs, performance.now() - startMs);
    }
  }
  const { writes, failures } = await load.finish();

  await cluster.kill('n3');
  await cluster.wipe('n1', 'n2');
  for (const name of ['n1', 'n2']) cluster.start(name);
  const answer = await cluster
    .client({ timeout: '10s' })
    .get('key')
    .then(
      () => 'served',
      ({ code }) => code,
    );
  process.stdout.write(JSON.stringify({ ids: ids.size, slowestMs, writes, failures: failures.length, answer }));
} finally {
  await cluster.stop();
}
