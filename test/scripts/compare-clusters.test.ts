/** `bench compare` leaves no cluster running. */
import { afterEach, expect, test, vi } from 'vitest';
import type { Target } from '../../scripts/bench/choices.ts';
import { type Cluster, onFreshClusters } from '../../scripts/bench/compare/clusters.ts';

afterEach(() => vi.restoreAllMocks());

const targets: readonly Target[] = ['leasehold', 'etcd'];

function clusterIn(running: Set<Target>, target: Target): Cluster {
  running.add(target);
  return { endpoints: [], pids: [], stop: async () => void running.delete(target) };
}

test('SIGINT ends the command only when a cluster that was still starting has stopped', async () => {
  const running = new Set<Target>();
  const atExit: [code: unknown, running: Target[]][] = [];
  vi.spyOn(process, 'exit').mockImplementation((code) => atExit.push([code, [...running]]) as never);
  const begin = async (target: Target): Promise<Cluster> => {
    const cluster = clusterIn(running, target);
    if (target === 'etcd') process.listeners('SIGINT').at(-1)?.('SIGINT');
    await new Promise(setImmediate);
    return cluster;
  };
  await onFreshClusters(targets, () => vi.waitFor(() => expect(atExit).toHaveLength(1)), begin);
  expect(atExit).toEqual([[130, []]]);
});

test('a cluster that fails to start stops the one before it', async () => {
  const running = new Set<Target>();
  const begin = async (target: Target): Promise<Cluster> => {
    if (target === 'etcd') throw new Error('no port');
    return clusterIn(running, target);
  };
  await expect(onFreshClusters(targets, async () => undefined, begin)).rejects.toThrow('no port');
  expect([...running]).toEqual([]);
});
