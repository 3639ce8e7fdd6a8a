/**
 * Tracks the keys attached to each lease, as a doubly linked list of key slots. The columns store slot + 1, so that 0
 * means none.
 *
 * Invariants: L9 (the last put determines the lease).
 */
import { assert } from '../../base/assert.ts';
import { Int32Column } from '../../base/collections/columns.ts';
import { NO_SLOT } from '../../base/collections/id-table.ts';
import { appendToList, type GrowingList, type Sequence } from '../../base/collections/paged-list.ts';
import { keysPerStep, PauseCounter, type Steps, sortInSteps } from '../../base/steps.ts';
import type { KeyTable } from '../store/mvcc/memory/key-table.ts';
import type { KeySlot, KeyVersion } from '../store/mvcc/memory/key-version.ts';
import { newVersionList } from '../store/mvcc/memory/version-list.ts';

export class AttachedKeys {
  readonly #keys: KeyTable;
  /** Indexed by lease slot. */
  readonly #first = new Int32Column();
  readonly #counts = new Int32Column();
  /** Indexed by key slot. */
  readonly #lease = new Int32Column();
  readonly #next = new Int32Column();
  readonly #previous = new Int32Column();
  /** Keys attached to any lease. */
  count = 0;

  constructor(keys: KeyTable) {
    this.#keys = keys;
  }

  countAt(leaseSlot: number): number {
    return this.#counts.get(leaseSlot);
  }

  /** Slot of the lease that a key is attached to, or `NO_SLOT`. */
  leaseOf(key: KeySlot): number {
    return this.#lease.get(key) - 1;
  }

  /** Attaches a key that is attached to no lease. */
  attach(key: KeySlot, leaseSlot: number): void {
    assert(this.leaseOf(key) === NO_SLOT, 'L9: a key must be attached to at most one lease');
    const first = this.#first.get(leaseSlot);
    this.#lease.set(key, leaseSlot + 1);
    this.#next.set(key, first);
    if (first !== 0) this.#previous.set(first - 1, key + 1);
    this.#first.set(leaseSlot, key + 1);
    this.#counts.set(leaseSlot, this.countAt(leaseSlot) + 1);
    this.count += 1;
  }

  detach(key: KeySlot): void {
    const leaseSlot = this.leaseOf(key);
    const previous = this.#previous.get(key);
    const next = this.#next.get(key);
    if (previous === 0) this.#first.set(leaseSlot, next);
    else this.#next.set(previous - 1, next);
    if (next !== 0) this.#previous.set(next - 1, previous);
    this.#lease.set(key, 0);
    this.#next.set(key, 0);
    this.#previous.set(key, 0);
    this.#counts.set(leaseSlot, this.countAt(leaseSlot) - 1);
    this.count -= 1;
  }

  /** Returns up to `countMax` keys of a lease, the most recently attached first. */
  newestAt(leaseSlot: number, countMax: number): KeyVersion[] {
    const found: KeyVersion[] = [];
    for (let key = this.#first.get(leaseSlot); key !== 0 && found.length < countMax; key = this.#next.get(key - 1)) {
      found.push(this.#keys.newest(key - 1));
    }
    return found;
  }

  /** The newest versions of a lease's keys, in byte order. No key may be attached or detached meanwhile. */
  *readSorted(leaseSlot: number): Steps<Sequence<KeyVersion>> {
    const pauses = new PauseCounter(keysPerStep);
    let found: KeyVersion[] | GrowingList<KeyVersion> = [];
    for (let key = this.#first.get(leaseSlot); key !== 0; key = this.#next.get(key - 1)) {
      found = appendToList(found, this.#keys.newest(key - 1), newVersionList);
      if (pauses.due()) yield;
    }
    assert(found.length === this.countAt(leaseSlot), 'L9: the list of keys and its count must agree');
    return found.length < 2 ? found : yield* sortInSteps(found, (a, b) => (a.key < b.key ? -1 : 1), newVersionList);
  }
}
