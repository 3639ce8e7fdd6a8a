/** A node's status, for Maintenance.Status, metrics, health checks and the simulator's traces. */
import type { LessorClock } from '../lessor/primary/clock.ts';
import type { Primary } from '../lessor/primary/primary.ts';
import type { Raft } from '../raft/raft.ts';
import type { RaftStatus } from '../raft/status.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { Index } from '../storage/format/entry.ts';
import type { BackendWriter } from './backend-writer.ts';
import type { QueryKey } from './leader/leader-tasks.ts';

export interface NodeStatus {
  readonly raft: RaftStatus;
  readonly appliedIndex: Index;
  readonly backendIndex: Index;
  /** Whether extra log entries are retained for members that lag or are loading a snapshot. */
  readonly retainsLog: boolean;
  readonly revision: number;
  readonly leases: number;
  readonly keys: number;
  readonly sizeBytes: number;
  /** Requests of this member's clients that wait for an outcome. */
  readonly waiting: number;
  readonly isPrimary: boolean;
  readonly primary: ReturnType<Primary<QueryKey>['stats']>;
  /** The total duration of this process's stalls. */
  readonly stalledMs: number;
  /** The elapsed and remaining time of a freeze, during which no lease expires. Both are 0 without one. */
  readonly frozenForMs: number;
  readonly frozenLeftMs: number;
}

export interface StatusSource {
  readonly raft: Raft;
  readonly machine: StateMachine;
}

export function getNodeStatus(
  { raft, machine }: StatusSource,
  { count: waiting }: { readonly count: number },
  primary: Primary<QueryKey>,
  { backendIndex, retainsLog }: Pick<BackendWriter, 'backendIndex' | 'retainsLog'>,
  { stalledMs, frozenForMs, frozenLeftMs }: Pick<LessorClock, 'stalledMs' | 'frozenForMs' | 'frozenLeftMs'>,
): NodeStatus {
  return {
    raft: raft.status(),
    appliedIndex: machine.appliedIndex,
    backendIndex,
    retainsLog,
    revision: machine.revision,
    leases: machine.lessor.count,
    keys: machine.keyCount,
    sizeBytes: machine.sizeBytes,
    waiting,
    isPrimary: primary.term !== undefined,
    primary: primary.stats(),
    stalledMs,
    frozenForMs,
    frozenLeftMs,
  };
}
