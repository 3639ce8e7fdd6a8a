/**
 * A child process of the real-time rounds. Its output is read line by line, and closing its standard input stops it.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../../..', import.meta.url));

export class Child {
  readonly #child: ChildProcess;
  readonly #exited: Promise<number | null>;

  /** `script` is relative to this file. */
  constructor(script: string, args: readonly string[], onLine: (line: string) => void) {
    const path = fileURLToPath(new URL(script, import.meta.url));
    const stdio = ['pipe', 'pipe', 'inherit'] as const;
    this.#child = spawn(process.execPath, [path, ...args], { cwd: root, stdio: [...stdio] });
    if (this.#child.stdout !== null) createInterface({ input: this.#child.stdout }).on('line', onLine);
    this.#exited = new Promise((resolve) => this.#child.on('close', resolve));
  }

  get running(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    if (this.running) this.#child.kill(signal);
  }

  /** Asks the process to exit, and kills it after `withinMs`. */
  async end(withinMs = 10_000): Promise<number | null> {
    this.signal('SIGCONT');
    this.#child.stdin?.end();
    const killTimer = setTimeout(() => this.#child.kill('SIGKILL'), withinMs);
    const code = await this.#exited;
    clearTimeout(killTimer);
    return code;
  }
}
