/** Planted bugs in `client.partitions`, which the simulation in `test/sim/partitions` finds. */
import { edit, type Mutant } from '../mutant.ts';

const health = 'src/client/partitions/health.ts';
const layout = 'src/client/partitions/layout.ts';
const membership = 'src/client/partitions/membership.ts';
const newcomers = 'src/client/partitions/newcomers.ts';
const partitions = 'src/client/partitions/partitions.ts';
const plan = 'src/client/partitions/plan.ts';
const worker = 'src/client/partitions/worker.ts';
const workers = 'src/client/partitions/workers.ts';

function mutant(id: string, what: string, caughtBy: readonly string[], ...edits: Mutant['edits']): Mutant {
  return { id, what, edits, caughtBy, searches: ['partitions'] };
}

export const partitionMutants: readonly Mutant[] = [
  mutant(
    'PT1',
    "a partition's lock is released when its signal aborts, and not when its callback has ended",
    ['F15'],
    edit(
      worker,
      'const callbackSignal = held.signal;',
      'const callbackSignal = held.signal;\n    onAbort(callbackSignal, () => void held[Symbol.asyncDispose]());',
    ),
  ),
  mutant(
    'PT2',
    'the plan is trusted, and the locks of partitions are shared',
    ['F15'],
    edit(worker, "kind: 'lock'", "kind: 'read lock'"),
  ),
  mutant(
    'PT3',
    'an instance that leaves revokes its lease before its callbacks have ended',
    ['F15'],
    edit(partitions, '      this.#workers.stopAll(reason),\n', '      void this.#workers.stopAll(reason),\n'),
  ),
  mutant(
    'PT4',
    'an instance with another count is admitted',
    ['F15'],
    edit(layout, 'compare: otherCounts.map(', 'compare: otherCounts.slice(2).map('),
  ),
  mutant(
    'PT6',
    'an instance that has lost its lease does not join again',
    ['V19'],
    edit(partitions, 'await repeatInBackground(clock, {', 'if (first.held()) await repeatInBackground(clock, {'),
  ),
  mutant(
    'PT7',
    'a callback that has failed is not started again',
    ['V19'],
    edit(worker, 'if (this.#stopSignal.aborted) return;', 'if (Boolean(true)) return;'),
  ),
  mutant(
    'PT8',
    'a silent watch is trusted',
    ['V19'],
    edit(membership, 'return kvs.length === 0 && Number(count) === size;', 'return true;'),
  ),
  mutant(
    'PT9',
    'an instance that can only renew its lease keeps its share',
    ['V19'],
    edit(membership, '(isAlarm(error) || context.clock.monotonicMs() < endMs)', 'true'),
  ),
  mutant(
    'PT10',
    'the plan is forgotten when the oldest instance leaves',
    ['V19'],
    edit(membership, 'count) ?? instance.plan;', 'count) ?? { shares: new Map(), waitedMs: new Map() };'),
  ),
  mutant(
    'PT11',
    'the instances that have the least get the remainder',
    ['V19'],
    edit(plan, 'shareOf(b).length - shareOf(a).length', 'shareOf(a).length - shareOf(b).length'),
  ),
  mutant(
    'PT12',
    'a new instance does not take the share of one that has left',
    ['V19'],
    edit(plan, 'pair(departed, idle);', 'pair(departed, []);'),
  ),
  mutant(
    'PT13',
    'the delay starts again whenever the plan is considered',
    ['V19'],
    edit(plan, 'this.#mismatches.get(id) ??', 'new Map().get(id) ??'),
  ),
  mutant(
    'PT14',
    'a new instance gets a share although an instance before it has not answered',
    ['V20'],
    edit(newcomers, ' && findUnanswered(keys).length === 0', ''),
  ),
  mutant(
    'PT15',
    'the crash of a new instance is forgotten, so each restart of a slow loop gets a share',
    ['V20'],
    edit(newcomers, 'this.#cautiousUntilMs = nowMs + cautionMs', 'this.#cautiousUntilMs = nowMs'),
  ),
  mutant(
    'PT16',
    'an instance stays new, so it gets no share after a crash loop',
    ['V19'],
    edit(partitions, '    partitions.#instance.health.onJoined();\n', ''),
  ),
  mutant(
    'PT17',
    'a failing partition stays with its owner',
    ['V20'],
    edit(plan, '      passOnFailing(shares, candidates, failing);\n', ''),
  ),
  mutant(
    'PT18',
    'an instance whose partitions have failed is given others in their place',
    ['V20'],
    edit(health, 'const isAvoided = this.#causes.size > 0 && !this.#isAlone;', 'const isAvoided = false;'),
  ),
  mutant(
    'PT19',
    'the backoff of a failing partition starts again in each new owner',
    ['V20'],
    edit(workers, 'failures.get(partition) ?? 0, session', '0, session'),
  ),
  mutant(
    'PT20',
    'an instance whose callbacks have failed is avoided forever',
    ['V20'],
    edit(health, 'untilMs: nowMs + forMs }', 'untilMs: Number.POSITIVE_INFINITY }'),
  ),
  mutant(
    'PT21',
    'each departure has the whole delay, so a deploy after a scale-down passes the unowned share on',
    ['V19'],
    edit(plan, 'Math.max(commonMs, ', 'Math.max(0, '),
  ),
  mutant(
    'PT22',
    'the gap before a restart does not count, so a loop of joins and closes keeps its share unowned',
    ['V20'],
    edit(plan, 'ownMs.get(id) ?? carriedMs', 'carriedMs'),
  ),
];
