/**
 * Measures how long a new entry waits behind the leader's backlog of uncommitted entries, as on a link with little
 * bandwidth. It times one entry at a time.
 */

import { type ActiveTime, TIME_ZERO } from '../../lessor/primary/time.ts';
import type { Index } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';

/** With fewer uncommitted bytes there is no backlog, and a delay is the latency of the disks or the network. */
const backlogBytesMin = 32 * 1024;

export class CommitDelay {
  /** The entry that is being timed, and since when. */
  #index: Index = 0;
  #sinceMs: ActiveTime = TIME_ZERO;
  /** How long the previous one took. */
  #previousMs = 0;

  /** Returns the current delay, or 0 without a backlog. It is as precise as the calls are frequent. */
  measureMs({ commit, lastIndex, uncommittedBytes }: Raft, nowMs: ActiveTime): number {
    const hasBacklog = uncommittedBytes >= backlogBytesMin;
    if (!hasBacklog || commit >= this.#index) {
      this.#previousMs = hasBacklog && this.#index > 0 ? nowMs - this.#sinceMs : 0;
      this.#index = hasBacklog ? lastIndex : 0;
      this.#sinceMs = nowMs;
    }
    return Math.max(this.#previousMs, nowMs - this.#sinceMs);
  }
}
