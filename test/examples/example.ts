/** Runs an example as a process, with the built library, and captures its output and exit status. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../', import.meta.url));
const waitMsMax = 30_000;

export class Example {
  /** The lines of both stdout and stderr. */
  readonly lines: string[] = [];
  readonly #name: string;
  readonly #process: ChildProcess;
  readonly #waiting = new Set<() => void>();
  #partialLine = '';

  constructor(name: string, args: readonly string[]) {
    this.#name = name;
    this.#process = spawn(process.execPath, [`${root}examples/${name}.ts`, ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#process.stdout?.on('data', (chunk) => this.#onOutput(String(chunk)));
    this.#process.stderr?.on('data', (chunk) => this.#onOutput(String(chunk)));
    this.#process.on('close', () => this.#wake());
  }

  /** Waits for the first matching line at or after index `from`. */
  async line(pattern: RegExp, from = 0): Promise<string> {
    const endMs = performance.now() + waitMsMax;
    for (;;) {
      const found = this.lines.slice(from).find((line) => pattern.test(line));
      if (found !== undefined) return found;
      const remainingMs = endMs - performance.now();
      if (remainingMs <= 0 || this.#exited) {
        throw new Error(`${this.#name} did not print ${pattern}, but:\n${this.lines.join('\n')}`);
      }
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, remainingMs);
        this.#waiting.add(() => {
          clearTimeout(timer);
          resolve();
        });
      });
    }
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal);
  }

  /** Waits for the exit, and returns the exit code or the name of the signal. */
  async waitForExit(): Promise<number | string> {
    if (!this.#exited) await once(this.#process, 'close', { signal: AbortSignal.timeout(waitMsMax) });
    return this.#process.exitCode ?? this.#process.signalCode ?? 'unknown';
  }

  /** Kills it if it still runs. */
  async stop(): Promise<void> {
    this.signal('SIGKILL');
    await this.waitForExit();
  }

  get #exited(): boolean {
    return this.#process.exitCode !== null || this.#process.signalCode !== null;
  }

  #onOutput(chunk: string): void {
    const parts = (this.#partialLine + chunk).split('\n');
    this.#partialLine = parts.pop() ?? '';
    this.lines.push(...parts);
    this.#wake();
  }

  #wake(): void {
    for (const wake of this.#waiting) wake();
    this.#waiting.clear();
  }
}
