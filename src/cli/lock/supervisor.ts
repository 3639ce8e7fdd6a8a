/** Starts the supervisor process and communicates with it. If that process dies, supervision continues inside leasectl. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { Exit, exitCodes } from '../exit.ts';
import { type JobEvent, type JobState, Supervision } from './supervision.ts';

export class Supervisor {
  readonly #child: ChildProcess;
  #state: JobState | undefined;
  #fallback: Supervision | undefined;
  #listener: ((event: JobEvent) => void) | undefined;

  private constructor(child: ChildProcess) {
    this.#child = child;
    child.on('message', (event: JobEvent) => this.#listener?.(event));
    child.on('disconnect', () => this.#deliver());
  }

  /** Resolves when the process is ready to supervise. */
  static start(): Promise<Supervisor> {
    const root = dirname(createRequire(import.meta.url).resolve('leasehold/package.json'));
    const program = join(root, 'dist', 'programs', 'lock-supervisor.cjs');
    const child = spawn(process.execPath, [program], {
      env: { ...process.env, NODE_OPTIONS: undefined, NODE_EXTRA_CA_CERTS: undefined },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      detached: true,
      windowsHide: true,
    });
    return new Promise((resolve, reject) => {
      const fail = (cause: string): void =>
        reject(new Exit(exitCodes.error, `cannot start ${program} (${cause}); the command was not run`));
      child.once('message', () => resolve(new Supervisor(child)));
      child.on('error', ({ message }) => fail(message));
      child.on('exit', (code, signal) => fail(signal ?? `exit status ${code}`));
    });
  }

  /** Passes events to `listener`, and resolves when the process tree has exited. */
  watch(listener: (event: JobEvent) => void): Promise<void> {
    return new Promise((resolve) => {
      this.#listener = (event) => (event.type === 'done' ? resolve() : listener(event));
      if (!this.#child.connected) this.#deliver();
    });
  }

  update(state: JobState): void {
    this.#state = state;
    this.#deliver();
  }

  /** Lets the process exit. It first stops the tree, unless `watch` has resolved. */
  close(): void {
    this.#listener = undefined;
    if (this.#child.connected) this.#child.disconnect();
  }

  #deliver(): void {
    if (this.#state === undefined) return;
    // A failed send is followed by the `disconnect` event.
    if (this.#child.connected) this.#child.send(this.#state, () => {});
    else if (this.#listener !== undefined) {
      this.#fallback ??= new Supervision(this.#state, this.#listener);
      this.#fallback.update(this.#state);
    }
  }
}
