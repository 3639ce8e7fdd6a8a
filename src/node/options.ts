/** A node's parameters: its identity, its timeouts, and the state found on disk. */
import type { RaftRestored } from '../raft/raft.ts';
import type { Machine } from '../state/machine.ts';
import type { AppliedCommand } from '../state/outcome.ts';
import type { Entry, MemberId } from '../store/entry.ts';
import type { RecountPace } from './soundness.ts';

export interface NodeOptions {
  readonly member: MemberId;
  /** This member's start counter; with `member` it is the origin of its commands. */
  readonly boot: number;
  /** This start began the cluster. */
  readonly isNew?: boolean;
  /** Length of one `Input{tick}` (the lessor's tick). */
  readonly tickMs: number;
  /** Raft ticks (heartbeat intervals) are this many lessor ticks. */
  readonly ticksPerRaftTick: number;
  /** Election timeout in Raft ticks; at least 5 heartbeats, as in etcd. */
  readonly electionTicks: number;
  /** Seeds the election jitter and the placement of lease ids in memory, the only random parts. Unknown to clients. */
  readonly seed: bigint;
  /** Bytes of state above which growth is refused (etcd's --quota-backend-bytes); infinite for no limit. */
  readonly quotaBytes: number;
  /** Learners that wait for a `promote` (etcd's --max-learners); 1 if not given. */
  readonly learnersMax?: number;
  /** Entries kept behind the image; the default is in `limits.ts`. With few, every slow member needs a snapshot. */
  readonly logTrailingEntriesMax?: number;
  /** Entry payload bytes in one append; the default is in `limits.ts`. With small ones, a log conflict spans several appends. */
  readonly appendBytesMax?: number | undefined;
  /** Times that spare followers are served without a wait; the default is in `pacing.ts`. With none, they wait under light load too. */
  readonly spareBurst?: number | undefined;
  /** Interval and step size of checks of the state in memory; the defaults are in `limits.ts`. */
  readonly recount?: RecountPace;
  /** Size of the steps in which commands are applied and keys are read, and how many of them one turn takes; for tests. */
  readonly steps?: StepSizes;
  /** So many first steps of commands are small, for a process whose code V8 has yet to compile. */
  readonly coldSteps?: number;
  /** Receives every applied entry, after its effects and before its replies: for metrics and the simulator's checkers. */
  readonly observe?: (entry: Entry, commands: readonly AppliedCommand[]) => void;
  /** On the primary: receives the time from each expired lease's deadline until its end was applied. */
  readonly observeLag?: (lagMs: number) => void;
  /** On the primary: receives a lease's remaining time and granted TTL at each renewal request. */
  readonly observeMargin?: (remainingMs: number, grantedMs: number) => void;
}

/** `size`: keys read or changed in one step. */
export interface StepSizes {
  readonly size: number;
  perTurn(): number;
}

/** The state found on disk. `machine` is at the image's applied index; for a lost image it is empty. */
export interface NodeRestored {
  readonly raft: RaftRestored;
  readonly machine: Machine;
}
