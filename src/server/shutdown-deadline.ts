/**
 * Limits the duration of a graceful shutdown. If a disk or peer hangs, the process exits with code 1 and names the step
 * that it was waiting for. The next start replays the WAL.
 */

import type { Logger } from './log/logger.ts';
import { exitImmediately } from './process/exit.ts';

const stopMsMax = 5_000;

export class ShutdownDeadline {
  #stepName = '';
  #isSuspended = false;
  readonly #timer: NodeJS.Timeout;

  /** The deadline runs from construction until the process exits. */
  constructor(log: Logger, exit: typeof exitImmediately = exitImmediately) {
    const onTimeout = (): void => {
      if (this.#isSuspended) return;
      const seconds = stopMsMax / 1_000;
      exit(1, log, `leasehold: graceful shutdown timed out after ${seconds} s while waiting for ${this.#stepName}`);
    };
    this.#timer = setTimeout(onTimeout, stopMsMax).unref();
  }

  /** For a process that continues after the shutdown of its member. */
  cancel(): void {
    clearTimeout(this.#timer);
  }

  /** Waits for a step that must not be cut short. The deadline starts again after it. */
  async withoutDeadline(step: Promise<void>): Promise<void> {
    this.#isSuspended = true;
    await step;
    this.#isSuspended = false;
    this.#timer.refresh();
  }

  /** `stepName` is reported if the deadline passes before the next step begins. */
  waitFor<T>(stepName: string, step: Promise<T>): Promise<T> {
    this.#stepName = stepName;
    return step;
  }
}
