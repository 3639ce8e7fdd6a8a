/** The servers' maximum throughput, with a load generator that uses little CPU. */
import { type Cluster, leaderOf } from '../clusters.ts';
import { measuredByGo } from '../load/go-load.ts';
import { JobProcess } from '../load/load.ts';
import type { Measured } from '../load/meter.ts';
import type { Part } from '../load/part.ts';
import type { Benchmark } from '../options.ts';
import { compare } from './compare.ts';

type Workload = Pick<Part, 'kind' | 'connections' | 'clients' | 'window' | 'watchers'> & { readonly followers?: true };

const hundred = { connections: 20, clients: 100 };
const streams = { connections: 16, clients: 16, window: 64 };

/** Grants come last, because their leases remain and the faster server would be left with more. */
const workloads: Readonly<Record<string, Workload>> = {
  'keep-alive, 16 streams': { kind: 'keepAlive', ...streams },
  'keep-alive through followers': { kind: 'keepAlive', ...streams, followers: true },
  'linearizable read, 100 clients': { kind: 'range', ...hundred },
  'put with a lease, 100 clients': { kind: 'putLease', ...hundred },
  'watch events, 100 watchers': { kind: 'watch', connections: 20, clients: 10, watchers: 100 },
  'lock transaction, 100 clients': { kind: 'lock', ...hundred },
  'grant, 100 clients': { kind: 'grant', ...hundred },
};

export const peak: Benchmark = {
  summary: 'maximum throughput, with requests sent directly to the leader',
  defaults: { target: 'both', rounds: 3, millis: 1_500, load: 'own', only: '', svg: '' },
  async run(options) {
    const generator = new JobProcess<Part, Measured>(new URL('../load/load-process.ts', import.meta.url));
    const seconds = options.millis / 1_000;
    const measure = async (cluster: Cluster, workload: Workload): Promise<Measured> => {
      const leader = await leaderOf(cluster);
      const endpoints = workload.followers ? cluster.endpoints.filter((endpoint) => endpoint !== leader) : [leader];
      const part = { ...workload, endpoints, pids: cluster.pids, warmSeconds: seconds / 2, seconds };
      const measured = await (options.load === 'own' ? generator.run(part) : measuredByGo(part));
      if (measured.errors > 0) throw new Error(`${measured.errors} requests failed: ${measured.firstError}`);
      return measured;
    };
    return compare(workloads, measure, options).finally(() => generator.end());
  },
};
