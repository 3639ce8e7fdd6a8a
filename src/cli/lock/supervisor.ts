/**
 * Communicates with the supervisor, a process that stops the command of `leasectl lock` when the lock is lost. If that
 * process dies, supervision continues inside leasectl.
 */
import type { ChildProcess } from 'node:child_process';
import { type JobEvent, type JobState, Supervision } from './supervision.ts';

export class Supervisor {
  readonly #child: ChildProcess;
  #state: JobState | undefined;
  #fallback: Supervision | undefined;
  #listener: ((event: JobEvent) => void) | undefined;

  constructor(child: ChildProcess) {
    this.#child = child;
    child.on('message', (event: JobEvent) => this.#listener?.(event));
    child.on('disconnect', () => this.#deliver());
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
