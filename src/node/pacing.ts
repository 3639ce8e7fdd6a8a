/**
 * Decides when the leader sends what nobody waits for. A message and its reply cost both members as much as many commands do.
 * - A higher commit index waits up to 1 ms for the next append, which carries it. `raft/feed.ts` tells a follower at once if its clients
 *   wait for the entry, and so does a quorum round.
 * - Under steady load, followers that no quorum needs (`raft/spares.ts`) get entries and rounds at intervals. A short burst goes at once.
 */
import { commitNoticeMsMax } from '../base/limits.ts';
import type { Raft } from '../raft/raft.ts';
import type { Ready } from '../raft/ready.ts';
import type { Ports } from './ports.ts';

/** Spare followers are served once in this time, and after a quiet spell so many times more (decision 0039). */
export const spareWaitMsMax = 10;
export const spareBurstMax = 16;

export class Pacing {
  readonly #raft: Raft;
  readonly #ports: Pick<Ports, 'wakeIn'>;
  readonly #burstMs: number;
  /** Time since which a follower's commit index is outdated; undefined if none is. */
  #owedSinceMs: number | undefined;
  /** Spare followers may be served from this time on. Each serving moves it by one interval. */
  #sparesFromMs = Number.NEGATIVE_INFINITY;

  constructor(raft: Raft, ports: Pick<Ports, 'wakeIn'>, burst = spareBurstMax) {
    this.#raft = raft;
    this.#burstMs = burst * spareWaitMsMax;
    this.#ports = ports;
  }

  /** Calls the turn's `takeReady`. */
  takeReady(nowMs: number, mayApply: boolean): Ready | undefined {
    const commit = this.#owedSinceMs !== undefined && nowMs - this.#owedSinceMs >= commitNoticeMsMax;
    const ready = this.#raft.takeReady({ commit, spares: nowMs >= this.#sparesFromMs }, mayApply);
    const { owesCommit, owesSpares, servedSpares } = this.#raft.fed;
    if (servedSpares) this.#sparesFromMs = Math.max(this.#sparesFromMs, nowMs - this.#burstMs) + spareWaitMsMax;
    this.#owedSinceMs = owesCommit ? (this.#owedSinceMs ?? nowMs) : undefined;
    if (this.#owedSinceMs !== undefined) this.#ports.wakeIn(commitNoticeMsMax - (nowMs - this.#owedSinceMs));
    else if (owesSpares) this.#ports.wakeIn(this.#sparesFromMs - nowMs);
    return ready;
  }
}
