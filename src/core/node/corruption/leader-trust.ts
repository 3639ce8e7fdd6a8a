/**
 * Decides whether a leader may send its state as a snapshot, in one term. If the leader is corrupt, its snapshots would
 * spread that state to a majority. So normally a majority must first report the leader's digest.
 *
 * But a member that waits for a snapshot reports no digest, so a majority may never report. A term begins with a
 * comparison, and the leader therefore only gives the others `unverifiedSnapshotDelayMs` to contradict it. If one does,
 * that member's state could be the right one, so the leader keeps waiting for as long as that state may exist.
 * Invariants: D1 (replicas have identical state).
 */
import { unverifiedSnapshotDelayMs } from '../../../base/limits.ts';
import type { ActiveTime } from '../../lessor/primary/time.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Comparison } from './comparison.ts';

/** What the reports say about the leader's digest. */
type Verdict =
  | { readonly type: 'open' }
  /** A majority has reported the same. */
  | { readonly type: 'agreed' }
  /** Digests differ, and no majority has the leader's. `dissenters` have reported another one since that began. */
  | { readonly type: 'contradicted'; readonly dissenters: Set<MemberId> };

export class LeaderTrust {
  readonly #raft: Raft;
  readonly #leadsSinceMs: ActiveTime;
  #verdict: Verdict = { type: 'open' };

  constructor(raft: Raft, nowMs: ActiveTime) {
    this.#raft = raft;
    this.#leadsSinceMs = nowMs;
  }

  maySendSnapshot(latest: Comparison | undefined, nowMs: ActiveTime): boolean {
    const verdict = this.#verdict;
    if (verdict.type === 'agreed') return true;
    if (verdict.type === 'contradicted' && this.#mayFollowerHaveOtherState(verdict.dissenters, latest)) return false;
    return nowMs - this.#leadsSinceMs >= unverifiedSnapshotDelayMs;
  }

  /** Call after each report, with the majority's digest if there is one. */
  onReport(comparison: Comparison, majority: string | undefined): void {
    const own = comparison.digests.get(this.#raft.id);
    if (majority !== undefined && majority === own) {
      this.#verdict = { type: 'agreed' };
      return;
    }
    if (comparison.isUnanimous) return;
    // If two followers differ, one of them differs from the leader, so that counts even before `own` is known.
    if (this.#verdict.type !== 'contradicted') this.#verdict = { type: 'contradicted', dissenters: new Set() };
    if (own === undefined) return;
    for (const [member, digest] of comparison.digests) if (digest !== own) this.#verdict.dissenters.add(member);
  }

  /**
   * If no digest differed, the dissenters have discarded their states or have missed the whole comparison. One that is
   * down may still have the right state. That risk is accepted (docs/decisions/0029-corruption-detection.md).
   */
  onComparisonEnded({ isUnanimous }: Comparison): void {
    if (isUnanimous && this.#verdict.type === 'contradicted') this.#verdict = { type: 'open' };
  }

  #mayFollowerHaveOtherState(dissenters: ReadonlySet<MemberId>, latest: Comparison | undefined): boolean {
    const own = latest?.digests.get(this.#raft.id);
    if (own === undefined) return true;
    return this.#raft.status().followers.some(({ member, needsSnapshot, stream, isHealthy, isHealthUnknown }) => {
      // This follower has lost or discarded its state, so whatever it reported before no longer exists.
      if (needsSnapshot) return false;
      // This one has reported another state, and still has it even if it is down or lags.
      if (dissenters.has(member)) return true;
      if (latest?.digests.get(member) === own) return false;
      // The others have not reported yet. They are waited for only if they can: if they are up, or are not yet known
      // to be down, and can reach the index without a snapshot.
      const mayBeUp = isHealthy || isHealthUnknown;
      return mayBeUp && stream === 'none';
    });
  }
}
