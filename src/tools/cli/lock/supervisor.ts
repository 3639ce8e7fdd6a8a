/** leasectl's handle to the supervisor process. If that process dies, leasectl supervises the command itself. */
import type { ChildProcess } from 'node:child_process';
import { type JobEvent, type JobState, Supervision } from './supervision.ts';

export class SupervisorHandle {
  readonly #child: ChildProcess;
  #state: JobState | undefined;
  #fallback: Supervision | undefined;
  #listener: ((event: JobEvent) => void) | undefined;

  constructor(child: ChildProcess) {
    this.#child = child;
    child.on('message', (event: JobEvent) => this.#listener?.(event));
    child.on('disconnect', () => this.#sendOrFallBack());
  }

  /** Passes events to `listener`, and resolves when the process tree has exited. */
  watch(listener: (event: JobEvent) => void): Promise<void> {
    return new Promise((resolve) => {
      this.#listener = (event) => (event.type === 'done' ? resolve() : listener(event));
      if (!this.#child.connected) this.#sendOrFallBack();
    });
  }

  update(state: JobState): void {
    this.#state = state;
    this.#sendOrFallBack();
  }

  /**
   * Disconnects from the supervisor, which stops the command's process tree unless `watch` has resolved, and then
   * exits. This has no effect on the fallback, which runs until the tree has exited.
   */
  close(): void {
    this.#listener = undefined;
    if (this.#child.connected) this.#child.disconnect();
  }

  #sendOrFallBack(): void {
    if (this.#state === undefined) return;
    // A failed send is followed by the `disconnect` event.
    if (this.#child.connected) this.#child.send(this.#state, () => {});
    else if (this.#listener !== undefined) {
      this.#fallback ??= new Supervision(this.#state, this.#listener);
      this.#fallback.update(this.#state);
    }
  }
}
