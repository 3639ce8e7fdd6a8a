/** Runs the same workloads on leasehold and on etcd, alternating between them. */
import { writeFileSync } from 'node:fs';
import { type Cluster, type Clusters, withFreshClusters } from '../clusters.ts';
import { prepareTargets } from '../etcd-program.ts';
import { type Options, select, UsageError } from '../options.ts';
import { progress } from '../report.ts';
import { renderChart } from './chart.ts';
import { type Comparison, comparisonTable, type Sample } from './figures.ts';

/** Returns the results as Markdown. All workloads use the same clusters, in order. */
export async function compare<Workload>(
  workloads: Readonly<Record<string, Workload>>,
  measure: (cluster: Cluster, workload: Workload) => Promise<Sample>,
  { target, only, rounds, svg }: Options,
): Promise<string> {
  if (svg !== '' && target !== 'both') throw new UsageError('--svg needs --target=both');
  const names = select(Object.keys(workloads), only);
  const { targets, etcd } = prepareTargets(target);
  const results: Comparison[] = [];
  await withFreshClusters(targets, async (clusters) => {
    for (const name of names)
      results.push(await alternate(name, clusters, rounds, (cluster) => measure(cluster, workloads[name] as Workload)));
  });
  if (svg !== '') writeFileSync(svg, renderChart(results, etcd));
  return comparisonTable(results, targets);
}

async function alternate(
  name: string,
  clusters: Clusters,
  count: number,
  measure: (cluster: Cluster) => Promise<Sample>,
): Promise<Comparison> {
  const rounds = { leasehold: [] as Sample[], etcd: [] as Sample[] };
  for (let round = 1; round <= count; round++) {
    progress(`${name}: round ${round} of ${count}`);
    for (const [target, cluster] of clusters) rounds[target].push(await measure(cluster));
  }
  return { name, rounds };
}
