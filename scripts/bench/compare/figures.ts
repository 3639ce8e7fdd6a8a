/** Summarizes the measurements of leasehold and etcd. */
import { median } from '../../../src/base/quantile.ts';
import type { Target } from '../options.ts';
import { medianWithRange, table } from '../report.ts';

export interface Sample {
  readonly operations: number;
  readonly seconds: number;
  readonly msMedian: number;
  readonly msP99: number;
  /** The sum over all members. */
  readonly memberCpuSeconds: number;
}

export interface Round extends Sample {
  /** The largest resident set of any member during the round. */
  readonly memoryMib: number;
}

export interface Comparison {
  readonly name: string;
  /** Replaces throughput for a workload whose clients set the pace. */
  readonly compareBy?: 'latency' | 'cpu' | undefined;
  /** Empty for a target that was not measured. */
  readonly rounds: Readonly<Record<Target, readonly Round[]>>;
}

export interface IdleUsage {
  readonly target: Target;
  /** The average per member, in percent of one core. */
  readonly cpuPercent: number;
  /** The largest resident set of any member. */
  readonly memoryMib: number;
  /** The largest private memory of any member. */
  readonly privateMib: number;
}

type Figure = (round: Round) => number;

const throughput: Figure = ({ operations, seconds }) => operations / seconds;
const cpuMicros: Figure = ({ memberCpuSeconds, operations }) => (memberCpuSeconds * 1e6) / operations;

const columns: Readonly<Record<string, Figure>> = {
  'Ops/s': throughput,
  'p50 ms': ({ msMedian }) => msMedian,
  'p99 ms': ({ msP99 }) => msP99,
  'CPU µs/op': cpuMicros,
  'Memory MiB': ({ memoryMib }) => memoryMib,
};

/** Leasehold's figure divided by etcd's, for each round, as the machine's speed drifts between them. */
function ratios({ rounds }: Comparison, figure: Figure): readonly number[] {
  return rounds.leasehold.map((ours, round) => figure(ours) / figure(rounds.etcd[round] as Round));
}

function speedRatios(result: Comparison): readonly number[] {
  return ratios(result, result.compareBy === 'latency' ? ({ msMedian }) => 1 / msMedian : throughput);
}

/** Above 1 if leasehold is faster. Undefined if only CPU time is compared. */
export function speedRatio(result: Comparison): number | undefined {
  return result.compareBy === 'cpu' ? undefined : median(speedRatios(result));
}

/** Below 1 if leasehold uses less CPU time per operation. */
export function cpuRatio(result: Comparison): number {
  return median(ratios(result, cpuMicros));
}

function ratioCells(result: Comparison): readonly string[] {
  const speed = result.compareBy === 'cpu' ? '' : medianWithRange(speedRatios(result));
  return [speed, medianWithRange(ratios(result, cpuMicros))];
}

export function comparisonTable(results: readonly Comparison[], targets: readonly Target[]): string {
  const rows = results.flatMap((result) =>
    targets.map((target, index) => [
      index === 0 ? result.name : '',
      target,
      ...Object.values(columns).map((figure) => median(result.rounds[target].map(figure))),
      ...(index === 0 && targets.length > 1 ? ratioCells(result) : ['', '']),
    ]),
  );
  return table(['Workload', 'Server', ...Object.keys(columns), 'Speed ratio', 'CPU ratio'], rows);
}

export function idleTable(idle: readonly IdleUsage[]): string {
  const rows = idle.map(({ target, cpuPercent, memoryMib, privateMib }) => [target, cpuPercent, memoryMib, privateMib]);
  return table(['Idle member', 'CPU %', 'Memory MiB', 'Private MiB'], rows);
}
