/** Runs the same workloads on leasehold and on etcd, alternating between them. */
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, withFreshClusters } from '../clusters.ts';
import { prepareTargets } from '../etcd-program.ts';
import { type Options, select, UsageError } from '../options.ts';
import { cpuSeconds, privateMib, residentMib } from '../process-stats.ts';
import { progress } from '../report.ts';
import { renderChart } from './chart.ts';
import { type Comparison, comparisonTable, type IdleUsage, idleTable, type Round, type Sample } from './figures.ts';
import { type FootprintLoad, measureFootprint } from './footprint.ts';

export interface Workload extends Pick<Comparison, 'compareBy'> {
  /** Overrides --rounds. */
  readonly rounds?: number;
  measure(cluster: Cluster): Promise<Sample>;
}

interface Suite {
  readonly workloads: Readonly<Record<string, Workload>>;
  prepare(cluster: Cluster): Promise<void>;
  readonly footprint: FootprintLoad;
}

const idleSettleSeconds = 30;
const idleSeconds = 15;
const memoryPollMs = 250;

/** Returns the results as Markdown. All workloads use the same clusters, in order. The footprint has its own. */
export async function compare({ workloads, prepare, footprint }: Suite, options: Options): Promise<string> {
  const { target, only, rounds, security, svg } = options;
  if (svg !== '' && target !== 'both') throw new UsageError('--svg needs --target=both');
  const names = select(['idle', ...Object.keys(workloads), 'footprint'], only);
  const { targets, etcd } = prepareTargets(target);
  // Node.js would load these certificates at every start, and none of the processes needs them.
  delete process.env['NODE_EXTRA_CA_CERTS'];
  const network = { tls: security === 'tls' };
  const tables: string[] = [];
  await withFreshClusters(targets, network, async (clusters) => {
    for (const cluster of clusters) await prepare(cluster);
    const idle = names.includes('idle') ? await Promise.all(clusters.map(measureIdle)) : [];
    const results: Comparison[] = [];
    for (const [name, workload] of Object.entries(workloads)) {
      if (names.includes(name)) results.push(await alternate(name, workload, clusters, workload.rounds ?? rounds));
    }
    if (svg !== '') writeFileSync(svg, renderChart(results, idle, etcd));
    if (idle.length > 0) tables.push(idleTable(idle));
    if (results.length > 0) tables.push(comparisonTable(results, targets));
  });
  if (names.includes('footprint')) {
    tables.push(await withFreshClusters(targets, network, (clusters) => measureFootprint(clusters, footprint, rounds)));
  }
  return tables.join('\n');
}

async function measureIdle({ target, pids }: Cluster): Promise<IdleUsage> {
  progress(`idle ${target}: ${idleSettleSeconds + idleSeconds} s`);
  await sleep(idleSettleSeconds * 1_000);
  const cpuBefore = cpuSeconds(pids);
  await sleep(idleSeconds * 1_000);
  const cpuPercent = (100 * (cpuSeconds(pids) - cpuBefore)) / idleSeconds / pids.length;
  return {
    target,
    cpuPercent,
    memoryMib: Math.max(...pids.map(residentMib)),
    privateMib: Math.max(...pids.map(privateMib)),
  };
}

async function alternate(
  name: string,
  workload: Workload,
  clusters: readonly Cluster[],
  count: number,
): Promise<Comparison> {
  const rounds = { leasehold: [] as Round[], etcd: [] as Round[] };
  for (let round = 1; round <= count; round++) {
    progress(`${name}: round ${round} of ${count}`);
    for (const cluster of clusters) rounds[cluster.target].push(await runRound(workload, cluster));
  }
  return { name, rounds, compareBy: workload.compareBy };
}

async function runRound(workload: Workload, cluster: Cluster): Promise<Round> {
  const memory = cluster.pids.map(residentMib);
  const timer = setInterval(() => memory.push(...cluster.pids.map(residentMib)), memoryPollMs);
  const sample = await workload.measure(cluster).finally(() => clearInterval(timer));
  return { ...sample, memoryMib: Math.max(...memory) };
}
