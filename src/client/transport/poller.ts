/**
 * Polls the cluster soon after the client connects or its member fails, and at a long interval otherwise. Polls never overlap, and none
 * runs before the client is first used or after it is closed.
 */
import { onAbort } from '../abort.ts';
import type { Clock, Timer } from '../clock.ts';
import type { Balancer } from './balancer.ts';

/** The backoff after an unsuccessful poll. It doubles each time, up to the regular interval. */
const backoffMsMin = 250;
/** The maximum jitter after a change of member, so that its clients do not all poll at once. */
const jitterMsMax = 50;

export class Poller {
  readonly #clock: Clock;
  readonly #balancer: Balancer;
  readonly #intervalMs: number;
  readonly #poll: () => Promise<boolean>;
  #timer: Timer | undefined;
  #polling = false;
  /** The member changed during a poll. */
  #changed = false;
  #failures = 0;

  /** `poll` resolves to whether it succeeded, and never rejects. */
  constructor(clock: Clock, balancer: Balancer, intervalMs: number, poll: () => Promise<boolean>) {
    this.#clock = clock;
    this.#balancer = balancer;
    this.#intervalMs = intervalMs;
    this.#poll = poll;
    balancer.onChange(() => this.#pollSoon());
    onAbort(balancer.closed, () => this.#timer?.cancel());
  }

  #pollSoon(): void {
    if (this.#polling) this.#changed = true;
    else this.#schedule(jitterMsMax * this.#clock.random());
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel();
    if (!this.#balancer.closed.aborted) this.#timer = this.#clock.after(delayMs, () => void this.#run(), 'background');
  }

  async #run(): Promise<void> {
    this.#polling = true;
    this.#changed = false;
    const succeeded = await this.#poll();
    this.#polling = false;
    this.#failures = succeeded ? 0 : this.#failures + 1;
    const backoffMs = backoffMsMin * 2 ** Math.min(Math.max(0, this.#failures - 1), 16);
    const delayMs = succeeded && !this.#changed ? this.#intervalMs : Math.min(backoffMs, this.#intervalMs);
    this.#schedule(delayMs * (0.75 + this.#clock.random() / 2));
  }
}
