/** A node's parameters: its identity, its timeouts, and the state found on disk. */

import type { PrimaryOptions } from '../lessor/primary/primary.ts';
import type { Entry, MemberId } from '../raft/entry.ts';
import type { RaftInitialState } from '../raft/types.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { AppliedCommand } from '../store/commands/outcome.ts';
import type { MemoryCheckOptions } from './corruption/memory-check-scheduler.ts';

export interface NodeOptions extends Pick<PrimaryOptions, 'observeLag' | 'observeMargin'> {
  readonly member: MemberId;
  /** A *boot* is one run of a member's process. Its number increases at every start. */
  readonly boot: number;
  /** The interval between `tick` inputs. */
  readonly tickMs: number;
  /** The number of `tick` inputs per Raft tick, which is the heartbeat interval. */
  readonly ticksPerRaftTick: number;
  /** Election timeout in Raft ticks; at least 5 heartbeats, as in etcd. */
  readonly electionTicks: number;
  /**
   * Seeds the election jitter and the hash table of lease ids, the node's only uses of randomness. It must be secret
   * from clients.
   */
  readonly seed: bigint;
  /** The state size above which growth is rejected (etcd's --quota-backend-bytes), or infinity. */
  readonly quotaBytes: number;
  /** Whether the leader compacts history that would fill the quota, the disks or the memory. Defaults to true. */
  readonly limitsHistory?: boolean | undefined;
  /** The maximum number of learners (etcd's --max-learners). Defaults to 1. */
  readonly learnersMax?: number;
  /** Whether the member runs from a cluster file (docs/internals/enrollment.md). */
  readonly hasClusterFile?: boolean | undefined;
  /** The Unix time, for revisions and jobs. Leases do not depend on it. */
  readonly wallMs?: (() => number) | undefined;
  /** Without them, as in the simulated cluster for users' tests, revisions never follow the clock. */
  readonly revisions?: RevisionOptions | undefined;
  /** The number of entries retained below the backend's index. With few, every slow member needs a snapshot. */
  readonly logTrailingEntriesMax?: number;
  /** An append's payload limit; see `base/limits.ts`. A low limit makes a log conflict span several appends. */
  readonly appendBytesMax?: number | undefined;
  /** Interval and step size of checks of the state in memory; the defaults are in `base/limits.ts`. */
  readonly memoryCheck?: MemoryCheckOptions;
  /** Size of the steps in which commands are applied and keys are read, and how many one turn takes; for tests. */
  readonly steps?: StepSizes;
  /** The number of initial apply steps that are kept small while V8 has yet to compile the code. */
  readonly coldSteps?: number;
  /** Receives every applied entry, after its effects and before its replies: for metrics and the simulator. */
  readonly observe?: (entry: Entry, commands: readonly AppliedCommand[]) => void;
}

/** See `Skips` and `Recovery`. */
export interface RevisionOptions {
  /** Whether small revisions move to the clock without a recovery too. */
  readonly startsAtClock: boolean;
  /** Replaces the wait of a recovery, which by default depends on the TTLs. */
  readonly recoveryWaitMs?: number | undefined;
  readonly predecessor?: Predecessor | undefined;
  /** The Unix time at which the data directory was last written before this start. */
  readonly lastWriteMs?: number | undefined;
  /** Whether the member runs on a copy of its directory, and does not know yet that the copy is current. */
  isCopy(): boolean;
}

/** What the member's machine shows of a cluster whose place this one may be taking. */
export interface Predecessor {
  /** Whether one may have run on other machines, although this cluster is new. */
  readonly mayBeElsewhere: boolean;
  /** For how much longer the holders of its locks may believe in them. */
  locksLeftMs(): number;
}

/** `size` is the number of keys read or changed in one step. */
export interface StepSizes {
  readonly size: number;
  perTurn(): number;
}

/** The state recovered from disk. `machine` is at the backend's applied index, or empty if the backend is lost. */
export interface NodeInitialState {
  readonly raft: RaftInitialState;
  readonly machine: StateMachine;
  /** Whether an earlier run found that this member's history has diverged (R17). */
  readonly hasDiverged?: boolean;
}

/** Bounds how stale the node's clock is between turns. Shorter ticks cost CPU time on an idle member. */
const tickMsMax = 50;

/** Returns the longest suitable tick. Expiry does not wait for ticks, as the node sets a timer for each deadline. */
export function tickOptions(heartbeatMs: number): Pick<NodeOptions, 'tickMs' | 'ticksPerRaftTick'> {
  const ticksPerRaftTick = Math.ceil(heartbeatMs / tickMsMax);
  return { tickMs: heartbeatMs / ticksPerRaftTick, ticksPerRaftTick };
}
