/**
 * Chooses the leader's own commands, other than those of the primary lessor. The replicated state has no clock, and
 * changes only through the log. So whatever must happen to it without a client's request, the leader has to propose.
 * Invariants: L17 (a freeze ends on time).
 */

import { extrasDataFormat } from '../../../base/data-format.ts';
import type { LessorClock } from '../../lessor/primary/clock.ts';
import { type ActiveTime, addMs, DISTANT_PAST } from '../../lessor/primary/time.ts';
import type { Term } from '../../raft/entry.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Command } from '../../store/commands/command.ts';
import type { Recovery } from '../recovery.ts';
import type { HistoryLimit } from '../space/history-limit.ts';
import { SweepScheduler } from './sweep-scheduler.ts';

type Clock = Pick<LessorClock, 'nowMs' | 'hostMs' | 'frozenLeftMs'>;

/** How often the remaining duration of a freeze is logged. A restarted member may end it late by up to this much. */
const freezeCheckpointIntervalMs = 10_000;
/** The delay before a `frozen` or `raise` command is considered again, in case it was lost or not yet possible. */
const retryMs = 100;

/**
 * Whether applying this command may make a maintenance command due. Compactions and sweeps follow each other one at a
 * time, and a `skip` raises the revision up to which history may be compacted.
 */
export function mayAllowMaintenance({ type }: Command): boolean {
  return type === 'compact' || type === 'sweep' || type === 'skip';
}

export class MaintenanceCommands {
  readonly #machine: StateMachine;
  readonly #clock: Clock;
  readonly #historyLimit: HistoryLimit;
  readonly #recovery: Recovery;
  readonly #sweepScheduler: SweepScheduler;
  #nextFormatCheckMs: ActiveTime = DISTANT_PAST;
  #nextFreezeCheckMs = Number.NEGATIVE_INFINITY;

  constructor(machine: StateMachine, clock: Clock, historyLimit: HistoryLimit, recovery: Recovery) {
    this.#machine = machine;
    this.#clock = clock;
    this.#historyLimit = historyLimit;
    this.#recovery = recovery;
    this.#sweepScheduler = new SweepScheduler(machine);
  }

  /** Returns the most urgent command that is due. It must be either proposed or passed to `onProposalDropped`. */
  decide(term: Term): Command | undefined {
    return (
      this.#checkpointFreeze() ??
      this.#recovery.decide(this.#machine) ??
      this.#upgradeFormat() ??
      this.#historyLimit.decide(this.#machine) ??
      this.#sweepScheduler.decide(term, this.#clock.nowMs)
    );
  }

  /** The time until the next sweep of compacted versions. The other commands can wait for a tick. */
  dueInMs(): number | undefined {
    return this.#sweepScheduler.dueInMs(this.#clock.nowMs);
  }

  /** Whether clients write faster than history is removed, so that their commands must wait. */
  get awaitsCompaction(): boolean {
    return this.#historyLimit.isBehind(this.#machine);
  }

  onProposalDropped(command: Command): void {
    if (command.type === 'sweep') this.#sweepScheduler.reset();
    else if (command.type === 'compact') this.#historyLimit.onCommandEnded();
  }

  onCommandApplied(command: Command): void {
    if (command.type === 'sweep') this.#sweepScheduler.onApplied(command);
    else if (command.type === 'compact') this.#historyLimit.onCommandEnded();
  }

  onDemoted(): void {
    this.#historyLimit.reset();
  }

  /** Returns the command, if due, that lowers the stored duration of a freeze to `leftMs`. At 0, the freeze ends. */
  #checkpointFreeze(): Command | undefined {
    const beforeMs = this.#machine.scalars.get('frozenMs');
    if (beforeMs === 0 || this.#clock.hostMs < this.#nextFreezeCheckMs) return undefined;
    const leftMs = Math.ceil(this.#clock.frozenLeftMs);
    if (leftMs > 0 && beforeMs - leftMs < freezeCheckpointIntervalMs) return undefined;
    this.#nextFreezeCheckMs = this.#clock.hostMs + retryMs;
    return { type: 'frozen', beforeMs, leftMs };
  }

  /** Returns the command, if due, that enables the features of `extrasDataFormat` (docs/decisions/0037). */
  #upgradeFormat(): Command | undefined {
    const { nowMs } = this.#clock;
    if (this.#machine.scalars.get('format') >= extrasDataFormat || nowMs < this.#nextFormatCheckMs) return undefined;
    this.#nextFormatCheckMs = addMs(nowMs, retryMs);
    return { type: 'raise', format: extrasDataFormat };
  }
}
