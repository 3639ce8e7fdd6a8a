/** The results of the matrix: which count as failures, and their Markdown table. */
import type { Effect } from './faults.ts';
import type { Row } from './rows.ts';

/** A lease that was granted when the load started, and never renewed. */
export interface AbandonedLease {
  readonly ttlMs: number;
  readonly hasExpired: boolean;
  /** The time from the grant's response until a watcher saw the expiry, or else until the row ended. */
  readonly lifetimeMs: number;
  /** The longest call of the load, which measures the work that is admitted at a time. */
  readonly slowestCallMs: number;
}

export interface Measurement {
  readonly lost: number;
  readonly renewalP99Ms: number;
  readonly leaderChanges: number;
  readonly effects: readonly Effect[];
  readonly abandoned: AbandonedLease | undefined;
  /** The longest event loop delay of the process that ran the row. */
  readonly hostPauseMs: number;
}

export type Outcome = Measurement | { readonly error: string };

export interface Result {
  readonly row: Row;
  readonly product: string;
  readonly outcome: Outcome;
}

/** The part of the bound on expiry that does not depend on the load. */
const expirySlackMs = 2_000;

/**
 * The admitted work counts twice: the leader may be applying it when the lease is due, and the expiry is applied after
 * what followed.
 */
function lifetimeMsMax({ ttlMs, slowestCallMs }: AbandonedLease): number {
  return ttlMs + expirySlackMs + 2 * slowestCallMs;
}

/** A run that measured nothing fails for either product. etcd's lost sessions and late expiries are only reported. */
export function isFailure({ row, product, outcome }: Result): boolean {
  if ('error' in outcome) return true;
  const { lost, leaderChanges, abandoned } = outcome;
  const isLate = abandoned !== undefined && (!abandoned.hasExpired || abandoned.lifetimeMs > lifetimeMsMax(abandoned));
  return product === 'leasehold' && (lost > 0 || isLate || (row.stableLeader === true && leaderChanges > 0));
}

export function formatSummary({ row, product, outcome }: Result): string {
  if ('error' in outcome) return `${row.name}, ${product}: ${outcome.error}`;
  const [lost, p99, changes] = formatCells(outcome);
  const effects = outcome.effects.map(({ count, unit }) => `${count} ${unit}`).join('; ');
  const expiry = outcome.abandoned === undefined ? '' : `; ${formatExpiry(outcome.abandoned)}`;
  const warning =
    outcome.hostPauseMs > 500 ? `; the host is overloaded: it paused the run for ${outcome.hostPauseMs} ms` : '';
  return `${row.name}, ${product}: ${lost} lost, p99 ${p99}, ${changes} leader changes (${effects})${expiry}${warning}`;
}

function formatExpiry(lease: AbandonedLease): string {
  const verb = lease.hasExpired ? 'expired' : 'was still alive';
  return `the abandoned lease ${verb} after ${lease.lifetimeMs} ms (at most ${lifetimeMsMax(lease)} ms)`;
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
