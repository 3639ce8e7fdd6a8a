/** The servers' maximum throughput, with a load generator that uses little CPU. */
import { type Cluster, findLeader } from '../clusters.ts';
import { measureWithGo } from '../load/go-load.ts';
import { JobProcess } from '../load/job-process.ts';
import type { LoadSpec } from '../load/measure.ts';
import type { Measurement } from '../load/meter.ts';
import type { Benchmark } from '../options.ts';
import { compare } from './compare.ts';

type Workload = Pick<LoadSpec, 'kind' | 'connections' | 'clients' | 'window' | 'watchers'> & {
  readonly followers?: true;
};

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
    const generator = new JobProcess<LoadSpec, Measurement>(new URL('../load/load-process.ts', import.meta.url));
    const seconds = options.millis / 1_000;
    const measure = async (cluster: Cluster, workload: Workload): Promise<Measurement> => {
      const leader = await findLeader(cluster);
      const endpoints = workload.followers ? cluster.endpoints.filter((endpoint) => endpoint !== leader) : [leader];
      const spec = { ...workload, endpoints, pids: cluster.pids, warmSeconds: seconds / 2, seconds };
      const result = await (options.load === 'own' ? generator.run(spec) : measureWithGo(spec));
      if (result.errors > 0) throw new Error(`${result.errors} requests failed: ${result.firstError}`);
      return result;
    };
    const entries = Object.entries(workloads).map(
      ([name, workload]) => [name, { measure: (cluster: Cluster) => measure(cluster, workload) }] as const,
    );
    return compare({ workloads: Object.fromEntries(entries) }, options).finally(() => generator.end());
  },
};
