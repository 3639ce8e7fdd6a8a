/** Formats and evaluates the results of `leasectl bench`. */

import { formatCount } from '../output/text.ts';
import type { LoadReport } from './load.ts';

export interface WorkloadResult {
  readonly name: string;
  readonly report: LoadReport;
}

/** The same limit as in `check perf`. A slower renewal puts short leases at risk. */
const slowestSecondsMax = 0.5;
/** Above this event loop utilization, leasectl itself is the bottleneck. */
const utilizationMax = 0.9;

export const nameWidth = 20;
const quantiles = [0.5, 0.99, 0.999];
const titles = ['REQ/s', ...quantiles.map((quantile) => `${quantile * 100} %`), 'SLOWEST', 'FAILED'];

export const headerRow = formatRow('', titles);

export function formatResult({ name, report }: WorkloadResult): string {
  const { perSecond, latenciesS } = report;
  const times = [...quantiles.map((quantile) => percentile(latenciesS, quantile)), latenciesS.at(-1)].map((seconds) =>
    seconds === undefined ? '-' : formatMs(seconds),
  );
  return formatRow(name, [formatRate(perSecond), ...times, formatCount(countFailures(report))]);
}

/** Returns the statistics for machine-readable output. Latencies are in milliseconds. */
export function summarize({ name, report }: WorkloadResult) {
  const { perSecond, latenciesS, errors } = report;
  const ms = (quantile: number): number => roundToThousandths((percentile(latenciesS, quantile) ?? 0) * 1_000);
  return {
    name,
    calls: latenciesS.length,
    perSecond: roundToThousandths(perSecond),
    ms: { p50: ms(0.5), p90: ms(0.9), p99: ms(0.99), 'p99.9': ms(0.999), slowest: ms(1) },
    errors: Object.fromEntries(errors),
  };
}

/**
 * Returns whether the run passed, and its summary lines. `utilization` is the fraction of the run during which this
 * process was busy.
 */
export function evaluate(
  results: readonly WorkloadResult[],
  utilization: number,
): { ok: boolean; says: readonly string[] } {
  const says = results.flatMap(({ name, report: { errors, latenciesS } }) => {
    const slowest = latenciesS.at(-1) ?? 0;
    const failed = [...errors].map(([text, count]) => `${name}: ${formatCount(count)} failed: ${text}`);
    return slowest > slowestSecondsMax ? [...failed, `${name}: took up to ${slowest.toFixed(1)} s`] : failed;
  });
  const ok = says.length === 0;
  says.push(
    ok ? `OK: no request failed, and none took over ${slowestSecondsMax} s.` : 'Run leasectl doctor to find the cause.',
  );
  if (utilization > utilizationMax) {
    says.push('leasectl was CPU-bound, so the cluster may be faster: run it on several machines at once.');
  }
  return { ok, says };
}

/** `sorted` is in ascending order. */
function percentile(sorted: readonly number[], quantile: number): number | undefined {
  return sorted[Math.max(0, Math.ceil(sorted.length * quantile) - 1)];
}

function countFailures({ errors }: LoadReport): number {
  return [...errors.values()].reduce((sum, count) => sum + count, 0);
}

function formatRow(name: string, cells: readonly string[]): string {
  return `${name.padEnd(nameWidth)}${cells.map((cell) => cell.padStart(10)).join('')}`;
}

function formatMs(seconds: number): string {
  return `${(seconds * 1_000).toFixed(1)} ms`;
}

export function formatRate(perSecond: number): string {
  return perSecond < 10 ? perSecond.toFixed(1) : formatCount(Math.round(perSecond));
}

function roundToThousandths(value: number): number {
  return Math.round(value * 1_000) / 1_000;
}
