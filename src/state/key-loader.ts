/**
 * Makes history, keys and their leases of the versions of an image, and checks that they fit together (S2, K2, L9). Takes them in the order
 * of their keys, so that no key is searched, and every leaf of the index is full. Its steps yield their work, counted in small records.
 */
import { assert } from '../base/assert.ts';
import { NO_SLOT } from '../base/id-table.ts';
import { passing } from '../base/passes.ts';
import { FLAG, flagsAt, haveOneKey, keyLengthAt } from './block.ts';
import { deletionBytes, type Place, wordOf } from './blocks.ts';
import type { History } from './history.ts';
import { KeyBatch } from './key-batch.ts';
import { fits, type KeyIndex } from './key-index.ts';
import { KeyMerge, placeIn } from './key-merge.ts';
import type { KeySlot } from './key-version.ts';
import type { Lessor } from './lessor.ts';
import type { LoadedVersions } from './loaded-versions.ts';
import { isBefore, type Position } from './revision.ts';
import { bytesOfRun, type VersionRun } from './version-run.ts';

/** Work of one step, in small records. One is as much as so many bytes of a key, or versions that get their key. */
const workPerStep = 100;
const keyBytesPerRecord = 512;
const versionsPerRecord = 2;
/** History takes most places a whole piece at a time, if a step has several. */
const changesPerItem = 32;
/** For the first run, during which V8 still interprets the code. */
const coldChangesPerItem = 4;
const stepBytes = workPerStep * keyBytesPerRecord;
/** The heads of so many versions stay in the processor's first cache. */
const aheadMax = 256;
/** Versions that are so near each other on average, 512 bytes, the processor reads ahead by itself. */
const rowPlacesMax = 64;
/** Each version begins a key at most, and one is left of the step before. */
const keysPerStepMax = workPerStep * versionsPerRecord + 1;

export class KeyLoader {
  readonly #loaded: LoadedVersions;
  readonly #history: History;
  readonly #index: KeyIndex;
  readonly #lessor: Lessor;
  /** Versions that have no key yet. */
  #left: number;
  /** Index of the next one in the merge's stretch. */
  #at = 0;
  /** Those before this index are read ahead. */
  #readTo = 0;
  /** Takes what is read ahead. */
  readonly #ahead = new Int32Array(1);
  /** Keys that are not in the index yet. The last one may have more versions. */
  readonly #batch = new KeyBatch(keysPerStepMax);
  #changesPerItem = coldChangesPerItem;

  constructor(loaded: LoadedVersions, history: History, index: KeyIndex, lessor: Lessor) {
    this.#loaded = loaded;
    this.#history = history;
    this.#index = index;
    this.#lessor = lessor;
    this.#left = loaded.count;
  }

  /** Returns false if the versions do not fit together, or a live key names a missing lease. `start`: the history's. */
  *loading(start: Position): Generator<number, boolean> {
    const { blocks } = this.#loaded;
    if (this.#left === 0) return true;
    const runs = yield* this.#loaded.sorting();
    for (const run of runs) {
      blocks.givenUpBytes += bytesOfRun(run);
      if (!(yield* this.#addingChanges(run, start))) return false;
    }
    const merge = new KeyMerge(blocks);
    for (const run of runs) merge.add(run);
    while (this.#left > 0) {
      const work = this.#step(merge, start.revision);
      if (work === undefined) return false;
      yield work;
    }
    this.#index.restored();
    return true;
  }

  /** Versions from before the history's start have gaps, and are not part of it. */
  *#addingChanges(run: VersionRun, start: Position): Generator<number, boolean> {
    const { places, base } = run;
    const first = this.#firstFrom(run, start);
    if (first === places.length) return true;
    const place = ((places[first] as Place) + base) >>> 0;
    const change = this.#loaded.blocks.at(place);
    if (run.wholeFrom > first || !this.#history.follows(change)) return false;
    this.#history.append(change, place);
    yield* passing(first + 1, places.length, (from, to) => this.#history.restore(run, from, to), this.#changesPerItem);
    this.#changesPerItem = changesPerItem;
    return true;
  }

  /** Index of a run's first version that is not before `start`. */
  #firstFrom({ places, base }: VersionRun, start: Position): number {
    let [low, high] = [0, places.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { modRevision: revision, sub } = this.#loaded.blocks.at(((places[middle] as Place) + base) >>> 0);
      if (isBefore({ revision, sub }, start)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Gives some versions to their keys, and the keys that are whole to the index. Returns the work; undefined if one does not fit. */
  #step(merge: KeyMerge, firstRevision: number): number | undefined {
    let bytes = 0;
    while (bytes < stepBytes && this.#left > 0) {
      if (this.#at === merge.to) {
        merge.next(keysPerStepMax);
        this.#at = merge.from;
        this.#readTo = merge.from;
      }
      const more = this.#addVersions(merge, firstRevision, stepBytes - bytes);
      if (more === undefined) return undefined;
      bytes += more;
    }
    const batch = this.#batch;
    assert(batch.count <= keysPerStepMax, 'K2: the index gets every key of a step');
    if (this.#left === 0) batch.endKey();
    this.#index.restore(batch, this.#left === 0 ? batch.count : batch.count - 1);
    if (!this.#attach(batch.leased)) return undefined;
    batch.keepLast();
    return bytes / keyBytesPerRecord;
  }

  /** Assigns the next merged versions to their keys. Returns the work in key bytes, or undefined if a version is inconsistent. */
  #addVersions(merge: KeyMerge, firstRevision: number, bytesMax: number): number | undefined {
    if (this.#at >= this.#readTo) this.#readAhead(merge);
    const { list } = merge;
    const to = this.#readTo;
    const { keys } = this.#index;
    const { blocks } = keys;
    const batch = this.#batch;
    const { first, newest } = batch;
    let last = batch.count - 1;
    let at = this.#at;
    let bytes = 0;
    let deletions = 0;
    for (; at < to && bytes < bytesMax; at++) {
      const place = placeIn(list, at);
      const { words } = blocks.blockAt(place);
      const word = wordOf(place);
      const flags = flagsAt(words, word);
      const keyLength = keyLengthAt(words, word);
      const before = last >= 0 ? this.#ifOfSameKey((newest[last] as number) >>> 0, place) : 0;
      // The first put of a key always fits.
      const isPlain = before === 0 && (flags & (FLAG.counted | FLAG.deletion)) === 0;
      if (!isPlain && !this.#fits(place, before, firstRevision)) return undefined;
      if (before === 0) {
        batch.endKey();
        last = batch.count++;
        deletions += deletionBytes(keyLength);
      } else keys.addOlder(first + last, before);
      words[word] = first + last;
      newest[last] = place;
      batch.lastFlags = flags;
      bytes += keyBytesPerRecord / versionsPerRecord + keyLength;
    }
    this.#advance(at, deletions);
    return bytes;
  }

  /** The versions before index `at` have their keys. `deletions`: the `deletionBytes` of the new ones. */
  #advance(at: number, deletions: number): void {
    this.#index.keys.setAside(deletions);
    this.#left -= at - this.#at;
    this.#at = at;
  }

  /** Has the processor wait for the heads of the stretch's next versions at once, as far as they will be read. */
  #readAhead(merge: KeyMerge): void {
    const { blocks } = this.#loaded;
    const { list } = merge;
    const from = this.#at;
    const to = Math.min(merge.to, from + aheadMax);
    const isInRow = (placeIn(list, to - 1) - placeIn(list, from)) >>> 0 < (to - from) * rowPlacesMax;
    let sum = 0;
    for (let at = isInRow ? to : from + 1; at < to; at++) {
      const place = placeIn(list, at);
      sum ^= blocks.blockAt(place).words[wordOf(place)] as number;
    }
    this.#ahead[0] = sum;
    this.#readTo = to;
  }

  /** `before`, if the two versions have one key; else 0. */
  #ifOfSameKey(before: Place, place: Place): Place {
    const { blocks } = this.#loaded;
    return haveOneKey(blocks.blockAt(before), wordOf(before), blocks.blockAt(place), wordOf(place)) ? before : 0;
  }

  /** `before`: the newest version of its key so far, or 0. */
  #fits(place: Place, before: Place, firstRevision: number): boolean {
    const { blocks } = this.#loaded;
    const version = blocks.at(place);
    if (!fits(before === 0 ? undefined : blocks.at(before), version, this.#history.compactRevision)) return false;
    // A deletion of an otherwise unknown key is valid only where watchers can still see it, until the next sweep.
    return before !== 0 || version.version > 0 || version.modRevision >= firstRevision;
  }

  /** Attaches keys to their leases. Returns false if one is missing. */
  #attach(leased: readonly KeySlot[]): boolean {
    for (const key of leased) {
      const slot = this.#lessor.slotOf(this.#index.keys.newest(key).lease);
      if (slot === NO_SLOT) return false;
      this.#lessor.move(key, slot);
    }
    return true;
  }
}
