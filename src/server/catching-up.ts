/**
 * Throttles this member while it catches up. The others have committed what it lacks and serve without it, maybe on the same cores; so
 * it rests as long as its turns have taken. Leaders never rest, nor does a member that replays its own log after a restart. Owns
 * the end of that state.
 */
import type { Input } from '../node/input.ts';
import type { Node } from '../node/node.ts';
import type { Index } from '../store/entry.ts';

/** Limit on the total rest, as endless load could keep a member behind for ever, and a quorum may need it. */
const restMsMax = 5_000;
/** Short turns share one rest: a timer waits for whole milliseconds, which is many times such a turn. */
const restMsMin = 4;

export class CatchingUp {
  /** Highest index known as committed by others. Applying it ends the catch-up. */
  #goal: Index = 0;
  #restedMs = 0;
  /** Time of the turns since the last rest. */
  #workedMs = 0;

  /** Takes all input from other members. */
  heard(input: Input): void {
    if (input.type === 'snapshotStaged') this.#goal = Math.max(this.#goal, input.head.meta.index);
    if (input.type !== 'message' || input.message.type !== 'append') return;
    const { commit, prevIndex, entries } = input.message;
    if (commit > prevIndex + entries.length) this.#goal = Math.max(this.#goal, commit);
  }

  /** Rest after a turn that began at `beganMs` of `performance.now()`. */
  restMs({ machine, raft }: Pick<Node, 'machine' | 'raft'>, beganMs: number): number {
    if (machine.appliedIndex >= this.#goal) {
      this.#restedMs = 0;
      return 0;
    }
    if (raft.role === 'leader' || this.#restedMs >= restMsMax) return 0;
    this.#workedMs += performance.now() - beganMs;
    if (this.#workedMs < restMsMin) return 0;
    const restMs = Math.floor(this.#workedMs);
    this.#workedMs -= restMs;
    this.#restedMs += restMs;
    return restMs;
  }
}
