/**
 * Throttles a member that is catching up, by pausing for as long as its turns (iterations of the Raft loop) took. The other members can
 * serve clients without this one and may share its CPU cores, so catching up at full speed would slow those clients. A leader never pauses,
 * nor does a member that replays its own log after a restart.
 */
import type { Input } from '../node/input.ts';
import type { Node } from '../node/node.ts';
import type { Index } from '../raft/entry.ts';

/** Limits the total pause. Constant load could otherwise keep the member behind forever, and a quorum may need it. */
const pauseMsMax = 5_000;
/** Short turns share one pause, because timers have a resolution of one millisecond. */
const pauseMsMin = 4;

export class CatchUpThrottle {
  /** The highest index that the leader had committed before this member received it. Applying it ends the catch-up. */
  #targetIndex: Index = 0;
  #pausedMs = 0;
  /** Time spent in turns since the last pause. */
  #workedMs = 0;

  /** Call with every input from a peer. */
  observe(input: Input): void {
    if (input.type === 'snapshotStaged') this.#targetIndex = Math.max(this.#targetIndex, input.header.meta.index);
    if (input.type !== 'message' || input.message.type !== 'append') return;
    const { commit, prevIndex, entries } = input.message;
    if (commit > prevIndex + entries.length) this.#targetIndex = Math.max(this.#targetIndex, commit);
  }

  /** Records a turn that began at `startMs` (`performance.now()`). Returns the milliseconds to pause before the next. */
  recordTurn({ machine, raft }: Pick<Node, 'machine' | 'raft'>, startMs: number): number {
    if (machine.appliedIndex >= this.#targetIndex) {
      this.#pausedMs = 0;
      return 0;
    }
    if (raft.role === 'leader' || this.#pausedMs >= pauseMsMax) return 0;
    this.#workedMs += performance.now() - startMs;
    if (this.#workedMs < pauseMsMin) return 0;
    const pauseMs = Math.floor(this.#workedMs);
    this.#workedMs -= pauseMs;
    this.#pausedMs += pauseMs;
    return pauseMs;
  }
}
