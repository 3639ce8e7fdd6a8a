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
  /** Time between the first signal and SIGKILL. */
  readonly graceMs: number;
  /** How long before the deadline to send SIGTERM. */
  readonly expiryGraceMs: number;
  /** Whether background processes may outlive a command that exits by itself. */
  readonly leaveBackground: boolean;
  /** Set if the tree must stop: to the signal for the command while the lock is safe, and otherwise to `lost`. */
  readonly stop?: NodeJS.Signals | 'lost';
  /** Whether the processes in the owner's process group already have that signal, as after Ctrl-C. */
  readonly hasReachedGroup?: boolean;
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
  /** The command gets the signal, and stops its descendants in its own way. The lock is safe. */
  | { readonly type: 'draining'; readonly graceEndMs: number }
  /** All processes get SIGTERM, because the lock is not safe or the grace period is nearly over. */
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
/** The part of the grace period that `draining` leaves to `terminating`. */
const terminatingFraction = 1 / 5;

export class Supervision {
  readonly #listener: (event: JobEvent) => void;
  readonly #reported = new Set<JobEvent['type']>();
  readonly #tree: ProcessTree;
  /** The processes that got SIGTERM since `draining` began. Many programs skip their cleanup after a second one. */
  readonly #terminatedPids = new Set<number>();
  /** The processes that got the stop signal with their process group, and do not ignore it. */
  readonly #signaledPids = new Set<number>();
  /** For each process, the stop signals for which it had a handler when `draining` began. */
  readonly #handlers = new Map<number, readonly NodeJS.Signals[]>();
  #state: JobState;
  #phase: Phase = { type: 'running' };
  /** The time of the last stop request, exit, signal or phase change. */
  #backoffStartMs = monotonicMs();
  /** Whether the previous scan found no process to wait for. */
  #wasEmpty = false;
  #scanned: readonly TreeMember[] = [];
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
    const isSafe = this.#msUntilUnsafe() > 0;
    const due = this.#duePhase(isSafe);
    const isKillOverdue = this.#phase.type === 'killing' && monotonicMs() - this.#phase.sinceMs >= reportDelayMs;
    if (due === 'killing') this.#killKnownAtDeadline();

    this.#scanned = this.#tree.scan();

    this.#enter(due, isSafe);
    if (due === 'draining') this.#terminateOrphans();
    if (due === 'killing') this.#kill(isKillOverdue ? 'unkillable' : 'killed');
    this.#finishOrScanAgain(this.#pidsToAwait());
  }

  #scannedPids(): readonly number[] {
    return this.#scanned.map(({ pid }) => pid);
  }

  /** At the deadline there is no time for a scan, so the first SIGKILL goes to the processes of the previous one. */
  #killKnownAtDeadline(): void {
    if (this.#phase.type === 'killing' || msUntil(this.#state.deadline) > 0) return;
    this.#enter('killing', false);
    this.#kill('killed');
  }

  /** Returns the phase that should apply now. */
  #duePhase(isSafe: boolean): Phase['type'] {
    const [{ type }, { deadline, hasReachedGroup }] = [this.#phase, this.#state];
    if (this.#msUntilNextPhase() > 0) return type;
    if (type === 'terminating' || msUntil(deadline) <= 0) return 'killing';
    // Windows has no signals to send. Waiting helps there only after Ctrl-C, which the console sends to the command.
    if (this.#tree.terminate === undefined && !(isSafe && hasReachedGroup)) return 'killing';
    return type === 'running' && isSafe && this.#state.stop !== undefined ? 'draining' : 'terminating';
  }

  #msUntilNextPhase(): number {
    const [phase, { stop, deadline, graceMs }] = [this.#phase, this.#state];
    if (phase.type === 'running') return stop === undefined ? this.#msUntilUnsafe() : 0;
    if (phase.type === 'killing' || phase.type === 'done') return Number.POSITIVE_INFINITY;
    const graceLeftMs = phase.graceEndMs - monotonicMs();
    if (phase.type === 'draining') return Math.min(this.#msUntilUnsafe(), graceLeftMs - graceMs * terminatingFraction);
    return Math.min(msUntil(deadline), graceLeftMs);
  }

  /** The lock is safe until it is lost, or its deadline is so near that all processes need SIGTERM. */
  #msUntilUnsafe(): number {
    const { stop, deadline, expiryGraceMs } = this.#state;
    return stop === 'lost' ? 0 : msUntil(deadline) - expiryGraceMs;
  }

  /** Moves on to a later phase. It does nothing if `type` is the present one. */
  #enter(type: Phase['type'], isSafe: boolean): void {
    const [previous, { stop, graceMs }] = [this.#phase, this.#state];
    if (type === previous.type) return;
    if (type === 'draining') {
      this.#recordSignalActions(stop as NodeJS.Signals);
      this.#signalCommand(stop as NodeJS.Signals);
    }
    if (type === 'terminating' && previous.type === 'draining') this.#terminateOnce(this.#scanned);
    else if (type === 'terminating') this.#tree.terminate?.();
    const nowMs = monotonicMs();
    const graceEndMs = previous.type === 'draining' ? previous.graceEndMs : nowMs + graceMs;
    this.#phase =
      type === 'draining' || type === 'terminating' ? { type, graceEndMs } : { type: 'killing', sinceMs: nowMs };
    this.#backoffStartMs = nowMs;
    if (stop === undefined || (!isSafe && stop !== 'lost')) this.#report('expiring', this.#scannedPids());
  }

  /** This must precede the signal to the command, which may forward it as it is or as SIGTERM. */
  #recordSignalActions(signal: NodeJS.Signals): void {
    for (const { pid, isInOwnerGroup } of this.#scanned) {
      const caught = [signal, 'SIGTERM' as const].filter((each) => this.#tree.signalAction?.(pid, each) === 'caught');
      this.#handlers.set(pid, caught);
      const action = this.#state.hasReachedGroup && isInOwnerGroup ? this.#tree.signalAction?.(pid, signal) : undefined;
      if (action === 'caught' || action === 'default') this.#signaledPids.add(pid);
    }
  }

  #signalCommand(signal: NodeJS.Signals): void {
    const { tree, hasReachedGroup } = this.#state;
    for (const { pid, isInOwnerGroup } of this.#scanned) {
      const hasSignal = hasReachedGroup && isInOwnerGroup;
      if (!hasSignal && pid !== tree.root) continue;
      if (!hasSignal) this.#tree.signal?.(pid, signal);
      if (signal === 'SIGTERM') this.#terminatedPids.add(pid);
    }
  }

  /**
   * The command is often a script that dies at once, while the program that it has started stops its workers in order.
   * A signal to those workers would abort their tasks, so a process gets SIGTERM only once its parent has exited too.
   */
  #terminateOrphans(): void {
    const pids = new Set<number | undefined>(this.#scannedPids());
    if (pids.has(this.#state.tree.root)) return;
    this.#terminateOnce(this.#scanned.filter(({ pid, parent }) => !pids.has(parent) && !this.#isStopping(pid)));
  }

  /**
   * An orphan may have had a signal from the terminal, or from a script that forwarded it and exited. SIGTERM could end
   * its drain, so it gets none before `terminating` if it is known to have had one: with its process group, or because
   * a handler has gone, as one for a single use does. A forwarded signal leaves no trace if the handler stays.
   */
  #isStopping(pid: number): boolean {
    const isGone = (signal: NodeJS.Signals): boolean => this.#tree.signalAction?.(pid, signal) !== 'caught';
    return this.#signaledPids.has(pid) || this.#handlers.get(pid)?.some(isGone) === true;
  }

  #terminateOnce(processes: readonly TreeMember[]): void {
    for (const { pid } of processes) {
      if (this.#terminatedPids.has(pid)) continue;
      this.#terminatedPids.add(pid);
      this.#tree.signal?.(pid, 'SIGTERM');
      this.#backoffStartMs = monotonicMs();
    }
  }

  #kill(reportAs: 'killed' | 'unkillable'): void {
    if (this.#scannedPids().length === 0) return;
    this.#tree.kill();
    this.#report(reportAs, this.#scannedPids());
  }

  #pidsToAwait(): readonly number[] {
    // Once the tree is being stopped, all must exit.
    if (this.#phase.type !== 'running') return this.#scannedPids();
    // All descendants may stay. The command itself may not, and `exited` does not prove that it is gone.
    if (this.#state.leaveBackground) return this.#scannedPids().filter((pid) => pid === this.#state.tree.root);
    // Only daemons may stay, which are descendants that have left the command's POSIX session.
    return this.#scanned.filter(({ isDaemon }) => !isDaemon).map(({ pid }) => pid);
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
