/**
 * `npm run bench -- busy-client`: a lock per request in a busy Node.js service. 100 requests run at a time, and other
 * work takes 5 ms of each iteration of the event loop. A hand-off lasts from the end of one holder's work to the start
 * of the next holder's.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Etcd3, EtcdLockFailedError } from 'etcd3';
import { Client } from '../../src/client/client.ts';
import { type Cluster, withFreshClusters } from './clusters.ts';
import { prepareTargets } from './etcd-program.ts';
import { type Benchmark, select } from './options.ts';
import { progress, type Row, table } from './report.ts';

const requests = 100;
const otherWorkMs = 5;
/** Two requests share each of the first `pairs` names. The others have names of their own. */
const workloads = {
  'One pair, 5 ms': { pairs: 1, holdMs: 5 },
  '50 pairs, 5 ms': { pairs: 50, holdMs: 5 },
  '50 pairs, 300 ms': { pairs: 50, holdMs: 300 },
};
type WorkloadName = keyof typeof workloads;

interface Locker {
  withLock(name: string, work: () => Promise<void>): Promise<unknown>;
  close(): unknown;
}

export const busyClient: Benchmark = {
  summary: "lock hand-offs in a busy Node.js process, beside npm's etcd3 on etcd",
  defaults: { target: 'both', millis: 20_000, only: '' },
  async run({ target, millis, only }) {
    const rows: Row[] = [];
    const { targets } = prepareTargets(target);
    for (const name of select(Object.keys(workloads) as WorkloadName[], only)) {
      for (const each of targets) {
        progress(`${name}, ${each}`);
        const figures = await withFreshClusters([each], {}, ([cluster]) =>
          measure(connect(cluster as Cluster), name, millis),
        );
        rows.push([name, each === 'etcd' ? 'etcd3 on etcd' : each, ...figures]);
      }
    }
    return table(['Contention and hold time', 'Client', 'Locks/s', 'Hand-offs', 'p50 (ms)', 'p99 (ms)'], rows);
  },
};

function connect({ target, endpoints }: Cluster): Locker {
  if (target === 'leasehold') {
    const client = new Client({ endpoints, timeout: '30s' });
    return { withLock: (name, work) => client.lock(name, work), close: () => client.close() };
  }
  const client = new Etcd3({ hosts: [...endpoints] });
  // Its lock does not wait, so a request retries without a pause.
  const withLock: Locker['withLock'] = (name, work) =>
    client
      .lock(name)
      .do(work)
      .catch((error) => (error instanceof EtcdLockFailedError ? withLock(name, work) : Promise.reject(error)));
  return { withLock, close: () => client.close() };
}

async function measure(locker: Locker, workload: WorkloadName, millis: number): Promise<Row> {
  const { pairs, holdMs } = workloads[workload];
  const word = new Int32Array(new SharedArrayBuffer(4));
  const otherWork = setInterval(() => Atomics.wait(word, 0, 0, otherWorkMs), 1);
  // The time before this is a warm-up.
  const startMs = performance.now() + millis / 4;
  const handOffsMs: number[] = [];
  let locks = 0;
  const repeat = async (contenders: number): Promise<void> => {
    while (performance.now() < startMs + millis) {
      const name = `order/${crypto.randomUUID()}`;
      let releasedMs = 0;
      const work = async (): Promise<void> => {
        if (releasedMs >= startMs) handOffsMs.push(performance.now() - releasedMs);
        await sleep(holdMs);
        releasedMs = performance.now();
        if (releasedMs >= startMs && releasedMs < startMs + millis) locks++;
      };
      await Promise.all(Array.from({ length: contenders }, () => locker.withLock(name, work)));
    }
  };
  try {
    await Promise.all(Array.from({ length: requests - pairs }, (_, index) => repeat(index < pairs ? 2 : 1)));
  } finally {
    clearInterval(otherWork);
    await locker.close();
  }
  handOffsMs.sort((a, b) => a - b);
  const percentile = (ratio: number): number => handOffsMs[Math.ceil(ratio * handOffsMs.length) - 1] ?? Number.NaN;
  return [(locks * 1_000) / millis, handOffsMs.length, percentile(0.5), percentile(0.99)];
}
