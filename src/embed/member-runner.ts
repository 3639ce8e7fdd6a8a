/** Owns an embedded member's temporary directories, and its successive processes. */
import { rm } from 'node:fs/promises';
import type { LeaseError } from '../client/errors.ts';
import { type MemberCommand, prepareCommand } from './member-command.ts';
import { MemberProcess } from './member-process.ts';
import type { ServerOptions } from './options.ts';
import type { MemberPlan } from './plan.ts';
import type { Watchdog } from './watchdog.ts';

export class MemberRunner {
  readonly plan: MemberPlan;
  /** Called when `restart` has replaced `process`. */
  onRestarted: () => void = () => {};
  /** Called when a process exits without a call of `kill`, `restart` or `stop`. */
  onFailed: (error: LeaseError) => void = () => {};
  readonly #command: MemberCommand;
  readonly #log: ServerOptions['log'];
  readonly #watchdog: Watchdog | undefined;
  #process: MemberProcess;
  /** Identifies the call of `restart` that waits for the previous process to exit. */
  #pendingRestart: symbol | undefined;
  #isPaused = false;
  #isStopped = false;

  /** Starts the member. Without a watchdog it cannot restart, and its temporary directories end with its process. */
  constructor(plan: MemberPlan, options: ServerOptions, watchdog?: Watchdog) {
    this.plan = plan;
    this.#command = prepareCommand(plan, options);
    this.#log = options.log;
    this.#watchdog = watchdog;
    this.#process = this.#spawn();
  }

  get dataDir(): string {
    return this.#command.dataDir;
  }

  /** The latest process. */
  get process(): MemberProcess {
    return this.#process;
  }

  /** Whether it runs or is about to, and is not paused. */
  get isActive(): boolean {
    return this.#isUp() && !this.#isPaused;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  #isUp(): boolean {
    return this.#process.isRunning || this.#pendingRestart !== undefined;
  }

  /** Resolves when the process has exited. Never rejects. */
  kill(): Promise<void> {
    this.#pendingRestart = undefined;
    const exited = this.#process.kill();
    this.#isPaused = false;
    this.#updateWatchdog();
    return exited;
  }

  /** Resolves with the new process, or with undefined if a later `kill`, `restart` or `stop` came before its start. */
  async restart(): Promise<MemberProcess | undefined> {
    const exited = this.kill();
    const restart = Symbol();
    this.#pendingRestart = restart;
    await exited;
    if (this.#pendingRestart !== restart) return undefined;
    this.#pendingRestart = undefined;
    this.#process = this.#spawn();
    if (this.#isPaused) this.pause();
    this.onRestarted();
    return this.#process;
  }

  pause(): void {
    if (!this.#isUp()) return;
    this.#isPaused = true;
    this.#updateWatchdog();
    this.#process.signal('SIGSTOP');
  }

  resume(): void {
    this.#process.signal('SIGCONT');
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#updateWatchdog();
  }

  /** Resolves when the process has exited and the temporary directories are deleted. Never rejects. */
  async stop(): Promise<void> {
    this.#pendingRestart = undefined;
    const exited = this.#process.stop();
    this.resume();
    this.#isStopped = true;
    await exited;
    await this.#removeTempDirs();
    await this.#watchdog?.release(this.#command);
  }

  #spawn(): MemberProcess {
    const process = new MemberProcess(this.plan.name, this.#command, this.#log);
    void process.exited.then(async (error) => {
      if (error === undefined) return;
      if (this.#watchdog === undefined) await this.#removeTempDirs();
      this.#isPaused = false;
      this.#updateWatchdog();
      if (!this.#isStopped) this.onFailed(error);
    });
    return process;
  }

  #updateWatchdog(): void {
    if (this.#isStopped) return;
    this.#watchdog?.track(this.#command, this.#isPaused && this.#process.isRunning ? this.#process.pid : undefined);
  }

  async #removeTempDirs(): Promise<void> {
    for (const path of this.#command.tempDirs) {
      await rm(path, { recursive: true, force: true, maxRetries: 3 }).catch(() => {});
    }
  }
}
