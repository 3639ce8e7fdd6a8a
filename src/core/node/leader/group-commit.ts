/**
 * Delays proposals briefly so that they share a log entry (docs/internals/node.md#commands-share-an-entry). Clients
 * that get responses in the same turn send their next commands microseconds apart, and each separate entry costs every
 * member an fsync and a wake-up.
 *
 * After responding, the leader therefore waits up to 1 ms for as many commands as it just completed or had queued, up
 * to a limit. It waits only if the expected commands arrived in most of the recent waits. A single client never waits,
 * nor do the leader's own commands.
 */

import { gatherCommandsMax, gatherFreshMsMax, gatherMsMax, gatherTurnsMax } from '../../../base/limits.ts';
import { type ActiveTime, DISTANT_PAST } from '../../lessor/primary/time.ts';
import type { Ports } from '../ports.ts';

/** Weight of the latest wait in `#successRate`, a moving average. */
const smoothingFactor = 0.1;
/** While most waits fail, only one batch of responses in this many starts a wait. */
const retryInterval = 32;

export class GroupCommit {
  readonly #ports: Pick<Ports, 'wakeIn'>;
  #respondedAtMs: ActiveTime = DISTANT_PAST;
  /** The number of commands to wait for. */
  #expected = 0;
  /** Share of recent waits in which the expected commands arrived. */
  #successRate = 1;
  #responseBatches = 0;
  #isEnabled = true;
  /** Start of the current wait; undefined without one. */
  #waitStartMs: ActiveTime | undefined;
  /** Turns in the current wait. */
  #turns = 0;

  constructor(ports: Pick<Ports, 'wakeIn'>) {
    this.#ports = ports;
  }

  /** Records that this turn applied `count` client commands while `waiting` others were queued. */
  onResponded(count: number, waiting: number, nowMs: ActiveTime): void {
    this.#respondedAtMs = nowMs;
    this.#expected = Math.min(count + waiting, gatherCommandsMax);
    this.#isEnabled = this.#successRate >= 0.5 || ++this.#responseBatches % retryInterval === 0;
  }

  /** Whether to propose the waiting commands in this turn. If not, schedules a turn for the end of the wait. */
  shouldPropose(waiting: number, nowMs: ActiveTime): boolean {
    const isComplete = waiting >= this.#expected;
    if (this.#waitStartMs === undefined) {
      if (isComplete || !this.#isEnabled || nowMs - this.#respondedAtMs > gatherFreshMsMax) return true;
      this.#waitStartMs = nowMs;
    }
    const remainingMs = this.#waitStartMs + gatherMsMax - nowMs;
    if (!isComplete && remainingMs > 0 && ++this.#turns < gatherTurnsMax) {
      this.#ports.wakeIn(remainingMs);
      return false;
    }
    this.#waitStartMs = undefined;
    this.#turns = 0;
    this.#successRate += smoothingFactor * ((isComplete ? 1 : 0) - this.#successRate);
    return true;
  }
}
