/**
 * Monitors a command under a lock and its descendants (its "tree"), stops them when required, and reports when all have
 * exited. It normally runs in a process of its own, to which `job.ts` sends updates. It scans the process table
 * repeatedly. The `ProcessTree` remembers what its last scan found, and sends the signals to that.
 */
import { openTree } from '../../../platform/process-tree.ts';
import type { ProcessTree, TreeId, TreeMember } from '../../../platform/process-tree-contract.ts';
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
  /** Why the tree must stop, if it must. The reason matters only where there is no SIGTERM (`#duePhase`). */
  readonly stop?: 'interrupted' | 'lost';
  /**
   * Whether the command's own process is believed to have exited. It may still run, because this is also set when
   * leasectl, or the process that reports the exit (`launcher.ts`), was killed.
   */
  readonly exited?: true;
}

/** Each type is reported at most once. */
export interface JobEvent {
  /**
   * - `expiring`: the tree is being stopped because the lease was not renewed in time.
   * - `background`: the command has exited, but processes that it started still run.
   * - `killed`: SIGKILL was sent.
   * - `unkillable`: processes have outlasted SIGKILL by at least `reportDelayMs`.
   * - `done`: no process is left to wait for.
   */
  readonly type: 'expiring' | 'background' | 'killed' | 'unkillable' | 'done';
  readonly pids: readonly number[];
}

type Phase =
  | { readonly type: 'running' }
  /** Begins with one SIGTERM, when leasectl asks for a stop or the deadline is near. */
  | { readonly type: 'terminating'; readonly graceEndMs: number }
  /** SIGKILL follows every scan. */
  | { readonly type: 'killing'; readonly sinceMs: number }
  /** Follows any phase, once the command has exited and no process is left to wait for. */
  | { readonly type: 'done' };

/** The interval between scans of the process table. It grows with the time since `#backoffStartMs`. */
const scanMsMin = 10;
const scanMsMax = 1_000;
/** Processes are reported as `background` or `unkillable` only after this long. */
const reportDelayMs = 1_000;

export class Supervision {
  readonly #listener: (event: JobEvent) => void;
  readonly #reported = new Set<JobEvent['type']>();
  readonly #tree: ProcessTree;
  #state: JobState;
  #phase: Phase = { type: 'running' };
  /** The time of the last stop request, exit or phase change. */
  #backoffStartMs = monotonicMs();
  /** Whether the previous scan found no process to wait for. */
  #wasEmpty = false;
  #scannedPids: readonly number[] = [];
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
    if (!changed || this.#phase.type === 'done') return;
    this.#backoffStartMs = monotonicMs();
    this.#stepAfter(0);
  }

  #stepAfter(delayMs: number): void {
    clearImmediate(this.#immediate);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#step(), Math.max(0, delayMs));
  }

  /**
   * A scan can block for seconds, during which no update is received. Right after it, the deadline may thus seem to
   * have passed although the lease was renewed. So all that depends on the deadline is decided before the scan. If the
   * deadline really passes during a scan, SIGKILL is late, and only `killMarginMs` (deadline.ts) covers that delay.
   */
  #step(): void {
    const due = this.#duePhase();
    const isKillOverdue = this.#phase.type === 'killing' && monotonicMs() - this.#phase.sinceMs >= reportDelayMs;
    if (due === 'killing') this.#killKnownAtDeadline();

    const processes = this.#tree.scan();
    this.#scannedPids = processes.map(({ pid }) => pid);

    this.#enter(due);
    if (due === 'killing') this.#kill(isKillOverdue ? 'unkillable' : 'killed');
    this.#finishOrScanAgain(this.#pidsToAwait(processes));
  }

  /** At the deadline there is no time for a scan, so the first SIGKILL goes to the processes of the previous one. */
  #killKnownAtDeadline(): void {
    if (this.#phase.type === 'killing' || msUntil(this.#state.deadline) > 0) return;
    this.#enter('killing');
    this.#kill('killed');
  }

  /** Returns the phase that should apply now. Time ends only `running` and `terminating`. */
  #duePhase(): Phase['type'] {
    if (this.#msUntilNextPhase() > 0) return this.#phase.type;
    if (this.#phase.type === 'terminating' || msUntil(this.#state.deadline) <= 0) return 'killing';
    // Windows has no SIGTERM. Waiting helps there only after Ctrl-C, which the console also sends to the command.
    const hasSigterm = this.#tree.terminate !== undefined;
    return hasSigterm || this.#state.stop === 'interrupted' ? 'terminating' : 'killing';
  }

  #msUntilNextPhase(): number {
    const [phase, { stop, deadline, expiryGraceMs }] = [this.#phase, this.#state];
    if (phase.type === 'running') return stop === undefined ? msUntil(deadline) - expiryGraceMs : 0;
    if (phase.type === 'terminating') return Math.min(msUntil(deadline), phase.graceEndMs - monotonicMs());
    return Number.POSITIVE_INFINITY;
  }

  /** Moves on to `terminating` or `killing`. It does nothing if `type` is the present phase. */
  #enter(type: Phase['type']): void {
    if (type === this.#phase.type) return;
    if (type === 'terminating') this.#tree.terminate?.();
    const nowMs = monotonicMs();
    this.#phase =
      type === 'terminating' ? { type, graceEndMs: nowMs + this.#state.graceMs } : { type: 'killing', sinceMs: nowMs };
    this.#backoffStartMs = nowMs;
    if (this.#state.stop === undefined) this.#report('expiring', this.#scannedPids);
  }

  #kill(reportAs: 'killed' | 'unkillable'): void {
    if (this.#scannedPids.length === 0) return;
    this.#tree.kill();
    this.#report(reportAs, this.#scannedPids);
  }

  #pidsToAwait(processes: readonly TreeMember[]): readonly number[] {
    // Once the tree is being stopped, all must exit.
    if (this.#phase.type !== 'running') return this.#scannedPids;
    // All descendants may stay. The command itself may not, and `exited` does not prove that it is gone.
    if (this.#state.leaveBackground) return this.#scannedPids.filter((pid) => pid === this.#state.tree.root);
    // Only daemons may stay, which are descendants that have left the command's POSIX session.
    return processes.filter(({ isDaemon }) => !isDaemon).map(({ pid }) => pid);
  }

  #finishOrScanAgain(awaitedPids: readonly number[]): void {
    const exited = this.#state.exited === true;
    const isEmpty = exited && awaitedPids.length === 0;
    // A scan is not atomic: it misses a child whose parent forks and exits meanwhile. The next scan finds that child.
    if (isEmpty && this.#wasEmpty) {
      this.#phase = { type: 'done' };
      this.#report('done', []);
      return;
    }
    this.#wasEmpty = isEmpty;
    const waitedMs = monotonicMs() - this.#backoffStartMs;
    // While `running`, only the exit restarts the back-off, so `waitedMs` is the time since the exit.
    const hasBackground = this.#phase.type === 'running' && exited && !isEmpty;
    if (hasBackground && waitedMs >= reportDelayMs) this.#report('background', awaitedPids);
    this.#scheduleNextScan(isEmpty ? scanMsMin : Math.max(scanMsMin, waitedMs / 2));
  }

  /**
   * A later deadline may have been sent during the scan, and not yet been received. A timer that is set now could fire
   * before it is. An immediate runs after pending messages, so the delay is computed there.
   */
  #scheduleNextScan(scanMs: number): void {
    this.#immediate = setImmediate(() => this.#stepAfter(Math.min(scanMs, scanMsMax, this.#msUntilNextPhase())));
  }

  #report(type: JobEvent['type'], pids: readonly number[]): void {
    if (this.#reported.has(type)) return;
    this.#reported.add(type);
    this.#listener({ type, pids });
  }
}
