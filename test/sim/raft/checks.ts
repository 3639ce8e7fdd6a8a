/**
 * Additional checks for the Raft simulation: round tickets (R12), the digest of applied entries (R5), and the survival
 * of acknowledged entries (S1).
 */

import type { Entry, Index, MemberId, Term } from '../../../src/core/raft/entry.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import { type ObservedRaftMember, RaftChecks } from '../checks/raft/raft-checks.ts';
import { Violation } from '../violation.ts';

interface RoundRequest {
  readonly ticket: number;
  readonly committed: Index;
  readonly newestLeaderTerm: Term;
}

/** Extends the running hash with an entry's index, term and payload. */
export function extendDigest(digest: number, entry: Entry): number {
  let hash = Math.imul(digest ^ entry.index, 0x01000193) ^ entry.term;
  for (const byte of entry.payload) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}

export class RaftSimChecks extends RaftChecks {
  /** The digest of the log up to each index. */
  readonly #digests = [0];
  readonly #acknowledged = new Map<Index, Term>();
  readonly #requests = new Map<MemberId, RoundRequest[]>();
  rounds = 0;

  /** The digest of the state after `index` is applied. */
  digestAt(index: Index): number {
    for (let at = this.#digests.length; at <= index; at++) {
      this.#digests.push(extendDigest(this.#digests[at - 1] as number, this.committedAt(at) as Entry));
    }
    return this.#digests[index] as number;
  }

  override booted(member: ObservedRaftMember): void {
    super.booted(member);
    this.#requests.set(member.id, []);
  }

  requested(id: MemberId, ticket: number): void {
    const requested = this.#requestsOf(id);
    if (ticket <= (requested.at(-1)?.ticket ?? 0)) fail('R12', 'a ticket was handed out twice');
    requested.push({ ticket, committed: this.committed, newestLeaderTerm: this.newestLeaderTerm });
  }

  roundsLost(id: MemberId): void {
    this.#requests.set(id, []);
  }

  /** R12: the index covers everything committed when the round was requested, and no newer leader existed then. */
  roundCompleted(id: MemberId, upTo: number, index: Index, term: Term): void {
    const open = this.#requestsOf(id);
    for (const requested of open.filter(({ ticket }) => ticket <= upTo)) {
      this.rounds++;
      if (index < requested.committed) {
        fail('R12', `read index is ${index}, but ${requested.committed} was committed before the request`);
      }
      if (term < requested.newestLeaderTerm) {
        fail('R12', `a round completed in term ${term} after ${requested.newestLeaderTerm} had a leader`);
      }
    }
    this.#requests.set(
      id,
      open.filter(({ ticket }) => ticket > upTo),
    );
  }

  pending(id: MemberId): number {
    return this.#requestsOf(id).length;
  }

  /** R5: this entry and all earlier ones match the chosen log. */
  checkAppliedDigest(entry: Entry, digest: number): void {
    this.applied(entry);
    if (this.digestAt(entry.index) !== digest) fail('R5', `another history is applied up to ${entry.index}`);
  }

  /** Records that the proposer saw the entry committed, and would have acknowledged it. */
  acknowledgedToClient(entry: Entry): void {
    this.#acknowledged.set(entry.index, entry.term);
  }

  /** S1: at the end of the run, `raft` still holds all that was acknowledged. */
  checkDurability(raft: Raft): void {
    for (const [index, term] of this.#acknowledged) {
      if (index > raft.base.index && raft.termAt(index) !== term) fail('S1', `acknowledged entry ${index} is lost`);
    }
  }

  #requestsOf(id: MemberId): RoundRequest[] {
    return this.#requests.get(id) as RoundRequest[];
  }
}

function fail(invariant: string, message: string): never {
  throw new Violation(invariant, message);
}
