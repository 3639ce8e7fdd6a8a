/**
 * An empty member's agreement to found a cluster, which it gives to one founder at a time, as a random *founding ID*.
 * The member can start only in a cluster whose first member list has its current founding ID. It replaces that ID
 * whenever another process asks as the founder, and never returns to an old one.
 *
 * A founder needs the same IDs from all members in two polls. That shows that at one moment between the two, all were
 * empty and had agreed to this founder and no other. For example, with the members a, b and c:
 *
 * 1. Process a1 gets the IDs 17 and 42 twice, founds a cluster, and is cut off before b and c learn of it.
 * 2. Process a2 starts on an empty disk, and asks. Now b and c forget 17 and 42, and give it 23 and 99.
 * 3. a2 founds a second cluster. The first has only a1 left, which is no majority, so it never commits anything.
 *
 * Had b started in the first cluster before step 2, it would not be empty, and a2 would found nothing.
 * Invariants: S13 (one cluster per cluster file).
 */
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';

interface IdStore {
  newId(): MemberId;
  saveFoundingId(id: MemberId): void;
}

export class FoundingAgreement {
  readonly #store: IdStore;
  #foundingId: MemberId | undefined;
  /** The process that has been given `#foundingId`. */
  #founder = NO_MEMBER;

  constructor(savedId: MemberId | undefined, store: IdStore) {
    this.#foundingId = savedId;
    this.#store = store;
  }

  get foundingId(): MemberId | undefined {
    return this.#foundingId;
  }

  /** Returns the founding ID for this founder, and withdraws the agreement with any other. */
  agreeTo(founder: MemberId): MemberId | undefined {
    if (founder !== this.#founder) {
      this.#foundingId = this.#store.newId();
      this.#store.saveFoundingId(this.#foundingId);
      this.#founder = founder;
    }
    return this.#foundingId;
  }
}
