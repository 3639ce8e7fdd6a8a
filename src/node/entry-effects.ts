/** Applies one entry, and tells all parts of the node that wait for it. */
import type { Steps } from '../base/steps.ts';
import type { LessorClock } from '../primary/clock.ts';
import type { Machine } from '../state/machine.ts';
import type { Entry } from '../store/entry.ts';
import type { Hub } from '../watch/hub.ts';
import type { Agreement } from './agreement.ts';
import type { Arrivals } from './arrivals.ts';
import type { Clients } from './clients.ts';
import type { LeaderDuties } from './leader-duties.ts';
import type { NodeOptions } from './options.ts';
import type { Submission } from './submission.ts';

/** The parts that last as long as the node. */
export interface Concerned {
  readonly options: NodeOptions;
  readonly clock: LessorClock;
  readonly arrivals: Arrivals;
  readonly agreement: Agreement;
  readonly submission: Submission;
  readonly clients: Clients;
  readonly hub: Hub;
}

export function* applyingEntry(
  entry: Entry,
  machine: Machine,
  duties: LeaderDuties,
  concerned: Concerned,
): Steps<void> {
  const { options, clock, arrivals, agreement, submission, clients, hub } = concerned;
  const { appliedTerm: termBefore } = machine;
  const { nowMs: beganMs } = clock;
  const applied = yield* machine.applying(entry, duties.applyObserver, arrivals.entryCheck.take(entry));
  const { nowMs } = clock;
  options.observe?.(entry, applied);
  agreement.applied(machine);
  if (entry.term > termBefore) clients.proposals.termApplied(entry.term, nowMs);
  for (const { origin, command, outcome } of applied) {
    duties.commandApplied(command, outcome.ok && nowMs > beganMs);
    submission.applied(origin);
    clients.proposals.settle(origin, outcome);
    if (outcome.ok) clients.space.applied(command, machine, nowMs);
  }
  if (entry.kind === 'configuration') submission.changes.applied(entry, machine.revision, clients.proposals);
  duties.entryApplied(entry, termBefore);
  yield* hub.advancing();
}
