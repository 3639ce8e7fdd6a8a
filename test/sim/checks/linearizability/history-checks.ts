/**
 * Checks the complete history after a run. The revision check always runs. The slower linearizability search runs for
 * every 20th seed, and as a second opinion when the revision check fails.
 */
import type { LeaseId } from '../../../../src/core/store/commands/command.ts';
import { type CallRecord, offeredIds } from '../../history.ts';
import type { RunContext } from '../../observer.ts';
import { Violation } from '../../violation.ts';
import type { Incarnation, Incarnations } from '../lease/incarnations.ts';
import type { StateChecks } from '../state-checks.ts';
import { checkRevisions } from './revision-check.ts';
import { type CallKnowledge, checkLinearizable, type Expiry, linearOps } from './search.ts';

const searchEvery = 20n;
/** The hint for reads. It does not matter, because they are always tried first. */
const noHint = Number.MAX_SAFE_INTEGER;

export function checkHistory(
  context: RunContext,
  calls: readonly CallRecord[],
  state: StateChecks,
  incarnations: Incarnations,
): void {
  const { members, seed } = context;
  const idOf = (member: number): bigint => members[member]?.id ?? 0n;
  try {
    const resolved = checkRevisions(calls, state.log, state.model, idOf);
    if (seed % searchEvery !== 0n) return;
    const lookUp = ({ number }: CallRecord): CallKnowledge => {
      const item = resolved.get(number);
      return { happenedMs: item?.atMs ?? 'never', outcome: item?.applied.outcome, hint: item?.order ?? noHint };
    };
    const findIncarnation = ({ number }: CallRecord, id: LeaseId): Incarnation | undefined => {
      const item = resolved.get(number);
      return item?.applied.outcome.ok === true
        ? incarnations.grantedBy(id, item.position + 1, item.commandIndex)
        : undefined;
    };
    checkLinearizable(linearOps(calls, collectExpiries(context, calls, findIncarnation), lookUp));
  } catch (error) {
    if (error instanceof Violation && !error.invariant.startsWith('K1')) {
      throw new Violation(error.invariant, `${error.detail} (${secondOpinion(context, calls, incarnations)})`);
    }
    throw error;
  }
}

/** Returns the expired incarnations, each with the call that granted it. */
function collectExpiries(
  { clocksInSpec }: RunContext,
  calls: readonly CallRecord[],
  findIncarnation: (call: CallRecord, id: LeaseId) => Incarnation | undefined,
): Expiry[] {
  const expiries: Expiry[] = [];
  for (const record of calls) {
    const { number, call, sentMs } = record;
    if (call.type !== 'command') continue;
    for (const id of offeredIds(call.command)) {
      const incarnation = findIncarnation(record, id);
      if (incarnation === undefined || incarnation.cause !== 'expire') continue;
      const promisedMs = Math.max(incarnation.guaranteedUntilMs, sentMs + incarnation.grantedMs);
      expiries.push({
        hint: (incarnation.endedIndex as number) - 1,
        id: incarnation.id,
        grantedBy: number,
        fromMs: clocksInSpec ? promisedMs : sentMs,
        toMs: incarnation.endedMs as number,
      });
    }
  }
  return expiries;
}

/** Describes the result of a search that does not use the log to resolve unknown outcomes. */
function secondOpinion(context: RunContext, calls: readonly CallRecord[], incarnations: Incarnations): string {
  const asCalled = ({ number }: CallRecord): CallKnowledge => ({ happenedMs: undefined, hint: number });
  const findIncarnation = ({ sentMs, endedMs }: CallRecord, id: LeaseId): Incarnation | undefined =>
    incarnations
      .overlapping(id, sentMs, endedMs ?? sentMs)
      .find(({ grantedAtMs }) => grantedAtMs >= sentMs && grantedAtMs <= (endedMs ?? sentMs));
  try {
    checkLinearizable(linearOps(calls, collectExpiries(context, calls, findIncarnation), asCalled), 100_000);
    return 'the linearizability search finds no violation';
  } catch (error) {
    return error instanceof Violation ? `a search: ${error.message}` : 'the search failed';
  }
}
