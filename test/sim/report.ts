/** The options and results of a run: a report if it passes, or a failure that names the violated invariant. */
import { AssertionFailure } from '../../src/base/assert.ts';
import type { FaultPlan } from './fault-plan/fault-plan.ts';
import type { FaultKind } from './faults/kinds.ts';
import type { CallOutcome } from './history.ts';
import type { Observer, RunContext } from './observer.ts';
import { Violation } from './violation.ts';

/** `runFaultPlan(plan, hooks)`. @public */
export interface RunHooks {
  /** The quota of each member. The default is large enough for all fault plans. */
  readonly quotaBytes?: number | undefined;
  readonly limitsHistory?: boolean | undefined;
  /** Creates the checkers. By default all are used. */
  readonly observe?: (context: RunContext) => Observer;
  /**
   * Receives a description of each event, which is slow. `member` is 0-based, or -1 for a client or the simulation
   * itself.
   */
  readonly trace?: (atMs: number, member: number, text: string) => void;
}

/** The statistics of a run that passed. @public */
export interface RunReport {
  readonly plan: FaultPlan;
  /** A hash of everything that was delivered and applied, in order. The same fault plan always gives the same hash. */
  readonly traceHash: string;
  readonly simulatedMs: number;
  readonly events: number;
  readonly entries: number;
  readonly term: number;
  /** The number of client calls, by outcome. */
  readonly calls: ReadonlyMap<CallOutcome, number>;
  readonly callCount: number;
  readonly watchEvents: number;
  /** The faults that took effect. Those whose triggering event never occurred are not counted. */
  readonly faults: ReadonlyMap<FaultKind, number>;
  readonly faultCount: number;
  readonly crashes: number;
  readonly installs: number;
  readonly unrecoverable: number;
  readonly expiries: number;
  /** The number of acknowledged membership changes. */
  readonly changes: number;
  /** The number of calls that failed authentication or authorization. */
  readonly denied: number;
  /** The numbers of lock acquisitions, and of writes that were rejected for a stale fencing token. */
  readonly lockAcquisitions: number;
  readonly fencedWrites: number;
}

/**
 * A failed run. `invariant` is an invariant ID, a value such as `assert R9` for an assertion in the node, or `crash`.
 */
export class Failure extends Error {
  override readonly name = 'Failure';
  readonly invariant: string;
  readonly plan: FaultPlan;
  readonly atMs: number;

  constructor(plan: FaultPlan, atMs: number, cause: unknown) {
    const text = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
    super(`seed 0x${plan.seed.toString(16)} (${plan.profile}) at ${atMs.toFixed(3)} ms: ${text}`, { cause });
    this.invariant = invariantOf(cause);
    this.plan = plan;
    this.atMs = atMs;
  }
}

function invariantOf(cause: unknown): string {
  if (cause instanceof Violation) return cause.invariant;
  if (!(cause instanceof AssertionFailure)) return 'crash';
  const named = /^([A-Z]\d+)/.exec(cause.message)?.[1];
  return named === undefined ? 'assert' : `assert ${named}`;
}
