/**
 * Compares the members' *digests*, the hashes of their states, on the leader. Every few seconds the leader picks an
 * index, and each member reports its digest at that index. Members that applied the same entries have the same digest,
 * so any difference is a fault. `CorruptionChecker` sends the messages, and acts on the two possible findings:
 *
 * - A *mismatch*: a majority of the voters has one digest, and a member has another. That member is corrupt.
 * - A *dispute*: the digests differ and none has a majority, for example because one of three members is down.
 *
 * The leader itself may be the corrupt member. So the reports also decide if it may send snapshots (`LeaderTrust`).
 * Invariants: D1 (replicas have identical state), D6 (diverged members stop serving).
 */

import { digestCompareEveryMs, digestCompareIdleMs } from '../../../base/limits.ts';
import type { ActiveTime } from '../../lessor/primary/time.ts';
import type { Index, MemberId, Term } from '../../raft/entry.ts';
import { isMember } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import { Comparison, type Dispute, type Mismatch } from './comparison.ts';
import { LeaderTrust } from './leader-trust.ts';

/**
 * A comparison without a majority becomes a dispute after this time. One that found a mismatch is repeated after it, in
 * case the notice to the corrupt member was lost.
 */
export const compareRetryMs = 2_000;

/** A member's reported digest after an entry. */
export interface DigestReport {
  readonly index: Index;
  readonly entryTerm: Term;
  readonly digest: string;
}

/** What a leader knows about digests in one term. */
interface Leadership {
  readonly term: Term;
  readonly trust: LeaderTrust;
  /** The latest comparison, which takes reports until the next one begins. */
  comparison: Comparison | undefined;
}

export class DigestComparison {
  readonly #raft: Raft;
  /** Undefined while this member does not lead. */
  #leadership: Leadership | undefined;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  /** Call once a tick. Follows changes of role and term, and returns the index to compare at if a comparison is due. */
  maybeBegin(nowMs: ActiveTime): Index | undefined {
    const leadership = this.#followRole(nowMs);
    if (leadership === undefined || !this.#isDue(leadership.comparison, nowMs)) return undefined;
    if (leadership.comparison !== undefined) leadership.trust.onComparisonEnded(leadership.comparison);
    const { lastIndex } = this.#raft;
    leadership.comparison = new Comparison(lastIndex, this.#raft.termAt(lastIndex), nowMs);
    return lastIndex;
  }

  /** Records a member's digest, which may be our own. Returns the newly found mismatches. */
  record(member: MemberId, { index, entryTerm, digest }: DigestReport): readonly Mismatch[] {
    if (this.#leadership === undefined) return [];
    const { comparison, trust } = this.#leadership;
    if (comparison === undefined || comparison.index !== index || comparison.entryTerm !== entryTerm) return [];
    const { configuration } = this.#raft;
    if (!isMember(configuration, member)) return [];
    comparison.digests.set(member, digest);
    const majority = comparison.majorityDigest(configuration);
    trust.onReport(comparison, majority);
    return majority === undefined ? [] : comparison.takeMismatches(majority);
  }

  /** Returns, once, a comparison that still has no majority after `compareRetryMs`. Later reports still count. */
  takeDispute(nowMs: ActiveTime): Dispute | undefined {
    const comparison = this.#leadership?.comparison;
    if (comparison === undefined || nowMs - comparison.startMs < compareRetryMs) return undefined;
    return comparison.takeDispute(this.#raft.configuration);
  }

  maySendSnapshot(nowMs: ActiveTime): boolean {
    const leadership = this.#leadership;
    return leadership?.trust.maySendSnapshot(leadership.comparison, nowMs) ?? false;
  }

  #followRole(nowMs: ActiveTime): Leadership | undefined {
    const { role, term } = this.#raft;
    if (role !== 'leader') this.#leadership = undefined;
    else if (this.#leadership?.term !== term) {
      this.#leadership = { term, trust: new LeaderTrust(this.#raft, nowMs), comparison: undefined };
    }
    return this.#leadership;
  }

  #isDue(last: Comparison | undefined, nowMs: ActiveTime): boolean {
    if (!this.#raft.ownTermCommitted || this.#memberCount() === 1) return false;
    return last === undefined || nowMs - last.startMs >= this.#intervalAfterMs(last);
  }

  /** The time between comparisons. It is longest if all members reported the same digest for the last entry. */
  #intervalAfterMs(last: Comparison): number {
    if (last.hasMismatch) return compareRetryMs;
    const isComplete = last.digests.size === this.#memberCount();
    const isSettled = last.index === this.#raft.lastIndex && isComplete && last.isUnanimous;
    return isSettled ? digestCompareIdleMs : digestCompareEveryMs;
  }

  #memberCount(): number {
    const { voters, learners } = this.#raft.configuration;
    return voters.length + learners.length;
  }
}
