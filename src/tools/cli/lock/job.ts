/**
 * Runs the command of `leasectl lock` or `leasectl once`, here called a job, while the lock is held. The command and
 * its descendants, its "tree", must have exited before the lock passes on, even if leasectl is killed or suspended. So
 * a separate process, the supervisor (`supervision.ts`), stops the tree before the lease can expire.
 *
 * This file starts the command, sends the supervisor a `JobState` with the lease's deadline and any reason to stop
 * early, and prints the events that the supervisor reports. The reason is the signal that leasectl got, SIGTERM after
 * `--max-hold`, or `lost`. After such a stop, SIGKILL follows the first signal by `--grace` (`graceMs`).
 *
 * Each renewal of the lease postpones the deadline. If renewals fail, the times are counted back from the expiry, and
 * the grace is the shorter `expiryGraceMs`, because it comes out of the TTL. With the default TTL of 10 s:
 *
 *   SIGTERM ── expiryGraceMs (2 s) ──> the deadline: SIGKILL ── killMarginMs (0.5 s) ──> the lease can expire
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { onAbort } from '../../../client/abort.ts';
import { systemClock } from '../../../client/clock.ts';
import { watchGroupSignals } from '../../../platform/group-signals.ts';
import { needsSession, treeEnvironment } from '../../../platform/process-tree.ts';
import { type ChildFailure, formatStatus } from '../child.ts';
import type { Context } from '../context.ts';
import { Exit, exitCodes, generalError } from '../exit.ts';
import { type Flag, switchFlag, valueFlag } from '../flags.ts';
import type { FlagValues } from '../global-flags.ts';
import { type Deadline, deadlineIn, expiryGraceMs, killMarginMs, msUntil } from './deadline.ts';
import { directLauncher, type Launcher, startSessionLauncher } from './launcher.ts';
import { type Holder, lossReason, maxHoldReason, notRenewedReason } from './loss.ts';
import { startProcess } from './subprocess.ts';
import type { JobEvent, JobState } from './supervision.ts';
import { SupervisorHandle } from './supervisor.ts';

/** How often the supervisor receives the current deadline. */
const updateIntervalMs = 100;
const shownPidsMax = 10;
/** Processes that outlast SIGKILL by this much no longer delay the release after `--max-hold`. */
const unkillableMs = 2_000;

/** The flags that `lock` and `once` share. */
export const commandFlags: readonly Flag[] = [
  valueFlag('ttl', '10', 'How long the lock outlives a failed holder: seconds, or a duration', 'seconds'),
  valueFlag('max-hold', '0', 'Stop the command and release the lock after this time; 0 is unlimited', 'duration'),
  valueFlag('label', '', 'Text that lists show beside the host and process ID'),
  valueFlag('grace', '5s', 'Time that the command has to stop, before SIGKILL', 'duration'),
  switchFlag('leave-background', 'Release when the command exits, even if its background processes still run'),
];

/** Undefined if it is unlimited. */
export function parseMaxHoldMs(values: FlagValues): number | undefined {
  return values.ms('max-hold') || undefined;
}

export interface JobSpec {
  readonly argv: readonly string[];
  /** The lock's variables are added. */
  readonly env: NodeJS.ProcessEnv;
  readonly maxHoldMs: number | undefined;
}

/**
 * Resolves to the command's failure, if any, when its processes have exited. Throws an `Exit` if the lock was lost, or
 * `--max-hold` was exceeded.
 */
export async function runJob(context: Context, holder: Holder, spec: JobSpec): Promise<ChildFailure | undefined> {
  const supervisor = new SupervisorHandle(await startProcess('supervisor'));
  let launcher = directLauncher;
  try {
    // Where it is needed, the command gets a POSIX session of its own, which makes its descendants easier to find. That
    // is unrelated to the lock's session.
    if (needsSession()) launcher = await startSessionLauncher();
    return await new Job(context, holder, supervisor).run(spec, launcher);
  } finally {
    launcher.close();
    supervisor.close();
  }
}

class Job {
  readonly #context: Context;
  readonly #holder: Holder;
  readonly #supervisor: SupervisorHandle;
  #state: JobState;
  /** Set when the lock is lost; resolves when the reason has been printed. */
  #loss: Promise<void> | undefined;
  #hasExceededMaxHold = false;

  constructor(context: Context, holder: Holder, supervisor: SupervisorHandle) {
    this.#context = context;
    this.#holder = holder;
    this.#supervisor = supervisor;
    const graceMs = context.values.ms('grace');
    this.#state = {
      // `TreeId` explains its fields. `run` adds the others as they become known.
      tree: { name: crypto.randomUUID(), owner: process.pid },
      deadline: this.#deadline(),
      graceMs,
      expiryGraceMs: expiryGraceMs(holder.session.ttl, graceMs),
      leaveBackground: context.values.isOn('leave-background'),
    };
  }

  async run({ argv, env: ownEnv, maxHoldMs }: JobSpec, launcher: Launcher): Promise<ChildFailure | undefined> {
    // `leader` is the PID that leads the command's POSIX session, if it has one of its own.
    const tree = { ...this.#state.tree, leader: launcher.leader };
    const env = treeEnvironment(tree.name, { ...ownEnv, ...this.#environment() });
    await this.#waitUntilSafeToStart();
    // The command inherits the tree's random name in its environment. The supervisor finds it by that name if leasectl
    // is killed before it can send the PID. On Windows it needs the PID, so it cannot stop the command in that case.
    this.#update({ tree });
    this.#context.onJobStart();
    const startedMs = Date.now();
    const { pid, ended } = await launcher.start({ argv, env });
    this.#update({ tree: { ...tree, root: pid, startedMs } });
    const finishMaxHold = maxHoldMs === undefined ? undefined : this.#startMaxHold(maxHoldMs);
    const failure = await this.#supervise(ended, launcher);
    finishMaxHold?.();
    if (this.#loss === undefined && !this.#hasExceededMaxHold) return failure;
    await this.#loss;
    const cause = this.#loss === undefined ? '--max-hold exceeded' : 'lock lost';
    const status = failure === undefined ? 'exit status 0' : formatStatus(failure);
    // Either is a failure even if the command has succeeded, so the exit code is never 0.
    throw new Exit(failure?.code ?? exitCodes.error, `${cause} (${status})`);
  }

  /**
   * Stops the command after `ms`. The lock must not pass on while the command's processes still run, so it is given up
   * only when the caller reports their exit with the returned function, or when they have outlasted SIGKILL.
   */
  #startMaxHold(ms: number): () => void {
    // This deletes the lock's key and aborts `held.signal`.
    const giveUpLock = (): void => this.#holder.held.exceedMaxHold(ms);
    let timer = systemClock.after(ms, () => {
      this.#hasExceededMaxHold = true;
      this.#stopWith('SIGTERM');
      this.#print(`the command has run for longer than --max-hold=${ms / 1_000}s; stopping it`);
      timer = systemClock.after(this.#state.graceMs + unkillableMs, () => {
        this.#reportLoss(async () => maxHoldReason(ms));
        giveUpLock();
      });
    });
    return () => {
      timer.cancel();
      if (this.#hasExceededMaxHold) giveUpLock();
    };
  }

  #environment(): NodeJS.ProcessEnv {
    const { key, revision, token } = this.#holder.held;
    return {
      ETCD_LOCK_KEY: Buffer.from(key).toString(),
      ETCD_LOCK_REV: String(revision),
      LEASEHOLD_LOCK_TOKEN: String(token),
    };
  }

  /**
   * Waits for a renewal if little TTL remains, as after an outage. Otherwise the supervisor would stop the command as
   * soon as it starts.
   */
  async #waitUntilSafeToStart(): Promise<void> {
    while (this.#holder.held.held()) {
      if (this.#context.interrupted.aborted) throw generalError('context canceled');
      if (msUntil(this.#deadline()) > this.#state.expiryGraceMs + updateIntervalMs) return;
      await sleep(updateIntervalMs);
    }
    throw generalError(`lock lost: ${await lossReason(this.#holder)}; the command was not run`);
  }

  /** Keeps the supervisor informed until the command has `ended`, and the rest of its tree has exited too. */
  async #supervise(ended: Promise<ChildFailure | undefined>, { leader }: Launcher): Promise<ChildFailure | undefined> {
    const { interrupted } = this.#context;
    // A command in a session of its own is not in leasectl's process group.
    using group = leader === undefined ? watchGroupSignals() : undefined;
    const passSignalOn = async (): Promise<void> => this.#stopWith(interrupted.reason, await group?.hasReachedGroup());
    let signalPassed: Promise<void> | undefined;
    const treeExited = this.#supervisor.watch((event) => this.#onEvent(event));
    const timer = setInterval(() => this.#update({}), updateIntervalMs);
    const subscriptions = [
      onAbort(interrupted, () => (signalPassed = passSignalOn())),
      onAbort(this.#holder.held.signal, () => this.#stopAsLost()),
    ];
    const failure = await ended;
    // A command that exits by itself may leave daemons, so the supervisor must learn of a stop first.
    await signalPassed;
    this.#update({ exited: true });
    await treeExited;
    clearInterval(timer);
    for (const unsubscribe of subscriptions) unsubscribe();
    return failure;
  }

  /** Sends the changed state to the supervisor, with a new deadline unless the lock is lost. */
  #update(change: Partial<JobState>): void {
    const renewed = this.#holder.held.held() ? { deadline: this.#deadline() } : {};
    this.#state = { ...this.#state, ...renewed, ...change };
    this.#supervisor.update(this.#state);
  }

  /** When the supervisor must send SIGKILL, so that the processes have ended before the lease can expire. */
  #deadline(): Deadline {
    const { lease } = this.#holder.session;
    // `deadlineIn` reads its clocks before it calls the function, so a pause in between cannot make the deadline late.
    return deadlineIn(() => lease.remaining - killMarginMs(lease.ttl));
  }

  #onEvent({ type, pids }: JobEvent): void {
    const list = `PID ${pids.slice(0, shownPidsMax).join(', ')}${pids.length > shownPidsMax ? ', ...' : ''}`;
    if (type === 'expiring') {
      // The supervisor is already stopping the tree. The lock is still held, so its history would show a release.
      this.#holder.held.countEndAsLoss();
      this.#reportLoss(async () => notRenewedReason(this.#holder.session.lease));
    }
    if (type === 'killed') this.#print(`killing the command's remaining processes (${list})`);
    if (type === 'unkillable') this.#print(`waiting for processes that could not be killed (${list})`);
    if (type === 'background') {
      this.#print(`holding the lock until the command's background processes exit (${list}); see --leave-background`);
    }
  }

  /** Has no effect if the tree is already being stopped. */
  #stopWith(signal: NodeJS.Signals, hasReachedGroup = false): void {
    if (this.#state.stop === undefined) this.#update({ stop: signal, hasReachedGroup });
  }

  #stopAsLost(): void {
    this.#update({ stop: 'lost' });
    this.#reportLoss(() => lossReason(this.#holder));
  }

  /** Prints only the first reason. */
  #reportLoss(reason: () => Promise<string>): void {
    this.#loss ??= reason().then((text) => this.#print(`lock lost: ${text}; stopping the command`));
  }

  #print(text: string): void {
    this.#context.sink.err(`${text}\n`);
  }
}
