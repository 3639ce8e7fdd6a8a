/** Generates lease IDs for grants that do not specify one. */
import type { LeaseId } from '../state/commands/command.ts';
import type { MemberId } from '../storage/format/entry.ts';

/** Positive int64s, unique across members (etcd's idutil): 15 bits of the member's id, then 48 bits that start at random and count up. */
export class LeaseIdGenerator {
  readonly #prefix: bigint;
  #next: bigint;

  constructor(member: MemberId, firstNumber: bigint) {
    this.#prefix = (member & 0x7fffn) << 48n;
    this.#next = firstNumber;
  }

  next(): LeaseId {
    this.#next = (this.#next + 1n) & 0xffff_ffff_ffffn;
    return this.#prefix | this.#next || 1n;
  }
}
