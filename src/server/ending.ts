/**
 * Limits the time of an orderly stop. If a disk or a peer hangs, the process exits with 1 and names the step it waited for; the log replays
 * at the next start. Owns the deadline; `running-member.ts` has the steps.
 */
import { endAtOnce } from '../ops/end-process.ts';
import type { Log } from '../ops/log.ts';

const stopMsMax = 5_000;

export class Ending {
  #waitsFor = '';
  #isSuspended = false;
  readonly #timer: NodeJS.Timeout;

  /** The deadline runs from construction until the process exits. */
  constructor(log: Log, end: typeof endAtOnce = endAtOnce) {
    const late = (): void => {
      if (this.#isSuspended) return;
      const seconds = stopMsMax / 1_000;
      end(1, log, `leasehold: not stopped in order after ${seconds} s: it still waited for ${this.#waitsFor}`);
    };
    this.#timer = setTimeout(late, stopMsMax).unref();
  }

  /** Waits for a step that must not be cut short. The deadline starts again after it. */
  async withoutDeadline(step: Promise<void>): Promise<void> {
    this.#isSuspended = true;
    await step;
    this.#isSuspended = false;
    this.#timer.refresh();
  }

  /** `what`: the step's name for the operator. It also covers what follows, until the next step. */
  waitFor<T>(what: string, step: Promise<T>): Promise<T> {
    this.#waitsFor = what;
    return step;
  }
}
