/**
 * The leader's side of comparing states (D6). From time to time it names an index, and every member reports its digest there
 * (`agreement.ts`). A member is wrong if its digest differs from that of a majority of the voters. Without such a majority no member is
 * judged: the dispute is reported, and the comparison repeated. Owns the schedule and the count; `agreement.ts` acts on a verdict.
 *
 * No correct member is judged wrong: all replies of a round name the same index and entry term, under one leadership, so members that
 * applied the same entries report the same digest (D1).
 */
import { compareEveryMs, compareIdleMs, lendUncomparedMs } from '../base/limits.ts';
import { hasQuorum, isMember } from '../raft/quorum.ts';
import type { Raft } from '../raft/raft.ts';
import type { Index, MemberId, Term } from '../store/entry.ts';

/** So long after a round began, a dispute is reported, and a verdict is followed by another round, as it may have been lost. */
export const compareAgainMs = 2_000;

/** A member's reported digest after an entry. */
export interface ToldDigest {
  readonly index: Index;
  readonly entryTerm: Term;
  readonly digest: string;
}

/** A member reported `digest`, a majority `majority`. */
export interface Verdict {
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

interface Round {
  readonly index: Index;
  readonly entryTerm: Term | undefined;
  readonly digests: Map<MemberId, string>;
  /** Members already judged wrong. */
  readonly wrong: Set<MemberId>;
  /** Its dispute was reported. */
  disputed: boolean;
}

/** Our current term as leader. */
interface Reign {
  readonly term: Term;
  readonly sinceMs: number;
  /** Start of the last round; undefined before the first. */
  askedMs: number | undefined;
  /** Our own digest: `agreed` if a majority has the same, `contradicted` if digests differ and ours has no majority. */
  standing: 'open' | 'agreed' | 'contradicted';
  /** Who reported another digest than ours since it became `contradicted`. */
  readonly opponents: Set<MemberId>;
}

export class Comparison {
  readonly #raft: Raft;
  #reign: Reign | undefined;
  /** The last round of this term. */
  #round: Round | undefined;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  /** Call once a tick. Returns the index to compare at, if a comparison is due. */
  begin(nowMs: number): Index | undefined {
    const { role, term, lastIndex, configuration, ownTermCommitted } = this.#raft;
    if (role !== 'leader') {
      this.#reign = undefined;
      this.#round = undefined;
      return undefined;
    }
    if (this.#reign?.term !== term) {
      this.#reign = { term, sinceMs: nowMs, askedMs: undefined, standing: 'open', opponents: new Set() };
      this.#round = undefined;
    }
    const reign = this.#reign;
    if (!ownTermCommitted || configuration.voters.length + configuration.learners.length === 1) return undefined;
    if (reign.askedMs !== undefined && nowMs - reign.askedMs < this.#pauseMs(lastIndex)) return undefined;
    reign.askedMs = nowMs;
    // The contradicting member is silent: it has given up its state, or is gone.
    if (this.#round !== undefined && isUnanimous(this.#round) && reign.standing === 'contradicted')
      reign.standing = 'open';
    this.#round = {
      index: lastIndex,
      entryTerm: this.#raft.termAt(lastIndex),
      digests: new Map(),
      wrong: new Set(),
      disputed: false,
    };
    return lastIndex;
  }

  /** Records a member's digest, our own included. Returns the members newly found wrong. */
  told(member: MemberId, { index, entryTerm, digest }: ToldDigest): readonly Verdict[] {
    const round = this.#round;
    if (round === undefined || round.index !== index || round.entryTerm !== entryTerm) return [];
    if (!isMember(this.#raft.configuration, member)) return [];
    round.digests.set(member, digest);
    const majority = this.#majorityOf(round);
    if (this.#reign !== undefined) this.#stand(this.#reign, round, majority);
    if (majority === undefined) return [];
    const verdicts: Verdict[] = [];
    for (const [each, theirs] of round.digests) {
      if (theirs === majority || round.wrong.has(each)) continue;
      round.wrong.add(each);
      verdicts.push({ member: each, index, digest: theirs, majority });
    }
    return verdicts;
  }

  /** The digests of a round that has no majority after `compareAgainMs`, once. Later replies still count. */
  dispute(nowMs: number): Dispute | undefined {
    const round = this.#round;
    if (round === undefined || nowMs - (this.#reign?.askedMs ?? nowMs) < compareAgainMs) return undefined;
    if (round.disputed || isUnanimous(round) || this.#majorityOf(round) !== undefined) return undefined;
    round.disputed = true;
    return round;
  }

  /**
   * Whether other members may receive our image; otherwise a wrong state could spread to a majority. They may if a majority reported our
   * digest, or if no other digest came for a while: members of 0.1 cannot reply, and others only once a quorum has an image. In a dispute
   * they may only if no other state is left, as the members that wait for one would wait in vain.
   */
  mayLend(nowMs: number): boolean {
    const reign = this.#reign;
    if (reign === undefined || (reign.standing === 'contradicted' && !this.#isAlone(reign))) return false;
    return reign.standing === 'agreed' || nowMs - reign.sinceMs >= lendUncomparedMs;
  }

  #stand(reign: Reign, round: Round, majority: string | undefined): void {
    const own = round.digests.get(this.#raft.id);
    if (majority !== undefined && majority === own) reign.standing = 'agreed';
    else if (!isUnanimous(round)) {
      if (reign.standing !== 'contradicted') reign.opponents.clear();
      reign.standing = 'contradicted';
      if (own !== undefined)
        for (const [member, digest] of round.digests) if (digest !== own) reign.opponents.add(member);
    }
  }

  /** Whether no other state than ours can come: all opponents have given theirs up, and the others agree, wait for an image or are gone. */
  #isAlone({ opponents }: Reign): boolean {
    const digests = this.#round?.digests;
    const own = digests?.get(this.#raft.id);
    if (own === undefined) return false;
    return this.#raft.describe().followers.every(({ member, needsImage, stream, able, awaited }) => {
      if (needsImage || opponents.has(member)) return needsImage;
      return digests?.get(member) === own || stream !== 'none' || !(able || awaited);
    });
  }

  /** The digest reported by a majority of the voters, if any. */
  #majorityOf({ digests }: Round): string | undefined {
    for (const digest of new Set(digests.values()))
      if (hasQuorum(this.#raft.configuration, (voter) => digests.get(voter) === digest)) return digest;
    return undefined;
  }

  /** The time from the last round to the next. It is longest if all members reported the same digest for `lastIndex`. */
  #pauseMs(lastIndex: Index): number {
    const round = this.#round;
    if (round === undefined) return 0;
    if (round.wrong.size > 0) return compareAgainMs;
    const { voters, learners } = this.#raft.configuration;
    const isSettled =
      round.index === lastIndex && round.digests.size === voters.length + learners.length && isUnanimous(round);
    return isSettled ? compareIdleMs : compareEveryMs;
  }
}

function isUnanimous({ digests }: Round): boolean {
  return new Set(digests.values()).size < 2;
}
