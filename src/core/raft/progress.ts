/**
 * A follower's replication progress as the leader sees it (after etcd's raft/tracker/progress.go). It is in one of
 * three states:
 *
 * - `probe`: one append at a time is sent until the logs match.
 * - `replicate`: appends are pipelined, up to a window.
 * - `snapshot`: the follower needs entries that have been compacted.
 *
 * Sending a snapshot has its own stages, in `stream`, because a follower whose log matches can need one too: it may
 * have lost its applied state (`needsSnapshot`).
 *
 * Invariants: R9 (replication never regresses).
 */
import { assert } from '../../base/assert.ts';
import { appendBytesInFlightMax, appendsInFlightMax } from '../../base/limits.ts';
import type { Index } from './entry.ts';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/**
 * The stages of sending a snapshot: `wanted` (to be requested from the node), `inFlight`, and `settling` (a pause in
 * which the follower installs it, or before a retry).
 */
export type SnapshotStreamState = 'none' | 'wanted' | 'inFlight' | 'settling';

export class Progress {
  /** How far the follower's durable log matches the leader's. Invariant: never decreases within a term (R9). */
  #match: Index = 0;
  /** The index of the next entry to send. Invariant: match < next <= the leader's lastIndex + 1 (R9). */
  #next: Index;
  #state: ProgressState = 'probe';
  /** The unacknowledged appends, oldest first. Invariant: empty unless the state is `replicate`. */
  #inFlight: { readonly index: Index; readonly bytes: number }[] = [];
  #inFlightBytes = 0;

  /**
   * Set while a probe is unacknowledged. No append is sent until its response arrives or a heartbeat response shows
   * that it was lost.
   */
  paused = false;
  /** Whether the follower has responded in this term. */
  hasResponded = false;
  /** Ticks since the follower's last message in this term, or since the election. */
  silentTicks = 0;
  /** Whether the follower was silent for more than `absentTicks` (`leader.ts`), and so may have restarted. */
  wasAbsent = false;
  /** Heartbeat intervals that have passed with an append unacknowledged. */
  stalledIntervals = 0;
  /** The follower's commit index once all sent messages arrive. */
  sentCommit: Index = 0;
  /** The newest ReadIndex round number sent to the follower in a heartbeat. */
  sentRound = 0;
  stream: SnapshotStreamState = 'none';
  /** Remaining ticks in `settling`. */
  settleTicks = 0;
  /** The index of the last snapshot sent, or 0 if sending failed. */
  snapshotIndex: Index = 0;
  /** Whether the follower reported that it lost its state. It accepts entries but applies none before a snapshot. */
  needsSnapshot = false;
  /** Whether the follower is slow, and would not lead much faster than this member. `transfer.ts` prefers others. */
  isSlow = false;

  constructor(next: Index) {
    this.#next = next;
  }

  get match(): Index {
    return this.#match;
  }
  get next(): Index {
    return this.#next;
  }
  get state(): ProgressState {
    return this.#state;
  }
  get inFlight(): number {
    return this.#inFlight.length;
  }
  get isFull(): boolean {
    return this.#inFlight.length >= appendsInFlightMax || this.#inFlightBytes >= appendBytesInFlightMax;
  }
  get hasUnacknowledged(): boolean {
    return this.#state === 'probe' ? this.paused : this.#state === 'replicate' && this.#match < this.#next - 1;
  }

  /** Records an append with entries up to `lastIndex`. */
  sentEntries(lastIndex: Index, bytes: number): void {
    if (this.#state === 'probe') {
      this.paused = true;
      return;
    }
    assert(this.#state === 'replicate', 'an append must not be sent in the snapshot state');
    assert(lastIndex >= this.#next, 'R9: an append must advance next');
    this.#next = lastIndex + 1;
    this.#inFlight.push({ index: lastIndex, bytes });
    this.#inFlightBytes += bytes;
  }

  /** Raises `match` to `index`. Returns false for a late or repeated reply, which never lowers it. */
  maybeUpdate(index: Index): boolean {
    let ackedCount = 0;
    for (const append of this.#inFlight) {
      if (append.index > index) break;
      this.#inFlightBytes -= append.bytes;
      ackedCount++;
    }
    if (ackedCount > 0) this.#inFlight.splice(0, ackedCount);
    if (index <= this.#match) return false;
    this.#match = index;
    this.#next = Math.max(this.#next, index + 1);
    this.stalledIntervals = 0;
    return true;
  }

  /**
   * Handles the rejection of the append whose `prevIndex` was `rejected`, by probing at `retryAt`. Returns false if the
   * rejection is stale: it concerns an acknowledged entry or an earlier probe.
   */
  maybeDecrTo(rejected: Index, retryAt: Index): boolean {
    if (this.#state === 'snapshot' || rejected <= this.#match || rejected >= this.#next) return false;
    if (this.#state === 'probe' && rejected !== this.#next - 1) return false;
    this.becomeProbe(Math.min(rejected, retryAt));
    return true;
  }

  /** Returns to one append at a time, from `next` or just above `match`. */
  becomeProbe(next: Index): void {
    this.#resetState('probe', Math.max(next, this.#match + 1));
  }

  /** Starts pipelining appends, now that the logs match up to `match`. */
  becomeReplicate(): void {
    this.#resetState('replicate', this.#match + 1);
  }

  /** Stops appends and requests a snapshot, because the follower needs compacted entries. */
  becomeSnapshot(): void {
    this.#resetState('snapshot', this.#match + 1);
    this.requestSnapshot();
  }

  /** Requests a snapshot unless one is already requested, in flight or settling. */
  requestSnapshot(): void {
    if (this.stream === 'none') this.stream = 'wanted';
  }

  /** Records that the follower no longer needs a snapshot. */
  clearSnapshotRequest(): void {
    if (this.stream === 'wanted' || this.stream === 'settling') this.stream = 'none';
  }

  /** Records that sending a snapshot has ended, and waits `ticks` for a response before probing or retrying. */
  finishStream(snapshotIndex: Index, ticks: number): void {
    this.stream = 'settling';
    this.snapshotIndex = snapshotIndex;
    this.settleTicks = ticks;
  }

  /** Counts down the `settling` pause. Then probes for the follower's position or requests another snapshot. */
  tickStream(): void {
    if (this.stream !== 'settling' || --this.settleTicks > 0) return;
    this.stream = 'none';
    if (this.#state === 'snapshot') this.becomeProbe(this.snapshotIndex + 1);
    else if (this.needsSnapshot) this.requestSnapshot();
  }

  #resetState(state: ProgressState, next: Index): void {
    this.#state = state;
    this.#next = next;
    this.paused = false;
    this.stalledIntervals = 0;
    this.#inFlight = [];
    this.#inFlightBytes = 0;
  }
}
