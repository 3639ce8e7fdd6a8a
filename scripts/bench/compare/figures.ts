/** Summarizes several rounds of one workload on leasehold and etcd. */
import { median } from '../../../src/base/quantile.ts';
import type { Measurement } from '../load/meter.ts';
import type { Target } from '../options.ts';
import { table } from '../report.ts';

export type Sample = Pick<Measurement, 'operations' | 'seconds' | 'msMedian' | 'msP99' | 'memberCpuSeconds'>;

export interface Comparison {
  readonly name: string;
  /** Empty for a target that was not measured. */
  readonly rounds: Readonly<Record<Target, readonly Sample[]>>;
}

type Figure = (sample: Sample) => number;

export const throughput: Figure = ({ operations, seconds }) => operations / seconds;
export const cpuMicros: Figure = ({ memberCpuSeconds, operations }) => (memberCpuSeconds * 1e6) / operations;

/** Leasehold's figure divided by etcd's: the median over the rounds, because the machine's speed drifts between them. */
export function ratio({ rounds }: Comparison, figure: Figure): number {
  return median(rounds.leasehold.map((ours, round) => figure(ours) / figure(rounds.etcd[round] as Sample)));
}

export function comparisonTable(results: readonly Comparison[], targets: readonly Target[]): string {
  const figures: Figure[] = [throughput, ({ msMedian }) => msMedian, ({ msP99 }) => msP99, cpuMicros];
  const rows = results.flatMap((result) =>
    targets.map((target, index) => [
      index === 0 ? result.name : '',
      target,
      ...figures.map((figure) => median(result.rounds[target].map(figure))),
      ...[throughput, cpuMicros].map((figure) => (index === 0 && targets.length > 1 ? ratio(result, figure) : '')),
    ]),
  );
  return table(['Workload', 'Server', 'Ops/s', 'p50 ms', 'p99 ms', 'CPU µs/op', 'Throughput ratio', 'CPU ratio'], rows);
}
