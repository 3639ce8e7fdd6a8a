/**
 * What an operation may cost a cluster of three, all members together, road by road: counted work, not time. Counts are as they are today;
 * bytes have a little room. Whoever makes a road cheaper lowers its row; whoever makes one dearer says here why.
 *
 * Txns, and lists of a lease's keys, are made in steps, which takes some objects more.
 *
 * Versions are written into blocks, which are made ahead: bufferBytes has a part of one. It also has each member's copy of an entry, as
 * these logs are too young to use their shelves again (`src/raft/log.ts`).
 *
 * heapBytes moves by some percent from run to run. Of a unary call's, counting calls by client and kind takes 100 to 300, and carrying who
 * calls about as much.
 */
import { type Clients, operationsOf } from './count.ts';
import type { Counter, Counters } from './counters.ts';
import type { RoadName } from './roads.ts';

/** In the order of the rows. */
export const columns: readonly Counter[] = [
  'walEntries',
  'walSyncs',
  'walBytes',
  'imageBatches',
  'imageRecords',
  'imageBytes',
  'peerMessages',
  'peerBytes',
  'turns',
  'answers',
  'answerBytes',
  'writes',
  'heapBytes',
  'bufferBytes',
];

export interface Budget {
  readonly road: RoadName;
  /** Operations at the same time. */
  readonly clients: Clients;
  readonly max: Readonly<Record<Counter, number>>;
}

/**
 * Counts are exact. Lengths of numbers vary a little. Memory varies by what the engine keeps for itself, and by how much of it falls into
 * the piece of the work that takes least; and buffers are made from slabs of 8 KiB.
 */
const slackOf: Partial<Record<Counter, number>> = {
  imageBytes: 1.05,
  peerBytes: 1.05,
  answerBytes: 1.05,
  heapBytes: 1.1,
  bufferBytes: 1.1,
};
/** Over a whole count. */
const slackBytesOf: Partial<Record<Counter, number>> = { heapBytes: 300_000, bufferBytes: 2 * 8_192 };

const row = (road: RoadName, clients: Clients, ...max: readonly number[]): Budget => ({
  road,
  clients,
  max: Object.fromEntries(columns.map((counter, at) => [counter, max[at] ?? 0])) as Record<Counter, number>,
});

// biome-ignore format: a table
export const budgets: readonly Budget[] = [
  row('grant', 1, 3, 3, 1536, 0.06, 0.18, 138, 4.08, 215, 6, 1, 43.05, 1, 123029, 719),
  row('grant', 100, 0.03, 0.03, 108, 0.006, 0.102, 106, 0.048, 71.035, 0.06, 1, 43.05, 1, 14081, 485),
  row('grant, follower', 1, 3, 3, 1536, 0.06, 0.18, 138, 7.04, 336, 9, 1, 43.05, 1, 154836, 773),
  row('grant, follower', 100, 0.03, 0.03, 108, 0.006, 0.102, 106, 0.074, 104, 0.09, 1, 43.05, 1, 16980, 518),
  row('put-lease', 1, 3, 3, 1536, 0.06, 3.06, 1011, 4.08, 788, 6, 1, 29.4, 1, 132465, 30217),
  row('put-lease', 100, 0.03, 0.03, 922, 0.006, 3.006, 997, 0.048, 643, 0.06, 1, 30.45, 1, 23305, 5800),
  row('lock', 1, 3, 3, 1536, 0.06, 3.06, 1011, 4.08, 910, 6, 1, 39.9, 1, 155751, 21049),
  row('lock', 100, 0.03, 0.03, 1106, 0.006, 3.006, 997, 0.048, 765, 0.06, 1, 42, 1, 46577, 6350),
  row('revoke', 1, 3, 3, 1536, 0.06, 3.18, 205, 4.08, 207, 6, 1, 29.4, 1, 131299, 17956),
  row('revoke', 100, 0.03, 0.03, 92.16, 0.006, 3.102, 192, 0.048, 60.535, 0.06, 1, 30.45, 1, 23171, 2019),
  row('time-to-live', 1, 0, 0, 0, 0, 0, 0, 4, 122, 4, 1, 61.95, 1, 57288, 508),
  row('time-to-live', 100, 0, 0, 0, 0, 0, 0, 0.04, 1.218, 0.04, 1, 61.95, 1, 7889, 268),
  row('range', 1, 0, 0, 0, 0, 0, 0, 4, 122, 4, 1, 340, 1, 57477, 869),
  row('range', 100, 0, 0, 0, 0, 0, 0, 0.04, 1.218, 0.04, 1, 340, 1, 8770, 592),
  row('range, follower', 1, 0, 0, 0, 0, 0, 0, 6, 184, 6, 1, 340, 1, 72412, 869),
  row('range, follower', 100, 0, 0, 0, 0, 0, 0, 0.06, 1.838, 0.06, 1, 340, 1, 8883, 592),
  row('range, serializable', 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 340, 1, 21761, 869),
  row('range, serializable', 100, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 340, 1, 7386, 592),
  row('keep-alive', 1, 0, 0, 0, 0, 0, 0, 4, 122, 4, 1, 40.95, 1, 54299, 328),
  row('keep-alive', 100, 0, 0, 0, 0, 0, 0, 0.04, 1.218, 0.04, 1, 40.95, 0.01, 4968, 81.168),
  row('keep-alive, follower', 1, 0, 0, 0, 0, 0, 0, 6, 213, 6, 1, 40.95, 1, 69133, 328),
  row('keep-alive, follower', 100, 0, 0, 0, 0, 0, 0, 0.06, 33.327, 0.06, 1, 40.95, 0.01, 5995, 81.168),
  row('watch', 1, 3, 3, 1536, 0.06, 3.06, 1011, 4.08, 788, 6, 101, 33399, 12, 566664, 73471),
  row('watch', 100, 0.03, 0.03, 922, 0.006, 3.006, 997, 0.048, 643, 0.06, 2, 30408, 2, 137151, 38527),
];

export interface Excess {
  readonly counter: Counter;
  readonly seen: number;
  readonly max: number;
}

/** What is above its budget. */
export function excess(budget: Budget, seen: Counters): readonly Excess[] {
  return columns
    .map((counter) => ({ counter, seen: seen[counter], max: budget.max[counter] }))
    .filter((each) => each.seen > each.max + 1e-9);
}

/** One line for each, as a test that fails shows it. */
export function said({ road, clients }: Pick<Budget, 'road' | 'clients'>, { counter, seen, max }: Excess): string {
  return `${road}, ${clients} at once: ${counter} ${seen} an operation, and the budget is ${max}`;
}

/** The row that just holds this. */
export function rowOf(counted: Pick<Budget, 'road' | 'clients'> & { readonly counters: Counters }): string {
  const max = columns.map((counter) => {
    const more = (slackBytesOf[counter] ?? 0) / operationsOf(counted.clients);
    return rounded(counted.counters[counter] * (slackOf[counter] ?? 1) + more);
  });
  return `  row('${counted.road}', ${counted.clients}, ${max.join(', ')}),\n`;
}

/** Up, to few digits. */
function rounded(value: number): string {
  const digits = value >= 100 ? 0 : 3;
  return String(Math.ceil(value * 10 ** digits - 1e-6) / 10 ** digits);
}
