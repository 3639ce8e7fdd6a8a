/**
 * The digests that the members have reported for one index, and what follows from them (see `DigestComparison`).
 * Invariants: D6 (diverged members stop serving).
 */
import type { ActiveTime } from '../../lessor/primary/time.ts';
import type { Index, MemberId, Term } from '../../raft/entry.ts';
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';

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

export class Comparison {
  readonly index: Index;
  readonly entryTerm: Term | undefined;
  readonly startMs: ActiveTime;
  readonly digests = new Map<MemberId, string>();
  /** The members whose mismatch has been taken. */
  readonly #mismatched = new Set<MemberId>();
  #isDisputeTaken = false;

  constructor(index: Index, entryTerm: Term | undefined, startMs: ActiveTime) {
    this.index = index;
    this.entryTerm = entryTerm;
    this.startMs = startMs;
  }

  /** Whether no two reported digests differ, which is also true of one report or none. */
  get isUnanimous(): boolean {
    return new Set(this.digests.values()).size < 2;
  }

  get hasMismatch(): boolean {
    return this.#mismatched.size > 0;
  }

  /** The digest reported by a majority of the voters, if any. */
  majorityDigest(configuration: Raft['configuration']): string | undefined {
    for (const digest of new Set(this.digests.values())) {
      if (hasQuorum(configuration, (voter) => this.digests.get(voter) === digest)) return digest;
    }
    return undefined;
  }

  /** Returns the members that differ from the majority, each only once. */
  takeMismatches(majority: string): Mismatch[] {
    const mismatches: Mismatch[] = [];
    for (const [member, digest] of this.digests) {
      if (digest === majority || this.#mismatched.has(member)) continue;
      this.#mismatched.add(member);
      mismatches.push({ member, index: this.index, digest, majority });
    }
    return mismatches;
  }

  /** Returns the dispute, if there is one, only once. */
  takeDispute(configuration: Raft['configuration']): Dispute | undefined {
    if (this.#isDisputeTaken || this.isUnanimous || this.majorityDigest(configuration) !== undefined) return undefined;
    this.#isDisputeTaken = true;
    return { index: this.index, digests: this.digests };
  }
}
