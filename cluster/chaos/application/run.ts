/**
 * Runs copies of an application on a cluster, and injects one fault after another. After each, it waits for the
 * cluster to recover, and checks the application. The first failure ends the run.
 */

import { fileURLToPath } from 'node:url';
import { withAnySignal } from '../../../src/client/abort.ts';
import { packageUrl } from '../../../src/platform/package-files.ts';
import type { ProcessCluster } from '../../launcher/cluster.ts';
import { formatDuration } from '../chart.ts';
import { describeNotRun } from '../page.ts';
import { RoleTracker } from '../roles.ts';
import { type Advice, advise, type Hit } from './advice.ts';
import { type Exit, RunningCommand } from './command.ts';
import { Copy, chaosVariables } from './copy.ts';
import { injectFault, wait, waitUntil } from './faults.ts';
import { Journal } from './journal.ts';
import { describeKind, Kinds } from './kinds.ts';
import type { InjectedFault } from './losses.ts';
import { Observer } from './observer.ts';
import type { Options } from './options.ts';
import { Plan, type Turn } from './plan.ts';
import { type ProbeFiles, probeVariable } from './probe-files.ts';
import type { Failure, Result } from './result.ts';

export interface RunContext {
  /** It serves already. */
  readonly cluster: ProcessCluster;
  /** For the copies and the check. */
  readonly env: NodeJS.ProcessEnv;
  readonly probe: ProbeFiles;
  /** Ends the faults. The final check still runs. */
  readonly interrupted: AbortSignal;
  log(line: string): void;
}

/** How long the first fault waits for the application to take a lock. */
const firstLockMsMax = 15_000;
const readyMsMax = 60_000;
/** How long a lock may stay vacant after the cluster has recovered. */
const vacantMsMax = 15_000;
const checkMsMax = 60_000;
/** Windows has no SIGTERM. */
const stopGraceMs = process.platform === 'win32' ? 0 : 5_000;
const restartDelayMs = 1_000;

export class ApplicationRun {
  readonly #options: Options;
  readonly #context: RunContext;
  readonly #journal: Journal;
  readonly #copies: readonly Copy[];
  readonly #observer: Observer;
  readonly #plan: Plan;
  readonly #faults: InjectedFault[] = [];
  readonly #warnings = new Set<string>();
  /** Aborts at the first failure, and when the copies are stopped. */
  readonly #ended = new AbortController();
  #failure: Failure | undefined;
  #checksPassed = 0;
  #lastHit: Hit | undefined;

  constructor(options: Options, context: RunContext) {
    const { cluster, probe } = context;
    const { members } = cluster;
    const env = withProbe(context.env, probe);
    this.#options = options;
    this.#context = context;
    this.#journal = new Journal(context.log);
    const onExit = (copy: Copy, exit: Exit): void => void this.#onExit(copy, exit);
    const settings = { argv: options.command, env, members, journal: this.#journal, onExit };
    this.#copies = Array.from({ length: options.instances }, (_, index) => new Copy(index + 1, settings));
    const kinds = new Kinds(options.locks);
    this.#plan = new Plan(options.faults, kinds, options.seed, options.check !== undefined);
    this.#observer = new Observer({
      members,
      copies: this.#copies,
      journal: this.#journal,
      kinds,
      probe,
      faults: this.#faults,
    });
    this.#observer.watching.catch((error) => this.#fail('cluster', `the locks could not be watched: ${error.message}`));
  }

  async run(): Promise<Result> {
    const { cluster, interrupted } = this.#context;
    const roles = new RoleTracker(this.#journal.startedMs, cluster.members);
    await Promise.all(this.#copies.map((copy) => copy.listen()));
    for (const copy of this.#copies) copy.start();
    const announceStop = (): void =>
      this.#journal.add('note', 'stopping; Ctrl-C again skips the last check and the report');
    interrupted.addEventListener('abort', announceStop);
    await withAnySignal([interrupted, this.#ended.signal], (stop) => this.#injectFaults(stop)).catch((error) =>
      this.#fail('cluster', `the cluster did not recover: ${error.message}`),
    );
    const wasInterrupted =
      interrupted.aborted && (Number.isFinite(this.#options.durationMs) || this.#faults.length === 0);
    // What happens to the locks of copies that are stopping is no result of a fault.
    this.#ended.abort();
    const holds = await this.#observer.stop();
    await this.#stopCopies();
    if (!this.#copies.some(({ hasConnected }) => hasConnected)) {
      this.#fail(
        'notConnected',
        'no copy connected to the cluster; it must use LEASEHOLD_ENDPOINTS or ETCDCTL_ENDPOINTS',
      );
    }
    if (this.#failure === undefined) await this.#check('at the end');
    const gap = this.#plan.describeGap();
    if (gap !== undefined && !wasInterrupted) this.#fail('notHit', gap);
    else if (gap !== undefined && this.#failure === undefined) this.#warnings.add(gap);
    const members = await roles.stop();
    await Promise.all(this.#copies.map((copy) => copy.close()));
    const passed = this.#failure === undefined && gap === undefined;
    return { passed, ...this.#summarize(), interrupted: wasInterrupted, holds, members };
  }

  async #injectFaults(stop: AbortSignal): Promise<void> {
    if (!(await waitUntil(() => this.#observer.locks.acquisitions > 0, firstLockMsMax, stop)) && !stop.aborted) {
      this.#journal.add('note', 'no copy has taken a lock yet, so the faults of holders affect any copy');
    }
    await wait(2_000, stop);
    if (!stop.aborted) await this.#check('before any fault');
    const endMs = this.#journal.elapsedMs + this.#options.durationMs;
    while (this.#journal.elapsedMs < endMs && !stop.aborted) await this.#runTurn(this.#plan.next(), stop);
    for (let announced = 0; this.#plan.hitsLeft > 0 && !stop.aborted;) {
      const { hitsLeft, requiredFault } = this.#plan;
      const hits = `${hitsLeft} more ${hitsLeft === 1 ? 'hit' : 'hits'} of ${requiredFault}`;
      if (hitsLeft !== announced) this.#journal.add('note', `--minutes has passed, but the verdict needs ${hits}`);
      announced = hitsLeft;
      await this.#runTurn(this.#plan.next(true), stop);
    }
  }

  async #runTurn(turn: Turn, stop: AbortSignal): Promise<void> {
    const [{ fault }, journal] = [turn, this.#journal];
    const { cluster, probe } = this.#context;
    const index = this.#faults.length;
    const expiryMs = await injectFault(turn, {
      cluster,
      copies: this.#copies,
      observer: this.#observer,
      probe,
      plan: this.#plan,
      stop,
      begin: (text, target) => {
        const kind = target?.request && this.#observer.kinds.of(target.request.subject);
        this.#lastHit = { kind, point: target?.point };
        this.#faults.push({
          fault,
          text,
          copy: target?.copy.number,
          fromMs: journal.elapsedMs,
          toMs: Number.POSITIVE_INFINITY,
        });
        journal.add('fault', `${fault}: ${text}`);
      },
      note: (text) => journal.add('note', text),
      warn: (text) => void this.#warnings.add(text),
    }).finally(() => {
      for (const injected of this.#faults.slice(index)) injected.toMs = journal.elapsedMs;
    });
    if (this.#faults.length === index) return;
    this.#observer.reportLosses();
    journal.add('note', `${fault} has ended`);
    await this.#recover(expiryMs, stop);
    if (!stop.aborted) await this.#check(`after ${fault}`);
  }

  /** Waits until the members serve, and each lock that should have a holder has had one. */
  async #recover(expiryMs: number, stop: AbortSignal): Promise<void> {
    const observer = this.#observer;
    await this.#context.cluster.ready(readyMsMax);
    // A copy that was paused or cut off makes its late writes meanwhile.
    await wait(expiryMs + 1_500, stop);
    await waitUntil(() => observer.isCurrent(), 3_000, stop);
    const sinceMs = this.#journal.elapsedMs;
    const isAllowed = (name: string): boolean => this.#options.mayStayVacant.some((prefix) => name.startsWith(prefix));
    let vacant = observer.locks.vacantSince(sinceMs).filter((name) => !isAllowed(name));
    const areAllTaken = (): boolean => {
      const still = new Set(observer.locks.vacantSince(sinceMs));
      vacant = vacant.filter((name) => still.has(name));
      return vacant.length === 0;
    };
    if ((await waitUntil(areAllTaken, vacantMsMax, stop)) || stop.aborted) return;
    const names = JSON.stringify(vacant[0]) + (vacant.length > 1 ? ` and ${vacant.length - 1} more` : '');
    const problem = `${names} had contenders, but stayed vacant for ${formatDuration(vacantMsMax)} after the recovery`;
    this.#fail('vacant', `${problem}; make the copies try again after a loss or an error, or use --allow-vacant`);
  }

  async #check(when: string): Promise<void> {
    const { check } = this.#options;
    if (check === undefined) return;
    const { env, cluster } = this.#context;
    const sinceMs = this.#journal.elapsedMs;
    const spec = {
      argv: [check],
      shell: true,
      env: { ...env, ...chaosVariables(cluster.endpoints) },
      source: 'check',
    };
    const command = new RunningCommand(spec, this.#journal);
    const done = new AbortController();
    const timedOut = wait(checkMsMax, done.signal).then(() => ({
      type: 'failed',
      text: `did not finish within ${formatDuration(checkMsMax)}`,
    }));
    const { type, text } = await Promise.race([command.exited, timedOut]);
    done.abort();
    await command.stop(0);
    if (type !== 'succeeded') {
      return this.#fail('check', `the check ${text} ${when}`, this.#journal.lastLines('check', sinceMs));
    }
    this.#checksPassed++;
    this.#journal.add('note', `the check passed ${when}`);
  }

  async #onExit(copy: Copy, { type, text }: Exit): Promise<void> {
    const output = this.#journal.lastLines(copy.name, copy.startedMs);
    if (type === 'notStarted') return this.#fail('notStarted', `${copy.name} ${text}`);
    if (this.#faults.length === 0) {
      return this.#fail(
        'exit',
        `${copy.name} ${text} before any fault; the command must run until it is stopped`,
        output,
      );
    }
    if (!this.#options.restarts) {
      return this.#fail('exit', `${copy.name} ${text}; if its supervisor would start it again, use --restart`, output);
    }
    this.#journal.add('note', `${copy.name} ${text}, and is started again`);
    await Promise.all([copy.stop(0), wait(restartDelayMs, this.#ended.signal)]);
    if (!this.#ended.signal.aborted) copy.start();
  }

  async #stopCopies(): Promise<void> {
    const haveExited = await Promise.all(this.#copies.map((copy) => copy.stop(stopGraceMs)));
    const killed = this.#copies.filter((_, index) => !haveExited[index]).map(({ name }) => name);
    if (killed.length === 0 || stopGraceMs === 0) return;
    this.#warnings.add(
      `${killed.join(', ')} did not exit within ${formatDuration(stopGraceMs)} of SIGTERM, and had to be killed`,
    );
  }

  #fail(type: Failure['type'], text: string, output: readonly string[] = []): void {
    if (this.#failure !== undefined) return;
    const afterFault = type === 'notHit' ? undefined : this.#faults.at(-1)?.text;
    const advice = type === 'check' ? this.#advise() : undefined;
    this.#failure = { type, atMs: this.#journal.elapsedMs, text, output, afterFault, advice };
    this.#journal.add('failure', text);
    this.#ended.abort();
  }

  #advise(): Advice | undefined {
    const last = this.#faults.at(-1);
    const hasLostLock = this.#observer.lostLocks.some(({ fault }) => fault === last?.text);
    return last && advise(last, hasLostLock, this.#lastHit);
  }

  #summarize(): Omit<Result, 'passed' | 'interrupted' | 'holds' | 'members'> {
    const { faults, check, seed, repeat, instances } = this.#options;
    const { locks, kinds, lostLocks, lostLockCount, lostLeadershipCount } = this.#observer;
    const [failure, warnings] = [this.#failure, this.#warnings];
    const faultsNotRun = faults.filter((name) => !this.#faults.some(({ fault }) => fault === name));
    if (failure === undefined) {
      if (locks.acquisitions === 0) {
        warnings.add('the application never took a lock or led an election, so no holder was tested');
      } else if (this.#faults.some(({ text }) => text.includes('no known lock'))) {
        warnings.add(
          'some faults found no holder, and affected a random copy; the copies take locks seldom, or have stopped',
        );
      }
      if (locks.acquisitions > 0 && kinds.all.length === 0) {
        warnings.add('no lock was selected, so no holder was tested');
      }
      for (const kind of kinds.merged) {
        warnings.add(`${describeKind(kind)} has many names, which count as one kind; use --lock to test one of them`);
      }
      for (const excess of this.#plan.describeExcess()) warnings.add(excess);
      if (check === undefined) warnings.add("there was no --check, so the application's data was not tested");
      if (faultsNotRun.length > 0) warnings.add(describeNotRun(faultsNotRun));
    }
    if (this.#journal.isOutputCut) warnings.add("the report has only the last lines of the application's output");
    return {
      failure,
      warnings: [...warnings],
      seed: `0x${seed.toString(16)}`,
      repeat,
      instances,
      durationMs: this.#journal.elapsedMs,
      checksPassed: this.#checksPassed,
      acquisitions: locks.acquisitions,
      lostLockCount,
      lostLeadershipCount,
      kinds: kinds.all,
      faults: this.#faults,
      faultsNotRun,
      lostLocks,
      events: this.#journal.events,
    };
  }
}

/** Makes each Node.js process load the probe. */
function withProbe(env: NodeJS.ProcessEnv, { directory }: ProbeFiles): NodeJS.ProcessEnv {
  const script = JSON.stringify(fileURLToPath(packageUrl('dist/programs/chaos-probe.cjs')));
  const { NODE_OPTIONS: given = '' } = env;
  return { ...env, NODE_OPTIONS: `${given} --require ${script}`.trim(), [probeVariable]: directory };
}
