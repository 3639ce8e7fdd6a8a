/**
 * A run is a sequence of consecutive loaded versions, listed both in revision order and in key order. `KeyMerge`
 * merges the runs.
 */
import { visitInSteps } from '../../../base/load-steps.ts';
import { allocBlockMemory } from '../mvcc/memory/block.ts';
import type { Blocks, VersionAddress } from '../mvcc/memory/blocks.ts';
import type { Change } from '../mvcc/memory/key-version.ts';
import { KeySort } from './key-sort.ts';

export interface VersionRun {
  /** The versions' addresses in `Blocks`, in revision order. */
  readonly addresses: Uint32Array;
  /** The same addresses in key order. */
  readonly sorted: Uint32Array;
  /** Parallel to `addresses`: the `CHANGE_KIND` of each version. */
  readonly kinds: Uint8Array;
  /** From this index on, the changes have consecutive positions. Compaction leaves gaps among older ones. */
  readonly contiguousFrom: number;
}

/** A gap marker also begins a revision. */
export const CHANGE_KIND = { continuesRevision: 0, beginsRevision: 1, gapMarker: 2 } as const;

/** Grow in few, large steps, because V8 is slow to free the old arrays and untouched pages cost nothing. */
const capacityMin = 64;
const growthFactor = 16;

export class RunBuilder {
  count = 0;
  #addresses = new Uint32Array(0) as Uint32Array;
  #kinds = new Uint8Array(0) as Uint8Array;
  #contiguousFrom = 0;
  #revision = 0;
  #sub = 0;

  add(address: VersionAddress, change: Change & { readonly keyLength: number }): void {
    const at = this.count++;
    if (at === this.#addresses.length) this.#grow();
    this.#addresses[at] = address;
    const isGapMarker = change.keyLength === 0;
    if (isGapMarker) this.#kinds[at] = CHANGE_KIND.gapMarker;
    else this.#kinds[at] = change.sub === 0 ? CHANGE_KIND.beginsRevision : CHANGE_KIND.continuesRevision;
    if (!isGapMarker && !this.#isNext(change)) this.#contiguousFrom = at;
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
    const kinds = this.#kinds.subarray(0, count);
    const sorted = new Uint32Array(allocBlockMemory(4 * count), 0, count);
    yield* visitInSteps(0, count, (from, to) => sorted.set(addresses.subarray(from, to), from));
    yield* new KeySort(blocks, sorted, scratch).sort();
    return { addresses, kinds, contiguousFrom: this.#contiguousFrom, sorted };
  }

  #grow(): void {
    const length = Math.max(capacityMin, growthFactor * this.#addresses.length);
    const memory = allocBlockMemory(5 * length);
    const addresses = new Uint32Array(memory, 0, length);
    const kinds = new Uint8Array(memory, 4 * length, length);
    addresses.set(this.#addresses);
    kinds.set(this.#kinds);
    this.#addresses = addresses;
    this.#kinds = kinds;
  }
}

export function runBytes({ addresses, kinds, sorted }: VersionRun): number {
  return addresses.byteLength + kinds.byteLength + sorted.byteLength;
}
