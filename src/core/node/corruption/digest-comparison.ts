/**
 * Compares the members' *digests*, the hashes of their states, on the leader. Every few seconds the leader picks an
 * index, and each member reports its digest at that index. Members that applied the same entries have the same digest,
 * so any difference is a fault. `CorruptionChecker` sends the messages, and acts on the two possible findings:
 *
 * - A *mismatch*: a majority of the voters has one digest, and a member has another. That member is corrupt.
 * - A *dispute*: the digests differ and none has a majority, for example because one of three members is down.
 *
 * The leader itself may be the corrupt member, and its snapshots would then spread its state to a majority. So this
 * class also tracks the status of the leader's own digest, which decides `maySendSnapshot`:
 *
 *     status         begins when                              a snapshot may be sent
 *     open           the term begins                          once the leader has led for 2 s
 *     agreed         a majority reports the leader's digest   at once
 *     contradicted   two digests differ, and no majority      once it has led for 2 s, and no follower may have
 *                    has the leader's                         another state (`#mayFollowerHaveOtherState`)
 *
 * If two followers differ, one of them differs from the leader, so that counts even before the leader's digest is in.
 * A whole comparison without a difference leads from `contradicted` back to `open`.
 * Invariants: D1 (replicas have identical state), D6 (diverged members stop serving).
 */

import { digestCompareEveryMs, digestCompareIdleMs, unverifiedSnapshotDelayMs } from '../../../base/limits.ts';
import type { ActiveTime } from '../../lessor/primary/time.ts';
import type { Index, MemberId, Term } from '../../raft/entry.ts';
import { hasQuorum, isMember } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';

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

/** A member whose digest differs from the majority's. */
export interface Mismatch {
  readonly member: MemberId;
  readonly index: Index;
  readonly digest: string;
  readonly majority: string;
}

/** Digests differ, and none has a majority. */
export interface Dispute {
  readonly index: Index;
  readonly digests: ReadonlyMap<MemberId, string>;
}

interface Comparison {
  readonly index: Index;
  readonly entryTerm: Term | undefined;
  readonly digests: Map<MemberId, string>;
  /** The members whose mismatch has already been returned. */
  readonly mismatched: Set<MemberId>;
  /** Whether its dispute has been reported. */
  disputed: boolean;
}

interface TermState {
  readonly term: Term;
  /** The time of the first tick as leader of `term`. */
  readonly sinceMs: ActiveTime;
  /** Start of the last comparison; undefined before the first. */
  lastStartMs: ActiveTime | undefined;
  /** See the table in the header. */
  ownStatus: 'open' | 'agreed' | 'contradicted';
  /** The members that have reported a different digest since ours became `contradicted`. */
  readonly dissenters: Set<MemberId>;
}

export class DigestComparison {
  readonly #raft: Raft;
  #termState: TermState | undefined;
  /** The last comparison of this term. */
  #current: Comparison | undefined;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  /** Call once a tick. Follows changes of role and term, and returns the index to compare at if a comparison is due. */
  maybeBegin(nowMs: ActiveTime): Index | undefined {
    const { role, term, lastIndex, configuration, ownTermCommitted } = this.#raft;
    if (role !== 'leader') {
      this.#termState = undefined;
      this.#current = undefined;
      return undefined;
    }
    if (this.#termState?.term !== term) {
      this.#termState = { term, sinceMs: nowMs, lastStartMs: undefined, ownStatus: 'open', dissenters: new Set() };
      this.#current = undefined;
    }
    const termState = this.#termState;
    if (!ownTermCommitted || configuration.voters.length + configuration.learners.length === 1) return undefined;
    if (termState.lastStartMs !== undefined && nowMs - termState.lastStartMs < this.#intervalMs(lastIndex)) {
      return undefined;
    }
    termState.lastStartMs = nowMs;
    // If no digest differed, the dissenters have discarded their states or have missed the whole comparison. One that
    // is down may still have the right state. That risk is accepted (docs/decisions/0029-corruption-detection.md).
    if (this.#current !== undefined && isUnanimous(this.#current) && termState.ownStatus === 'contradicted') {
      termState.ownStatus = 'open';
    }
    this.#current = {
      index: lastIndex,
      entryTerm: this.#raft.termAt(lastIndex),
      digests: new Map(),
      mismatched: new Set(),
      disputed: false,
    };
    return lastIndex;
  }

  /** Records a member's digest, which may be our own. Returns the newly found mismatches. */
  record(member: MemberId, { index, entryTerm, digest }: DigestReport): readonly Mismatch[] {
    const comparison = this.#current;
    if (comparison === undefined || comparison.index !== index || comparison.entryTerm !== entryTerm) return [];
    if (!isMember(this.#raft.configuration, member)) return [];
    comparison.digests.set(member, digest);
    const majority = this.#majorityDigest(comparison);
    if (this.#termState !== undefined) this.#updateOwnStatus(this.#termState, comparison, majority);
    if (majority === undefined) return [];
    const mismatches: Mismatch[] = [];
    for (const [each, theirs] of comparison.digests) {
      if (theirs === majority || comparison.mismatched.has(each)) continue;
      comparison.mismatched.add(each);
      mismatches.push({ member: each, index, digest: theirs, majority });
    }
    return mismatches;
  }

  /** Returns, once, a comparison that still has no majority after `compareRetryMs`. Later reports still count. */
  takeDispute(nowMs: ActiveTime): Dispute | undefined {
    const comparison = this.#current;
    if (comparison === undefined || nowMs - (this.#termState?.lastStartMs ?? nowMs) < compareRetryMs) return undefined;
    if (comparison.disputed || isUnanimous(comparison) || this.#majorityDigest(comparison) !== undefined) {
      return undefined;
    }
    comparison.disputed = true;
    return comparison;
  }

  /**
   * Whether the leader's state is trusted enough to be sent as a snapshot. Normally a majority must have its digest.
   *
   * But a member that waits for a snapshot reports no digest, so a majority may never report. A term begins with a
   * comparison, and the leader therefore only gives the others `unverifiedSnapshotDelayMs` to contradict it. If one
   * does, that member's state could be the right one, so the leader keeps waiting for as long as it may exist.
   */
  maySendSnapshot(nowMs: ActiveTime): boolean {
    const termState = this.#termState;
    if (termState === undefined) return false;
    if (termState.ownStatus === 'agreed') return true;
    if (termState.ownStatus === 'contradicted' && this.#mayFollowerHaveOtherState(termState)) return false;
    return nowMs - termState.sinceMs >= unverifiedSnapshotDelayMs;
  }

  #updateOwnStatus(termState: TermState, comparison: Comparison, majority: string | undefined): void {
    const own = comparison.digests.get(this.#raft.id);
    if (majority !== undefined && majority === own) termState.ownStatus = 'agreed';
    else if (!isUnanimous(comparison)) {
      if (termState.ownStatus !== 'contradicted') termState.dissenters.clear();
      termState.ownStatus = 'contradicted';
      if (own !== undefined) {
        for (const [member, digest] of comparison.digests) if (digest !== own) termState.dissenters.add(member);
      }
    }
  }

  #mayFollowerHaveOtherState({ dissenters }: TermState): boolean {
    const digests = this.#current?.digests;
    const own = digests?.get(this.#raft.id);
    if (own === undefined) return true;
    return this.#raft.status().followers.some(({ member, needsSnapshot, stream, isHealthy, isHealthUnknown }) => {
      // This follower has lost or discarded its state, so whatever it reported before no longer exists.
      if (needsSnapshot) return false;
      // This one has reported another state, and still has it even if it is down or lags.
      if (dissenters.has(member)) return true;
      if (digests?.get(member) === own) return false;
      // The others have not reported yet. They are waited for only if they can: if they are up, or are not yet known
      // to be down, and can reach the index without a snapshot.
      const mayBeUp = isHealthy || isHealthUnknown;
      return mayBeUp && stream === 'none';
    });
  }

  /** The digest reported by a majority of the voters, if any. */
  #majorityDigest({ digests }: Comparison): string | undefined {
    for (const digest of new Set(digests.values())) {
      if (hasQuorum(this.#raft.configuration, (voter) => digests.get(voter) === digest)) return digest;
    }
    return undefined;
  }

  /** The time between comparisons. It is longest if all members reported the same digest for `lastIndex`. */
  #intervalMs(lastIndex: Index): number {
    const comparison = this.#current;
    if (comparison === undefined) return 0;
    if (comparison.mismatched.size > 0) return compareRetryMs;
    const { voters, learners } = this.#raft.configuration;
    const isSettled =
      comparison.index === lastIndex &&
      comparison.digests.size === voters.length + learners.length &&
      isUnanimous(comparison);
    return isSettled ? digestCompareIdleMs : digestCompareEveryMs;
  }
}

/** Whether no two reported digests differ, which is also true of one report or none. */
function isUnanimous({ digests }: Comparison): boolean {
  return new Set(digests.values()).size < 2;
}
