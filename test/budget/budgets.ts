/**
 * The maximum cost of one operation of each workload, summed over three members and measured in counted work rather
 * than time. Counts are exact, and byte limits have a small margin. Lower a row after an optimization, and give the
 * reason here when raising one.
 *
 * A write takes three messages per follower: the append, its response, and the leader's durable index
 * (docs/internals/follower-commit.md).
 */
import type { Clients } from './count.ts';
import type { Counter, Counters } from './counters.ts';
import type { WorkloadName } from './workloads.ts';

/** The counters, in the order of the values in each row. */
export const columns: readonly Counter[] = [
  'walEntries',
  'walSyncs',
  'walBytes',
  'backendBatches',
  'backendRecords',
  'backendBytes',
  'peerMessages',
  'peerBytes',
  'turns',
  'responses',
  'responseBytes',
  'writes',
];

export interface Budget {
  readonly workload: WorkloadName;
  /** The number of concurrent operations. */
  readonly clients: Clients;
  readonly max: Readonly<Record<Counter, number>>;
}

const row = (workload: WorkloadName, clients: Clients, ...max: readonly number[]): Budget => ({
  workload,
  clients,
  max: Object.fromEntries(columns.map((counter, at) => [counter, max[at] ?? 0])) as Record<Counter, number>,
});

// biome-ignore format: a table
export const budgets: readonly Budget[] = [
  row('grant', 1, 3, 3, 1536, 0.06, 0.18, 138, 6, 271, 7, 1, 43.05, 1),
  row('grant', 100, 0.03, 0.03, 108, 0.006, 0.102, 106, 0.06, 71.035, 0.07, 1, 43.05, 1),
  row('grant, follower', 1, 3, 3, 1536, 0.06, 0.18, 138, 7, 336, 9, 1, 43.05, 1),
  row('grant, follower', 100, 0.03, 0.03, 108, 0.006, 0.102, 106, 0.07, 104, 0.09, 1, 43.05, 1),
  row('put-lease', 1, 3, 3, 1536, 0.06, 3.06, 1011, 6, 844, 7, 1, 29.4, 1),
  row('put-lease', 100, 0.03, 0.03, 922, 0.006, 3.006, 997, 0.06, 643, 0.07, 1, 30.45, 1),
  row('lock', 1, 3, 3, 1536, 0.06, 3.06, 1011, 6, 966, 7, 1, 39.9, 1),
  row('lock', 100, 0.03, 0.03, 1106, 0.006, 3.006, 997, 0.06, 765, 0.07, 1, 42, 1),
  row('revoke', 1, 3, 3, 1536, 0.06, 3.18, 205, 6, 263, 7, 1, 29.4, 1),
  row('revoke', 100, 0.03, 0.03, 92.16, 0.006, 3.102, 192, 0.06, 60.535, 0.07, 1, 30.45, 1),
  row('time-to-live', 1, 0, 0, 0, 0, 0, 0, 4, 122, 4, 1, 61.95, 1),
  row('time-to-live', 100, 0, 0, 0, 0, 0, 0, 0.04, 1.218, 0.04, 1, 61.95, 1),
  row('range', 1, 0, 0, 0, 0, 0, 0, 4, 122, 4, 1, 340, 1),
  row('range', 100, 0, 0, 0, 0, 0, 0, 0.04, 1.218, 0.04, 1, 340, 1),
  row('range, follower', 1, 0, 0, 0, 0, 0, 0, 2, 62, 3, 1, 340, 1),
  row('range, follower', 100, 0, 0, 0, 0, 0, 0, 0.02, 0.62, 0.03, 1, 340, 1),
  row('range, serializable', 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 340, 1),
  row('range, serializable', 100, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 340, 1),
  row('keep-alive', 1, 0, 0, 0, 0, 0, 0, 4, 122, 4, 1, 40.95, 1),
  row('keep-alive', 100, 0, 0, 0, 0, 0, 0, 0.04, 1.218, 0.04, 1, 40.95, 0.01),
  row('keep-alive, follower', 1, 0, 0, 0, 0, 0, 0, 2, 92, 3, 1, 40.95, 1),
  row('keep-alive, follower', 100, 0, 0, 0, 0, 0, 0, 0.02, 32.2, 0.03, 1, 40.95, 0.01),
  row('watch', 1, 3, 3, 1536, 0.06, 3.06, 1011, 6, 844, 7, 101, 33399, 12),
  row('watch', 100, 0.03, 0.03, 922, 0.006, 3.006, 997, 0.06, 643, 0.07, 2, 30408, 2),
];

export interface Excess {
  readonly counter: Counter;
  readonly actual: number;
  readonly max: number;
}

/** Returns the counters that exceed the budget. */
export function findExcesses(budget: Budget, actual: Counters): readonly Excess[] {
  return columns
    .map((counter) => ({ counter, actual: actual[counter], max: budget.max[counter] }))
    .filter((each) => each.actual > each.max + 1e-9);
}

export function formatExcess(
  { workload, clients }: Pick<Budget, 'workload' | 'clients'>,
  { counter, actual, max }: Excess,
): string {
  return `${workload}, ${clients} clients: ${counter} is ${actual} per operation, but the budget is ${max}`;
}
