/** `npm run bench -- compare`: the same load on leasehold and on etcd, alternately. */
import { writeFileSync } from 'node:fs';
import type { Target } from '../choices.ts';
import { etcdFor } from '../etcd-program.ts';
import { isOwn, measuredByGo } from '../load/go-load.ts';
import { LoadProcess } from '../load/load.ts';
import type { Measured } from '../load/meter.ts';
import { progress } from '../row.ts';
import type { CompareOptions } from './arguments.ts';
import { type Cluster, type Clusters, leaderOf, onFreshClusters } from './clusters.ts';
import { type Compared, compared } from './figures.ts';
import { picture } from './picture.ts';
import { type RowSpec, rows } from './rows.ts';
import { jsonOf, markdownOf, simpleOf } from './write.ts';

/** Maximum attempts: a part is repeated if the leader changes during it. */
const triesMax = 3;

/** Prints the rows; returns whether all targets are met. */
export async function compare(options: CompareOptions): Promise<boolean> {
  const compares = options.check || options.svg !== undefined;
  const etcd = etcdFor(options.targets, compares ? 'together only' : 'alone too');
  const targets = options.targets.filter((target) => target === 'leasehold' || etcd !== undefined);
  const load = new LoadProcess();
  const found: Compared[] = [];
  try {
    for (const road of options.roads) {
      const specs = rows.filter((row) => row.road === road);
      for (const row of await onFreshClusters(targets, (clusters) => roadOn(load, clusters, specs, options))) {
        found.push(row);
        if (options.write === 'json') process.stdout.write(`${jsonOf(row)}\n`);
        else if (options.write === 'simple') process.stdout.write(simpleOf(row));
      }
    }
  } finally {
    load.end();
  }
  const other = `etcd ${etcd?.version}`;
  if (options.write === 'markdown') process.stdout.write(markdownOf(found, targets, other));
  if (options.svg !== undefined) writeFileSync(options.svg, picture(found, other));
  return found.every(({ holds }) => holds !== false);
}

async function roadOn(
  load: LoadProcess,
  clusters: Clusters,
  specs: readonly RowSpec[],
  options: CompareOptions,
): Promise<readonly Compared[]> {
  const found: Compared[] = [];
  for (const [at, spec] of specs.entries()) {
    const rounds: Partial<Record<Target, Measured[]>> = {};
    // The first round on new members is not counted, as their compilers and caches are still warming up.
    for (let round = at === 0 ? 0 : 1; round <= options.rounds; round++) {
      for (const [target, cluster] of clusters) {
        progress(`${spec.name}: ${target}, round ${round} of ${options.rounds}`, false);
        const measured = await oneRound(load, cluster, spec, options);
        if (round === 0) continue;
        rounds[target] ??= [];
        rounds[target].push(measured);
      }
    }
    found.push(compared(spec, rounds));
  }
  return found;
}

async function oneRound(
  load: LoadProcess,
  cluster: Cluster,
  { shape, on, warmSecondsMax }: RowSpec,
  { seconds, warmSeconds, load: maker }: CompareOptions,
): Promise<Measured> {
  for (let tries = 1; ; tries++) {
    const leader = await leaderOf(cluster);
    const part = {
      ...shape,
      endpoints: on === 'leader' ? [leader] : cluster.endpoints.filter((endpoint) => endpoint !== leader),
      pids: cluster.pids,
      warmSeconds: Math.min(warmSeconds, warmSecondsMax ?? warmSeconds),
      seconds,
    };
    const measured = await (maker === 'own' && isOwn(part) ? load.measure(part) : measuredByGo(part));
    if ((await leaderOf(cluster)) === leader || tries === triesMax) return measured;
    progress('the leader changed: measured again');
  }
}
