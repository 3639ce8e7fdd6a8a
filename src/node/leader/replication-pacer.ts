/**
 * Delays the leader's messages that no client waits for, because a message and its response take as much CPU time as applying many
 * commands.
 *
 * A new commit index waits up to 1 ms for an append to carry it, unless the follower's clients wait for it or a quorum round (ReadIndex)
 * begins. Under steady load, spare followers, which the quorum does not need, receive entries and rounds at intervals. A short burst is
 * sent immediately.
 */
import { commitNoticeMsMax } from '../../base/limits.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Ready } from '../../raft/types.ts';
import type { Ports } from '../ports.ts';

/** The interval between sends to spare followers. After an idle period, `spareBurstMax` extra sends are allowed (docs/decisions/0039). */
export const spareWaitMsMax = 10;
export const spareBurstMax = 16;

export class ReplicationPacer {
  readonly #raft: Raft;
  readonly #ports: Pick<Ports, 'wakeIn'>;
  readonly #burstMs: number;
  /** Time since which a follower's commit index is outdated; undefined if none is. */
  #deferredSinceMs: number | undefined;
  /** The earliest time of the next send to spare followers. Each send advances it by one interval. */
  #nextSpareSendMs = Number.NEGATIVE_INFINITY;

  constructor(raft: Raft, ports: Pick<Ports, 'wakeIn'>, burst = spareBurstMax) {
    this.#raft = raft;
    this.#burstMs = burst * spareWaitMsMax;
    this.#ports = ports;
  }

  /** Calls `Raft.takeReady`, flushing the messages that are due, and schedules a turn for the rest. */
  takeReady(nowMs: number, mayApply: boolean): Ready | undefined {
    const commit = this.#deferredSinceMs !== undefined && nowMs - this.#deferredSinceMs >= commitNoticeMsMax;
    const ready = this.#raft.takeReady({ commit, spares: nowMs >= this.#nextSpareSendMs }, mayApply);
    const { commitDeferred, sparesDeferred, sparesFlushed } = this.#raft.lastBroadcast;
    if (sparesFlushed) this.#nextSpareSendMs = Math.max(this.#nextSpareSendMs, nowMs - this.#burstMs) + spareWaitMsMax;
    this.#deferredSinceMs = commitDeferred ? (this.#deferredSinceMs ?? nowMs) : undefined;
    if (this.#deferredSinceMs !== undefined) this.#ports.wakeIn(commitNoticeMsMax - (nowMs - this.#deferredSinceMs));
    else if (sparesDeferred) this.#ports.wakeIn(this.#nextSpareSendMs - nowMs);
    return ready;
  }
}
