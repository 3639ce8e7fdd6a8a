/**
 * Writes the remaining duration of a freeze to the log, so that restarted members can continue the countdown, and ends the freeze on time.
 * `LessorClock` stops lease time meanwhile. Invariants (docs/internals/invariants.md): L17 (no expiry during a freeze).
 *
 * A freeze is a period, requested by an operator, during which no lease expires. Its checkpoints are `frozen` commands, and are unrelated
 * to lease checkpoints.
 */
import type { LessorClock } from '../../lessor/primary/clock.ts';
import type { FreezeCheckpoint } from '../../state/commands/command.ts';
import type { StateMachine } from '../../state/state-machine.ts';

/** A restarted member continues from the last checkpoint, so it may end a freeze late by up to this interval. */
const checkpointIntervalMs = 10_000;
/** The delay before a lost command is proposed again. */
const retryMs = 100;

export class FreezeCheckpointer {
  readonly #machine: StateMachine;
  readonly #clock: Pick<LessorClock, 'hostMs' | 'frozenLeftMs'>;
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(machine: StateMachine, clock: Pick<LessorClock, 'hostMs' | 'frozenLeftMs'>) {
    this.#machine = machine;
    this.#clock = clock;
  }

  /** Returns the command to propose, if one is due. It replaces the stored remaining duration, `beforeMs`, with `leftMs`. */
  decide(): FreezeCheckpoint | undefined {
    const beforeMs = this.#machine.scalars.get('frozenMs');
    if (beforeMs === 0) return undefined;
    const { hostMs, frozenLeftMs } = this.#clock;
    if (hostMs < this.#nextMs) return undefined;
    const leftMs = Math.ceil(frozenLeftMs);
    if (leftMs > 0 && beforeMs - leftMs < checkpointIntervalMs) return undefined;
    this.#nextMs = hostMs + retryMs;
    return { type: 'frozen', beforeMs, leftMs };
  }
}
