/** Injects each fault of a plan at its scheduled time, and heals it afterwards. */
import type { TestCluster } from '../../../src/testing/test-cluster.ts';
import type { Checks } from './checks.ts';
import type { Contender } from './contender.ts';
import type { OwnerOracle } from './oracle.ts';
import type { Fault, FaultTarget } from './plan.ts';

/** A process detects a suspension from its wall clock, which it checks once a second. */
const wallCheckMs = 1_010;

/** Both clocks of a process at the start of a pause. */
interface PauseStart {
  readonly monotonicMs: number;
  readonly wallMs: number;
  readonly suspended: boolean;
}

export class FaultInjector {
  readonly #cluster: TestCluster;
  readonly #checks: Checks;
  readonly #oracle: OwnerOracle;
  readonly #paused = new Map<Contender, PauseStart>();
  /** Contenders whose wall clock was set back, and so no longer reveals elapsed time. */
  readonly #setBack = new Set<Contender>();
  #stopped = false;
  /** The number of injected faults by kind. */
  readonly counts: Record<string, number> = {};

  constructor(cluster: TestCluster, checks: Checks, oracle: OwnerOracle) {
    this.#cluster = cluster;
    this.#checks = checks;
    this.#oracle = oracle;
  }

  /** Schedules the faults relative to now. */
  start(faults: readonly Fault[]): void {
    for (const fault of faults) {
      this.#cluster.clock.after(fault.atMs, () => {
        if (this.#stopped || !this.#inject(fault)) return;
        this.counts[fault.kind] = (this.counts[fault.kind] ?? 0) + 1;
      });
    }
  }

  /** Heals all faults. Killed clients stay dead. */
  healAll(): void {
    this.#stopped = true;
    for (const contender of [...this.#paused.keys()]) this.#resume(contender, 'timers');
    this.#cluster.heal();
    for (const index of this.#cluster.endpoints.keys()) {
      if (this.#cluster.status(index).up) this.#cluster.resume(index);
      else this.#cluster.restart(index);
    }
  }

  /** Returns false if the fault is not applicable now. */
  #inject(fault: Fault): boolean {
    switch (fault.kind) {
      case 'leaderKilled':
      case 'leaderPaused':
      case 'leaderCut':
        return this.#injectIntoLeader(fault.kind, fault.forMs);
      default: {
        const contender = this.#resolveTarget(fault.target);
        return contender !== undefined && this.#injectIntoProcess(contender, fault);
      }
    }
  }

  #injectIntoLeader(kind: 'leaderKilled' | 'leaderPaused' | 'leaderCut', forMs: number): boolean {
    const cluster = this.#cluster;
    const { leader } = cluster;
    if (leader === undefined || (kind === 'leaderCut' && cluster.endpoints.length === 1)) return false;
    if (kind === 'leaderKilled') cluster.kill(leader);
    else if (kind === 'leaderPaused') cluster.pause(leader);
    else cluster.isolate(leader);
    this.#later(forMs, () => {
      if (kind === 'leaderKilled') cluster.restart(leader);
      else if (kind === 'leaderPaused') cluster.resume(leader);
      else cluster.heal();
    });
    return true;
  }

  #injectIntoProcess(
    contender: Contender,
    fault: Exclude<Fault, { kind: 'leaderKilled' | 'leaderPaused' | 'leaderCut' }>,
  ): boolean {
    const { process } = contender;
    switch (fault.kind) {
      case 'pause':
      case 'suspend':
        if (!contender.running) return false;
        this.#pause(contender, fault.kind === 'suspend');
        this.#later(fault.forMs, () => this.#resume(contender, fault.first));
        return true;
      case 'wall':
        this.#jump(contender, fault.byMs);
        return true;
      case 'cut':
        process.isolate(fault.way);
        this.#later(fault.forMs, () => {
          if (fault.lost) process.disconnect();
          process.heal();
        });
        return true;
      case 'slow':
        for (const index of this.#cluster.endpoints.keys()) process.slow(index, fault.byMs);
        this.#later(fault.forMs, () => process.heal());
        return true;
      case 'disconnect':
        if (contender.running) process.disconnect();
        return contender.running;
      case 'close':
        if (contender.running) contender.replaceClient();
        return contender.running;
      case 'kill':
        contender.dead = true;
        contender.running = false;
        contender.hold = undefined;
        this.#paused.delete(contender);
        process.kill();
        return true;
    }
  }

  #pause(contender: Contender, suspended: boolean): void {
    const { process } = contender;
    this.#paused.set(contender, {
      monotonicMs: process.clock.monotonicMs(),
      wallMs: process.clock.wallMs(),
      suspended,
    });
    contender.running = false;
    if (suspended) process.suspend();
    else process.pause();
  }

  #resume(contender: Contender, first: 'timers' | 'messages'): void {
    const pauseStart = this.#paused.get(contender);
    if (pauseStart === undefined) return;
    this.#paused.delete(contender);
    const { process } = contender;
    process.resume({ first });
    contender.running = true;
    contender.graceUntilMs = this.#cluster.clock.monotonicMs() + (pauseStart.suspended ? wallCheckMs : 0);
    const byMonotonicMs = process.clock.monotonicMs() - pauseStart.monotonicMs;
    const byWallMs = this.#setBack.has(contender) ? 0 : process.clock.wallMs() - pauseStart.wallMs;
    this.#checks.onResumed(contender, Math.max(byMonotonicMs, byWallMs));
  }

  #jump(contender: Contender, byMs: number): void {
    contender.process.jumpWall(byMs);
    if (byMs < 0) this.#setBack.add(contender);
    else if (contender.running && !this.#setBack.has(contender)) this.#checks.onResumed(contender, byMs);
  }

  #resolveTarget(target: FaultTarget): Contender | undefined {
    const { contenders } = this.#checks;
    const [owner] = this.#oracle.owners;
    const found = target === 'owner' ? contenders.find(({ hold }) => hold?.token === owner) : contenders[target];
    return found?.dead === true ? undefined : found;
  }

  #later(forMs: number, step: () => void): void {
    this.#cluster.clock.after(forMs, () => {
      if (!this.#stopped) step();
    });
  }
}
