/** Formats the progress and the results of a benchmark. */
import { availableParallelism, loadavg } from 'node:os';
import { median } from '../../src/base/quantile.ts';

export type Row = readonly (string | number)[];

/** Prints progress on stderr, so that results can be piped. Lines that are not `last` appear only on a terminal. */
export function progress(line: string, last = true): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${line}${last ? '\n' : ''}`);
  else if (last) process.stderr.write(`${line}\n`);
}

/** A Markdown table. */
export function table(header: Row, rows: readonly Row[]): string {
  return [header, header.map(() => '---'), ...rows].map((row) => `| ${row.map(format).join(' | ')} |\n`).join('');
}

function format(cell: string | number): string {
  if (typeof cell === 'string') return cell;
  return cell.toLocaleString('en', { maximumFractionDigits: cell >= 100 ? 0 : cell >= 10 ? 1 : 2 });
}

/** For example `1.3 (1.1–1.6)`. */
export function medianWithRange(values: readonly number[]): string {
  const range = values.length > 1 ? ` (${format(Math.min(...values))}–${format(Math.max(...values))})` : '';
  return `${format(median(values))}${range}`;
}

export function machineLine(): string {
  return `Node ${process.versions.node}, ${availableParallelism()} cores, load average ${loadavg()[0]?.toFixed(1)}\n`;
}
