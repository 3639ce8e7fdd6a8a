/**
 * Compares the members' digests on the leader (D6). The leader periodically picks an index, and every member reports
 * its digest there. A member is corrupt if its digest differs from that of a majority of the voters. If no digest has a
 * majority, the dispute is reported and the comparison is repeated. `CorruptionChecker` acts on the results.
 *
 * There are no false positives: all reports of a comparison are for the same index and entry term under one leader, and
 * members that applied the same entries have the same digest (D1).
 * Invariants: D1 (replicas have identical state), D6 (diverged members stop serving).
 */

import { digestCompareEveryMs, digestCompareIdleMs, unverifiedSnapshotDelayMs } from '../../../base/limits.ts';
import type { ActiveTime } from '../../lessor/primary/time.ts';
import type { Index, MemberId, Term } from '../../raft/entry.ts';
import { hasQuorum, isMember } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';

/**
 * The time from the start of a comparison until a dispute is reported, or until one with a mismatch is repeated in case
 * its notification was lost.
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
  /** `agreed` if a majority has our digest, `contradicted` if digests differ and ours has no majority, else `open`. */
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

  /** Call once a tick. Returns the index to compare at, if a comparison is due. */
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
    // The dissenting member no longer reports, so it has discarded its state or is down.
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
   * Whether a snapshot can be sent without risking that a corrupt state spreads to a majority. That requires that a
   * majority has our digest, or that we have led for `unverifiedSnapshotDelayMs`. The timeout is needed because a
   * majority may never report: release 0.1 sends no digests, and neither does a member that waits for a snapshot. While
   * our digest is contradicted, the timeout counts only if no competing state is left.
   */
  maySendSnapshot(nowMs: ActiveTime): boolean {
    const termState = this.#termState;
    if (termState === undefined || (termState.ownStatus === 'contradicted' && !this.#hasNoCompetingState(termState))) {
      return false;
    }
    return termState.ownStatus === 'agreed' || nowMs - termState.sinceMs >= unverifiedSnapshotDelayMs;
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

  /** Whether all dissenters have discarded their state, and the other followers agree, await a snapshot or are down. */
  #hasNoCompetingState({ dissenters }: TermState): boolean {
    const digests = this.#current?.digests;
    const own = digests?.get(this.#raft.id);
    if (own === undefined) return false;
    return this.#raft.status().followers.every(({ member, needsSnapshot, stream, isHealthy, isHealthUnknown }) => {
      if (needsSnapshot || dissenters.has(member)) return needsSnapshot;
      return digests?.get(member) === own || stream !== 'none' || !(isHealthy || isHealthUnknown);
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

function isUnanimous({ digests }: Comparison): boolean {
  return new Set(digests.values()).size < 2;
}
