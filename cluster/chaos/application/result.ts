/** The result of a run, which is also its JSON. Times are in ms since the copies started. */
import type { Timeline } from '../timeline.ts';
import type { Advice } from './advice.ts';
import type { Hold } from './holds.ts';
import type { JournalEvent } from './journal.ts';
import type { Kind } from './kinds.ts';
import type { InjectedFault, LostLock } from './losses.ts';
import type { Fault } from './options.ts';

export interface Failure {
  readonly type: 'check' | 'exit' | 'vacant' | 'notHit' | 'notConnected' | 'notStarted' | 'cluster';
  readonly atMs: number;
  readonly text: string;
  /** The last lines of the command that failed. */
  readonly output: readonly string[];
  /** The `text` of the last fault before it, if there was one. */
  readonly afterFault: string | undefined;
  /** What to change, if the check has failed after a fault that ended a hold. */
  readonly advice: Advice | undefined;
}

export interface Result {
  /** There was no failure, and every kind of lock was hit. */
  readonly passed: boolean;
  readonly failure: Failure | undefined;
  /** What limits the value of a pass. */
  readonly warnings: readonly string[];
  /** Whether it was stopped before `--minutes` had passed, or before its first fault. */
  readonly interrupted: boolean;
  readonly seed: string;
  readonly repeat: string;
  readonly instances: number;
  readonly durationMs: number;
  readonly checksPassed: number;
  readonly acquisitions: number;
  readonly lostLockCount: number;
  /** Those of the lost locks that were elections. */
  readonly lostLeadershipCount: number;
  readonly kinds: readonly Kind[];
  readonly faults: readonly InjectedFault[];
  readonly faultsNotRun: readonly Fault[];
  /** The last 1,000. */
  readonly lostLocks: readonly LostLock[];
  readonly holds: readonly Hold[];
  readonly members: Timeline['members'];
  readonly events: readonly JournalEvent[];
}
