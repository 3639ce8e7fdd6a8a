/** Runs a test on one in-memory member, in simulated time. */
import type { Client } from '../../src/client/client.ts';
import { type ClientProcess, TestCluster } from '../../src/testing/test-cluster.ts';

interface Simulation {
  readonly cluster: TestCluster;
  /** The process of `client`. */
  readonly host: ClientProcess;
  readonly client: Client;
  /** A client in another process. */
  readonly other: Client;
  /** The value or error of a promise, and the simulated milliseconds until it settled. */
  timed(promise: Promise<unknown>): Promise<{ value?: unknown; error?: unknown; ms: number }>;
}

export async function simulated(run: (simulation: Simulation) => Promise<void>): Promise<void> {
  await using cluster = await TestCluster.start({ members: 1 });
  const host = cluster.process();
  const timed = async (promise: Promise<unknown>) => {
    const startMs = cluster.clock.monotonicMs();
    const outcome = await promise.then(
      (value) => ({ value }),
      (error) => ({ error }),
    );
    return { ...outcome, ms: Math.round(cluster.clock.monotonicMs() - startMs) };
  };
  await cluster.until(() => run({ cluster, host, client: host.client(), other: cluster.client(), timed }), {
    within: '2h',
  });
}
