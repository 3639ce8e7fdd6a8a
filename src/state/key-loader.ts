/**
 * Makes history, keys and their leases of the versions of an image, and checks that they fit together (S2, K2, L9). Sorts them by key,
 * so that no key is searched, and every leaf of the index is full. Its steps yield their work, counted in small records.
 */
import { NO_SLOT } from '../base/id-table.ts';
import { haveOneKey, roomFor, wordsAt } from './block.ts';
import { numberOf, type Place, placeOf, wordOf } from './blocks.ts';
import type { History } from './history.ts';
import { fits, type KeyIndex } from './key-index.ts';
import { KeySort } from './key-sort.ts';
import { KeyVersion } from './key-version.ts';
import type { Lessor } from './lessor.ts';
import type { LoadedVersions, Run } from './loaded-versions.ts';

/** Work of one step, in small records. One is as much as so many bytes of a key, versions that get their key, or that join the history. */
const workPerStep = 100;
const keyBytesPerRecord = 512;
const versionsPerRecord = 2;
const changesPerRecord = 16;

export class KeyLoader {
  readonly #loaded: LoadedVersions;
  readonly #history: History;
  readonly #index: KeyIndex;
  readonly #lessor: Lessor;
  /** Of all versions: in their order, and later in that of their keys. */
  readonly #places: Uint32Array;
  /** The next of them. */
  #at = 0;
  /** The last version so far of the key that is being entered. */
  #newest: KeyVersion | undefined;

  constructor(loaded: LoadedVersions, history: History, index: KeyIndex, lessor: Lessor) {
    this.#loaded = loaded;
    this.#history = history;
    this.#index = index;
    this.#lessor = lessor;
    this.#places = new Uint32Array(roomFor(4 * loaded.count), 0, loaded.count);
    loaded.blocks.givenUpBytes += this.#places.byteLength;
  }

  /** Returns false if the versions do not fit together, or a live key names a missing lease. `firstRevision`: the history's. */
  *loading(firstRevision: number): Generator<number, boolean> {
    const { blocks, runs, count } = this.#loaded;
    if (count === 0) return true;
    for (const run of runs) {
      if (!this.#addChanges(run)) return false;
      yield run.count / changesPerRecord;
    }
    yield* new KeySort(blocks, this.#places).sorting();
    for (this.#at = 0; this.#at < count; ) {
      const work = this.#addVersions(firstRevision);
      if (work === undefined) return false;
      yield work;
    }
    if (!this.#endKey()) return false;
    yield* this.#index.restored();
    return true;
  }

  #addChanges({ first, count }: Run): boolean {
    const block = this.#loaded.blocks.blockAt(first);
    for (let left = count, at = wordOf(first); left > 0; left--, at += wordsAt(block, at)) {
      const { modRevision, sub } = new KeyVersion(block, at);
      const [change, place] = [{ modRevision, sub }, placeOf(numberOf(first), at)];
      if (!this.#history.follows(change)) return false;
      this.#history.append(change, place);
      this.#places[this.#at++] = place;
    }
    return true;
  }

  /** Gives the next versions to their keys. Returns the work; undefined if one does not fit. */
  #addVersions(firstRevision: number): number | undefined {
    const { keys } = this.#index;
    let work = 0;
    while (work < workPerStep && this.#at < this.#places.length) {
      const place = this.#places[this.#at++] as Place;
      const version = keys.blocks.at(place);
      const last = this.#newest;
      const before =
        last !== undefined && haveOneKey(last.block, last.at, version.block, version.at) ? last : undefined;
      if (!fits(before, version, this.#history.compactRevision)) return undefined;
      if (before === undefined) {
        // A deletion of an otherwise unknown key is valid only where watchers can still see it, until the next sweep.
        if ((version.version === 0 && version.modRevision < firstRevision) || !this.#endKey()) return undefined;
      }
      keys.restore(before === undefined ? keys.newSlot() : before.slot, place);
      this.#newest = version;
      work += 1 / versionsPerRecord + version.keyLength / keyBytesPerRecord;
    }
    return work;
  }

  /** The key has all its versions. Returns false if its lease is missing. */
  #endKey(): boolean {
    const newest = this.#newest;
    if (newest === undefined) return true;
    this.#index.restore(newest);
    if (!newest.hasLease) return true;
    const slot = this.#lessor.slotOf(newest.lease);
    if (slot !== NO_SLOT) this.#lessor.move(newest.slot, slot);
    return slot !== NO_SLOT;
  }
}
