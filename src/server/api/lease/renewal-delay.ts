/**
 * Delays periodic renewals briefly, so that those of many clients share one quorum round
 * (docs/internals/lessor.md#periodic-renewals-share-a-round). A renewal is delayed before the node sees it, which is
 * equivalent to network latency.
 */
import type { LeaseId } from '../../../core/store/commands/command.ts';
import type { HostClock } from '../host-clock.ts';

export const renewalDelayMs = 25;
/** Only leases for which the delay is at most 0.5 % of the TTL are affected. */
const ttlMsMin = 200 * renewalDelayMs;

/** The last successful renewal on a stream. */
export interface PreviousRenewal {
  readonly id: LeaseId;
  /** When this member received the renewal. */
  readonly receivedMs: number;
  /** The lease's granted TTL. */
  readonly grantedMs: number;
}

/**
 * Whether a renewal comes from a client's timer and is not urgent. That is assumed if between 10 % and 45 % of the TTL
 * have passed since the previous one. The delayed renewal then still reaches the leader before half the TTL, when the
 * leader would write the remaining TTL to the log as a checkpoint.
 */
export function isPeriodic(previous: PreviousRenewal | undefined, id: LeaseId, nowMs: number): boolean {
  if (previous?.id !== id || previous.grantedMs < ttlMsMin) return false;
  const elapsed = (nowMs - previous.receivedMs) / previous.grantedMs;
  return elapsed >= 0.1 && elapsed <= 0.45;
}

export class RenewalDelay {
  readonly #clock: HostClock;
  /** Undefined while no timer runs. */
  #delayed: (() => void)[] | undefined;

  constructor(clock: HostClock) {
    this.#clock = clock;
  }

  /**
   * Calls `submit` at once if nothing was submitted in the last `renewalDelayMs`, and otherwise when that time has
   * passed.
   */
  add(submit: () => void): void {
    if (this.#delayed !== undefined) this.#delayed.push(submit);
    else this.#release([submit]);
  }

  #release(due: readonly (() => void)[]): void {
    this.#delayed = undefined;
    if (due.length === 0) return;
    const next: (() => void)[] = [];
    this.#delayed = next;
    this.#clock.after(renewalDelayMs, () => this.#release(next));
    for (const submit of due) submit();
  }
}
