/**
 * Runs the `leasehold` command as a child of the application, so that the two share no event loop, heap, signal
 * handlers or umask (docs/decisions/0064). `platform/embedding.ts` is the child's side.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { LeaseError } from '../client/errors.ts';
import { leaderQuery, type MemberMessage } from '../platform/embedding.ts';
import { sendSignal } from '../platform/shutdown.ts';
import type { MemberCommand } from './member-command.ts';
import type { ServerOptions } from './options.ts';

const lastLinesMax = 10;
/** A member limits its own shutdown to seconds, unless it is repairing its disk. */
const stopMsMax = 120_000;

/** One process of a member, from its start to its exit. */
export class MemberProcess {
  readonly name: string;
  /** Resolves with the client URLs once it serves clients. */
  readonly ready: Promise<readonly string[]>;
  /** Resolves when it has exited: with an error, unless `stop` or `kill` was called. */
  readonly exited: Promise<LeaseError | undefined>;
  readonly #child: ChildProcess;
  readonly #lastLines: string[] = [];
  /** The callers of `confirmLeadership`, which share one query. */
  readonly #leadershipWaiters: ((isLeader: boolean) => void)[] = [];
  #isReady = false;
  #isEnding = false;

  constructor(name: string, { args, env }: MemberCommand, log: ServerOptions['log']) {
    this.name = name;
    this.#child = spawn(process.execPath, args, {
      env,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      // Ctrl-C must reach only the application, which still needs the member to release its locks.
      detached: true,
      windowsHide: true,
    });
    for (const input of [this.#child.stdout, this.#child.stderr]) {
      if (input) createInterface({ input }).on('line', (line) => this.#onLine(line, log));
    }
    this.exited = this.#waitForExit(log);
    this.ready = new Promise((resolve) =>
      this.#child.on('message', (message: MemberMessage) => {
        if (message.type === 'leadership') this.#reportLeadership(message.isLeader);
        if (message.type !== 'ready') return;
        this.#isReady = true;
        resolve(message.clientUrls);
      }),
    );
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  /** False from the call of `stop` or `kill`, or from the exit. */
  get isRunning(): boolean {
    return !this.#isEnding;
  }

  /** Returns a message about this member that ends with the last lines of its log. */
  describe(problem: string): string {
    // The command prints a fatal error with its own name in front.
    const cause = this.#lastLines.findLast((line) => line.startsWith('leasehold: '));
    const summary = `the member ${this.name} ${problem}${cause?.slice('leasehold'.length) ?? ''}`;
    return [summary, ...this.#lastLines.filter((line) => line !== cause)].join('\n  ');
  }

  /** Resolves with whether it leads a majority. A suspended process answers when it resumes. */
  confirmLeadership(): Promise<boolean> {
    if (!this.#isReady || this.#isEnding) return Promise.resolve(false);
    return new Promise((resolve) => {
      // Sending fails only if the child is exiting.
      if (this.#leadershipWaiters.push(resolve) === 1) this.#child.send(leaderQuery, () => {});
    });
  }

  signal(signal: NodeJS.Signals): void {
    if (this.pid !== 0) sendSignal(this.#child, signal);
  }

  /** Resolves when the process has exited. Never rejects. */
  async kill(): Promise<void> {
    this.#isEnding = true;
    this.signal('SIGKILL');
    await this.exited;
  }

  /** Like `kill`, but lets the member shut down gracefully. */
  async stop(): Promise<void> {
    this.#isEnding = true;
    for (const signal of ['SIGTERM', 'SIGCONT'] as const) this.signal(signal);
    const timer = setTimeout(() => this.signal('SIGKILL'), stopMsMax);
    await this.exited;
    clearTimeout(timer);
  }

  #reportLeadership(isLeader: boolean): void {
    for (const resolve of this.#leadershipWaiters.splice(0)) resolve(isLeader);
  }

  #onLine(line: string, log: ServerOptions['log']): void {
    if (this.#lastLines.push(line) > lastLinesMax) this.#lastLines.shift();
    if (log !== undefined) log(line, this.name);
    else if (!this.#isEnding) console.error(`leasehold member ${this.name}: ${line}`);
  }

  async #waitForExit(log: ServerOptions['log']): Promise<LeaseError | undefined> {
    const problem = await new Promise<string>((resolve) => {
      this.#child.on(
        'error',
        ({ message }) => this.#child.pid === undefined && resolve(`could not be started: ${message}`),
      );
      this.#child.on('close', (code, signal) =>
        resolve(signal === null ? `exited with code ${code}` : `was killed by ${signal}`),
      );
    });
    this.#reportLeadership(false);
    if (this.#isEnding) return undefined;
    const error = new LeaseError('unavailable', this.describe(problem));
    this.#onLine(problem, log);
    this.#isEnding = true;
    return error;
  }
}
