/** Tracks an upper bound on the TTLs of the locks that are held, as far as this member has applied the log. */
import type { Lessor } from '../../core/lessor/lessor.ts';
import { recoveryWaitMsMin } from '../../core/node/recovery.ts';
import { isLockKey, longestLockTtlMs } from '../../core/state/lock/lock-leases.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { AppliedCommand } from '../../core/store/commands/outcome.ts';

/** With more leases and leased keys, searching them for locks takes too long. */
const searchedMax = 2_000;

export class HeldLockTtl {
  #ms = 0;
  /** The lessor of the last search, which a snapshot replaces, and its `changeCount` at that time. */
  #searched: Lessor | undefined;
  #searchedCount = 0;

  /** 0 if no lock is held. */
  get ms(): number {
    return this.#ms;
  }

  /** Raises the bound for new locks. */
  onApplied(commands: readonly AppliedCommand[], lessor: Lessor): void {
    for (const { command, outcome } of commands) {
      if (outcome.ok) this.#ms = longestLockTtlMs(command, lessor, this.#ms);
    }
  }

  /** Finds what `onApplied` cannot: the locks that were loaded from disk or a snapshot, and that locks have ended. */
  refresh({ lessor, scalars }: StateMachine): void {
    const isFirstSearch = this.#searched !== lessor;
    const mayHaveEnded = this.#ms > 0 && this.#searchedCount !== lessor.changeCount;
    if (!isFirstSearch && !mayHaveEnded) return;
    this.#searched = lessor;
    this.#searchedCount = lessor.changeCount;
    if (lessor.attachedKeyCount === 0) {
      this.#ms = 0;
    } else if (lessor.slotCount + lessor.attachedKeyCount <= searchedMax) {
      this.#ms = findLongestTtlMs(lessor);
    } else {
      // Assume that the longest lock ever is still held. The state records its TTL only above `recoveryWaitMsMin`, and
      // with a delay, so the bound is not lowered either.
      this.#ms = Math.max(this.#ms, recoveryWaitMsMin, scalars.get('lockTtlMs'));
    }
  }
}

function findLongestTtlMs(lessor: Lessor): number {
  let longestMs = 0;
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (!lessor.isLive(slot) || lessor.grantedMsAt(slot) <= longestMs) continue;
    if (lessor.newestKeysOf(lessor.idAt(slot), searchedMax).some(isLockKey)) longestMs = lessor.grantedMsAt(slot);
  }
  return longestMs;
}
