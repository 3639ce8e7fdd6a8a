/** The results of the matrix: which count as failures, and their Markdown table. */
import type { Effect } from './faults.ts';
import type { Row } from './rows.ts';

export interface Measurement {
  readonly lost: number;
  readonly renewalP99Ms: number;
  readonly leaderChanges: number;
  readonly effect: Effect;
  /** The longest event loop delay of the process that ran the row. */
  readonly hostPauseMs: number;
}

export type Outcome = Measurement | { readonly error: string };

export interface Result {
  readonly row: Row;
  readonly product: string;
  readonly outcome: Outcome;
}

/** A run that measured nothing fails for either product. Sessions that etcd loses are only reported. */
export function isFailure({ row, product, outcome }: Result): boolean {
  if ('error' in outcome) return true;
  return product === 'leasehold' && (outcome.lost > 0 || (row.stableLeader === true && outcome.leaderChanges > 0));
}

export function formatSummary({ row, product, outcome }: Result): string {
  if ('error' in outcome) return `${row.name}, ${product}: ${outcome.error}`;
  const [lost, p99, changes] = formatCells(outcome);
  const { count, unit } = outcome.effect;
  const warning =
    outcome.hostPauseMs > 500 ? `; the host is overloaded: it paused the run for ${outcome.hostPauseMs} ms` : '';
  return `${row.name}, ${product}: ${lost} lost, p99 ${p99}, ${changes} leader changes (${count} ${unit})${warning}`;
}

export function formatTable(rows: readonly Row[], products: readonly string[], results: readonly Result[]): string {
  const headings = products.flatMap((product) => [`${product}: sessions lost`, 'renewal p99', 'leader changes']);
  const cells = (row: Row, product: string): string[] =>
    formatCells(results.find((result) => result.row === row && result.product === product)?.outcome);
  return [
    ['row', 'fault, or calls in flight', ...headings],
    ['---', '---', ...headings.map(() => '---:')],
    ...rows.map((row) => [row.name, row.description, ...products.flatMap((product) => cells(row, product))]),
  ]
    .map((line) => `| ${line.join(' | ')} |\n`)
    .join('');
}

function formatCells(outcome: Outcome | undefined): string[] {
  if (outcome === undefined || 'error' in outcome) return ['no result', '', ''];
  return [
    String(outcome.lost),
    `${Math.ceil(outcome.renewalP99Ms).toLocaleString('en')} ms`,
    String(outcome.leaderChanges),
  ];
}
