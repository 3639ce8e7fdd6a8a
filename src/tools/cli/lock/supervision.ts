/**
 * Monitors a command under a lock and its descendants (its "tree"), stops them when required, and reports when all have
 * exited. It normally runs in a process of its own, to which `job.ts` sends updates. It scans the process table
 * repeatedly, and goes through these phases:
 * - `running`: until leasectl asks for a stop, or the lease's deadline is near.
 * - `terminating`: SIGTERM was sent. It lasts for the grace time, and at most until the deadline.
 * - `killing`: each scan sends SIGKILL to what it finds.
 * - `done`: the command has exited, and no process is left to wait for. It can follow any phase.
 */
import { openTree } from '../../../platform/process-tree.ts';
import type { ProcessTree, TreeId } from '../../../platform/process-tree-contract.ts';
import { type Deadline, monotonicMs, msUntil } from './deadline.ts';

/** Everything that the supervisor needs to know. Each update replaces the previous one. */
export interface JobState {
  /** Identifies the command's processes. Its `root` is the PID of the command itself. */
  readonly tree: TreeId;
  /** When to send SIGKILL. Each renewal of the lease postpones it. */
  readonly deadline: Deadline;
  /** Time between SIGTERM and SIGKILL. */
  readonly graceMs: number;
  /** How long before the deadline to send SIGTERM. */
  readonly expiryGraceMs: number;
  /** Whether background processes may outlive a command that exits by itself. */
  readonly leaveBackground: boolean;
  /** Why the tree must stop, if it must. */
  readonly stop?: 'interrupted' | 'lost';
  /** Whether the command's own process has exited. */
  readonly exited?: true;
}

/** Each type is reported at most once. */
export interface JobEvent {
  /**
   * - `expiring`: the tree is being stopped because the lease was not renewed in time.
   * - `background`: the command has exited, but processes that it started still run.
   * - `killed`: SIGKILL was sent.
   * - `unkillable`: processes remain `reportDelayMs` after SIGKILL.
   * - `done`: no process is left to wait for.
   */
  readonly type: 'expiring' | 'background' | 'killed' | 'unkillable' | 'done';
  readonly pids: readonly number[];
}

/** The interval between scans of the process table. It grows with the time since `#changedAtMs`. */
const scanMsMin = 10;
const scanMsMax = 1_000;
/** Processes are reported as `background` or `unkillable` only after this long. */
const reportDelayMs = 1_000;

export class Supervision {
  readonly #listener: (event: JobEvent) => void;
  readonly #reported = new Set<JobEvent['type']>();
  readonly #tree: ProcessTree;
  #state: JobState;
  #phase: 'running' | 'terminating' | 'killing' | 'done' = 'running';
  /** The time of the last stop request, exit or phase change. */
  #changedAtMs = monotonicMs();
  #graceEndMs = Number.POSITIVE_INFINITY;
  /** Whether the previous scan found no process to wait for. */
  #wasEmpty = false;
  /** The result of the last scan. */
  #pids: readonly number[] = [];
  #immediate: NodeJS.Immediate | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(state: JobState, listener: (event: JobEvent) => void, tree: ProcessTree = openTree(state.tree)) {
    this.#state = state;
    this.#listener = listener;
    this.#tree = tree;
    this.#stepAfter(0);
  }

  update(state: JobState): void {
    const changed = state.stop !== this.#state.stop || state.exited !== this.#state.exited;
    this.#state = state;
    if (!changed || this.#phase === 'done') return;
    this.#changedAtMs = monotonicMs();
    this.#stepAfter(0);
  }

  #stepAfter(delayMs: number): void {
    clearImmediate(this.#immediate);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#step(), Math.max(0, delayMs));
  }

  #step(): void {
    // A scan of the process table can block for seconds, during which no update is received. Right after a scan, the
    // deadline may thus seem to have passed although the lease was renewed. So it is checked before the scan.
    if (this.#phase !== 'killing' && msUntil(this.#state.deadline) <= 0) this.#expire();
    const isNextPhaseDue = this.#msUntilNextPhase() <= 0;
    const processes = this.#tree.scan();
    const pids = processes.map(({ pid }) => pid);
    this.#pids = pids;
    if (isNextPhaseDue && this.#phase === 'running') this.#terminate(pids);
    else if (isNextPhaseDue) this.#enter('killing');
    if (this.#phase === 'killing') this.#kill(pids);
    // A daemon is a descendant that has left the command's POSIX session.
    const nonDaemons = processes.filter(({ isDaemon }) => !isDaemon).map(({ pid }) => pid);
    // If the command exits by itself, daemons may stay, and with `leaveBackground` all descendants may. Once the tree
    // is being stopped, all must exit. The command's own PID is awaited even with `leaveBackground`, because `exited`
    // is also set if only the process that reports the exit (see `launcher.ts`) was killed.
    const awaited = this.#state.leaveBackground ? pids.filter((pid) => pid === this.#state.tree.root) : nonDaemons;
    this.#finishOrScanAgain(this.#phase === 'running' ? awaited : pids);
  }

  /** `pids` are the processes that must still exit. */
  #finishOrScanAgain(pids: readonly number[]): void {
    const exited = this.#state.exited === true;
    const isEmpty = exited && pids.length === 0;
    // A scan is not atomic: it misses a child whose parent forks and exits meanwhile. The next scan finds that child.
    if (isEmpty && this.#wasEmpty) {
      this.#enter('done');
      this.#report('done', []);
      return;
    }
    this.#wasEmpty = isEmpty;
    const waitedMs = monotonicMs() - this.#changedAtMs;
    if (this.#phase === 'running' && exited && !isEmpty && waitedMs >= reportDelayMs) this.#report('background', pids);
    const scanMs = isEmpty ? scanMsMin : Math.max(scanMsMin, waitedMs / 2);
    // An immediate runs after pending messages, so the delay uses a deadline that was sent during the scan. A timer
    // that is set here could fire before that message is received.
    this.#immediate = setImmediate(() => this.#stepAfter(Math.min(scanMs, scanMsMax, this.#msUntilNextPhase())));
  }

  #msUntilNextPhase(): number {
    const { stop, deadline, expiryGraceMs } = this.#state;
    if (this.#phase === 'running') return stop === undefined ? msUntil(deadline) - expiryGraceMs : 0;
    if (this.#phase === 'terminating') return Math.min(msUntil(deadline), this.#graceEndMs - monotonicMs());
    return Number.POSITIVE_INFINITY;
  }

  /** Kills the known processes without waiting for a scan. */
  #expire(): void {
    if (this.#state.stop === undefined) this.#report('expiring', this.#pids);
    this.#enter('killing');
    this.#kill(this.#pids);
  }

  #terminate(pids: readonly number[]): void {
    const { stop, graceMs } = this.#state;
    // Windows has no SIGTERM. Waiting helps there only after Ctrl-C, which the console also sends to the command.
    const isGraceful = this.#tree.terminate !== undefined || stop === 'interrupted';
    if (isGraceful) this.#tree.terminate?.();
    this.#enter(isGraceful ? 'terminating' : 'killing');
    this.#graceEndMs = monotonicMs() + graceMs;
    if (stop === undefined) this.#report('expiring', pids);
  }

  #kill(pids: readonly number[]): void {
    if (pids.length === 0) return;
    this.#tree.kill();
    this.#report(monotonicMs() - this.#changedAtMs < reportDelayMs ? 'killed' : 'unkillable', pids);
  }

  #enter(phase: 'terminating' | 'killing' | 'done'): void {
    this.#phase = phase;
    this.#changedAtMs = monotonicMs();
  }

  #report(type: JobEvent['type'], pids: readonly number[]): void {
    if (this.#reported.has(type)) return;
    this.#reported.add(type);
    this.#listener({ type, pids });
  }
}
