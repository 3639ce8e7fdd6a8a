/** A program that runs while checks are made. Its output goes to the log. */
import { type ChildProcess, spawn } from 'node:child_process';
import { until } from '../../cluster/launcher/poll.ts';
import { killOnExit } from './child-processes.ts';
import type { Log } from './client.ts';

export class BackgroundProcess {
  readonly exited: Promise<unknown>;
  readonly #child: ChildProcess;
  #stdout = '';

  constructor([program = '', ...args]: readonly string[], log: Log) {
    const child = killOnExit(spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] }));
    this.#child = child;
    this.exited = new Promise((resolve) => child.once('close', resolve));
    child.on('error', (error) => log(`${error.message}\n`));
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', log);
    child.stdout.on('data', (text: string) => {
      this.#stdout += text;
    });
  }

  /** Waits until its standard output matches. */
  async waitForOutput(pattern: RegExp): Promise<void> {
    await until(() => pattern.test(this.#stdout), `${this.#child.spawnfile} prints ${pattern}`);
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.exited;
  }
}
