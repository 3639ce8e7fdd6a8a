/**
 * A run is a sequence of consecutive loaded versions, listed both in revision order and in key order. The thread that
 * reads a run also sorts it. `KeyMerge` then merges the runs.
 */
import { visitInSteps } from '../../../base/load-steps.ts';
import { allocBlockMemory } from '../mvcc/memory/block.ts';
import type { Blocks, VersionAddress } from '../mvcc/memory/blocks.ts';
import type { Change } from '../mvcc/memory/key-version.ts';
import type { SortedAddresses } from './key-merge.ts';
import { KeySort } from './key-sort.ts';

/** Plain data in shared memory, so passing it to another thread does not copy it. */
export interface VersionRun extends SortedAddresses {
  /** The versions' addresses in `Blocks`, in revision order. `base` must be added to each. */
  readonly addresses: Uint32Array;
  /** Parallel to `addresses`: 1 if the version is the first change of its revision, else 0. */
  readonly startsRevision: Uint8Array;
  /** From this index on, the changes have consecutive positions. Compaction leaves gaps among older ones. */
  readonly contiguousFrom: number;
}

/** Grow in few, large steps, because V8 is slow to free the old arrays and untouched pages cost nothing. */
const capacityMin = 64;
const growthFactor = 16;

export class RunBuilder {
  count = 0;
  #addresses = new Uint32Array(0) as Uint32Array;
  #startsRevision = new Uint8Array(0) as Uint8Array;
  #contiguousFrom = 0;
  #revision = 0;
  #sub = 0;

  add(address: VersionAddress, change: Change): void {
    const at = this.count++;
    if (at === this.#addresses.length) this.#grow();
    this.#addresses[at] = address;
    this.#startsRevision[at] = change.sub === 0 ? 1 : 0;
    if (!this.#isNext(change)) this.#contiguousFrom = at;
    this.#revision = change.modRevision;
    this.#sub = change.sub;
  }

  #isNext({ modRevision, sub }: Change): boolean {
    return sub === 0 ? modRevision === this.#revision + 1 : modRevision === this.#revision && sub === this.#sub + 1;
  }

  /** Sorts and returns the run. `scratch` is passed to `KeySort`. Yields each step's cost. */
  *build(blocks: Blocks, scratch: SharedArrayBuffer): Generator<number, VersionRun> {
    const { count } = this;
    const addresses = this.#addresses.subarray(0, count);
    const startsRevision = this.#startsRevision.subarray(0, count);
    const sorted = new Uint32Array(allocBlockMemory(4 * count), 0, count);
    yield* visitInSteps(0, count, (from, to) => sorted.set(addresses.subarray(from, to), from));
    yield* new KeySort(blocks, sorted, scratch).sort();
    return createRun({ addresses, startsRevision, contiguousFrom: this.#contiguousFrom, sorted }, 0);
  }

  #grow(): void {
    const length = Math.max(capacityMin, growthFactor * this.#addresses.length);
    const memory = allocBlockMemory(5 * length);
    const addresses = new Uint32Array(memory, 0, length);
    const startsRevision = new Uint8Array(memory, 4 * length, length);
    addresses.set(this.#addresses);
    startsRevision.set(this.#startsRevision);
    this.#addresses = addresses;
    this.#startsRevision = startsRevision;
  }
}

/**
 * All runs are created here so that they share one V8 hidden class. `base` is made an int32, because a larger number
 * would be stored as a double and change that class.
 */
export function createRun(
  { addresses, startsRevision, contiguousFrom, sorted }: Omit<VersionRun, 'base'>,
  base: VersionAddress,
): VersionRun {
  return { addresses, startsRevision, contiguousFrom, sorted, base: base | 0 };
}

export function runBytes({ addresses, startsRevision, sorted }: VersionRun): number {
  return addresses.byteLength + startsRevision.byteLength + sorted.byteLength;
}
