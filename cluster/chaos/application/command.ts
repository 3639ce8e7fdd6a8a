/** One run of a user's command, with all its descendants. */
import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { openTree, treeEnvironment } from '../../../src/platform/process-tree.ts';
import { type ProcessTree, signalPid } from '../../../src/platform/process-tree-contract.ts';
import { nowMs } from '../now.ts';
import type { Journal } from './journal.ts';

export interface CommandSpec {
  /** A single word is a shell command if `shell` is set. */
  readonly argv: readonly string[];
  readonly shell?: boolean;
  readonly env: NodeJS.ProcessEnv;
  /** Names it in the journal. */
  readonly source: string;
}

export interface Exit {
  /** Completes a sentence about the command. */
  readonly text: string;
  readonly type: 'succeeded' | 'failed' | 'notStarted';
}

const pollMs = 50;
/** How long output may still arrive after an exit. A descendant can keep the pipes open for longer. */
const outputMsMax = 300;
const killMsMax = 5_000;
/** A tree must notice the end of a Unix session before its ID is reused. */
const scanIntervalMs = 5_000;

export class RunningCommand {
  /** Resolves when the command's own process has exited. */
  readonly exited: Promise<Exit>;
  readonly #tree: ProcessTree | undefined;
  readonly #scanTimer = setInterval(() => this.#tree?.scan(), scanIntervalMs).unref();

  constructor({ argv: [file = '', ...args], shell = false, env, source }: CommandSpec, journal: Journal) {
    const [name, startedMs] = [crypto.randomUUID(), Date.now()];
    const notStarted = ({ code, message }: NodeJS.ErrnoException): Exit => {
      const hint = file.includes(' ') ? '; do not quote the command with its arguments' : '';
      const reason =
        { ENOENT: `there is no such program${hint}`, EACCES: 'it is not executable' }[code ?? ''] ?? message;
      return { type: 'notStarted', text: `could not start ${JSON.stringify(file)}: ${reason}` };
    };
    try {
      // In a session of its own, it does not get the terminal's Ctrl-C.
      const options = {
        env: treeEnvironment(name, env),
        shell,
        detached: process.platform !== 'win32',
        windowsHide: true,
      };
      const child = spawn(file, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
      for (const stream of [child.stdout, child.stderr]) journal.addOutput(source, stream);
      this.exited = new Promise((resolve) => {
        const end = (code: number | null, signal: string | null): void => {
          const text = signal === null ? `exited with ${code}` : `was ended by ${signal}`;
          resolve({ type: code === 0 ? 'succeeded' : 'failed', text });
        };
        child.on('error', (error) => resolve(notStarted(error)));
        child.on('exit', (code, signal) => setTimeout(end, outputMsMax, code, signal));
        child.on('close', end);
      });
      if (child.pid !== undefined) this.#tree = openTree({ name, owner: process.pid, root: child.pid, startedMs });
      // The first scan records when the process started, so that a later process with its ID is not signalled.
      this.#tree?.scan();
    } catch (error) {
      this.exited = Promise.resolve(notStarted(error as Error));
    }
  }

  /** The IDs of its running processes. */
  get pids(): readonly number[] {
    return this.#tree?.scan().map(({ pid }) => pid) ?? [];
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    for (const pid of this.pids) signalPid(pid, signal);
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. Resolves to whether all processes exited within that time. */
  async stop(graceMs: number): Promise<boolean> {
    if (graceMs > 0 && this.pids.length > 0) this.#tree?.terminate?.();
    for (const endMs = nowMs() + graceMs; nowMs() < endMs && this.pids.length > 0;) await sleep(pollMs);
    const hasExited = this.pids.length === 0;
    for (const endMs = nowMs() + killMsMax; nowMs() < endMs && this.pids.length > 0; await sleep(pollMs)) {
      this.#tree?.kill();
    }
    clearInterval(this.#scanTimer);
    return hasExited;
  }
}
