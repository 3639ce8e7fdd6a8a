/**
 * Makes history, keys and their leases of the versions of an image, and checks that they fit together (S2, K2, L9). Takes them in the order
 * of their keys, so that no key is searched, and every leaf of the index is full. Its steps yield their work, counted in small records.
 */
import { assert } from '../base/assert.ts';
import { NO_SLOT } from '../base/id-table.ts';
import { passing } from '../base/passes.ts';
import { FLAG, flagsAt, haveOneKey, keyLengthAt } from './block.ts';
import { type Place, wordOf } from './blocks.ts';
import type { History } from './history.ts';
import { fits, type KeyIndex } from './key-index.ts';
import { KeyMerge, placeIn } from './key-merge.ts';
import type { KeySlot } from './key-version.ts';
import type { Lessor } from './lessor.ts';
import type { LoadedVersions } from './loaded-versions.ts';
import { isBefore, type Position } from './revision.ts';
import { bytesOfRun, roomOfRun, type VersionRun } from './version-run.ts';

/** Work of one step, in small records. One is as much as so many bytes of a key, or versions that get their key. */
const workPerStep = 100;
const keyBytesPerRecord = 512;
const versionsPerRecord = 2;
const stepBytes = workPerStep * keyBytesPerRecord;
/** The heads of so many versions stay in the processor's first cache. */
const stretchMax = 256;
/** Each version ends the key before it at most, and the last one its own too. */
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
  /** Takes what is read ahead. */
  readonly #ahead = new Int32Array(1);
  /** Of the key that is being entered: its slot and hash, and its last version so far, with its flags. */
  #slot: KeySlot = NO_SLOT;
  #hash = 0;
  #newest: Place = 0;
  #flags = 0;
  /** Keys that have all their versions, but are not in the index yet. */
  readonly #live = new Int32Array(keysPerStepMax);
  readonly #dead = new Int32Array(keysPerStepMax);
  #liveCount = 0;
  #deadCount = 0;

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
    yield* this.#index.restored(runs.map(roomOfRun));
    return true;
  }

  /** Versions from before the history's start have gaps, and are not part of it. */
  *#addingChanges(run: VersionRun, start: Position): Generator<number, boolean> {
    const { places, base } = run;
    const first = this.#firstFrom(run, start);
    if (first === places.length) return true;
    const place = (places[first] as Place) + base;
    const change = this.#loaded.blocks.at(place);
    if (run.wholeFrom > first || !this.#history.follows(change)) return false;
    this.#history.append(change, place);
    yield* passing(first + 1, places.length, (from, to) => this.#history.restore(run, from, to));
    return true;
  }

  /** Index of a run's first version that is not before `start`. */
  #firstFrom({ places, base }: VersionRun, start: Position): number {
    let [low, high] = [0, places.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { modRevision: revision, sub } = this.#loaded.blocks.at((places[middle] as Place) + base);
      if (isBefore({ revision, sub }, start)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Gives some versions to their keys, and the keys that are whole to the index. Returns the work; undefined if one does not fit. */
  #step(merge: KeyMerge, firstRevision: number): number | undefined {
    let bytes = 0;
    while (bytes < stepBytes && this.#left > 0) {
      if (this.#at === merge.to) this.#nextStretch(merge);
      const more = this.#addVersions(merge, firstRevision, stepBytes - bytes);
      if (more === undefined) return undefined;
      bytes += more;
    }
    if (this.#left === 0 && !this.#endKey()) return undefined;
    assert(this.#liveCount + this.#deadCount <= keysPerStepMax, 'K2: the index gets every key of a step');
    this.#index.restore(this.#live.subarray(0, this.#liveCount), this.#dead.subarray(0, this.#deadCount));
    this.#liveCount = 0;
    this.#deadCount = 0;
    return bytes / keyBytesPerRecord;
  }

  /** Gives the next versions of the merge's stretch to their keys. Counts work in bytes of keys; else as `#step`. */
  #addVersions({ list, to }: KeyMerge, firstRevision: number, bytesMax: number): number | undefined {
    const index = this.#index;
    const { keys } = index;
    const from = this.#at;
    let at = from;
    let bytes = 0;
    for (; at < to && bytes < bytesMax; at++) {
      const place = placeIn(list, at);
      const { words } = keys.blocks.blockAt(place);
      const word = wordOf(place);
      const hash = (words[word] as number) | 0;
      const flags = flagsAt(words, word);
      const keyLength = keyLengthAt(words, word);
      const isNewKey = hash !== this.#hash || !this.#hasKeyOf(place);
      // The first put of a key always fits.
      const isPlain = isNewKey && (flags & (FLAG.counted | FLAG.deletion)) === 0;
      if (!isPlain && !this.#fits(place, isNewKey, firstRevision)) return undefined;
      if (isNewKey) {
        if (!this.#endKey()) return undefined;
        this.#slot = index.newSlot(hash);
        this.#hash = hash;
      }
      // The slot takes the place of the hash.
      words[word] = this.#slot;
      keys.enter(this.#slot, place, keyLength, isNewKey ? 0 : this.#newest);
      this.#newest = place;
      this.#flags = flags;
      bytes += keyBytesPerRecord / versionsPerRecord + keyLength;
    }
    this.#at = at;
    this.#left -= at - from;
    return bytes;
  }

  /** Takes the merge's next stretch. The processor waits for the heads of all its versions at once. */
  #nextStretch(merge: KeyMerge): void {
    const { blocks } = this.#loaded;
    merge.next(stretchMax);
    const { list, from, to } = merge;
    let sum = 0;
    for (let at = from + 1; at < to; at++) {
      const place = placeIn(list, at);
      sum ^= blocks.blockAt(place).words[wordOf(place)] as number;
    }
    this.#ahead[0] = sum;
    this.#at = from;
  }

  #hasKeyOf(place: Place): boolean {
    const { blocks } = this.#loaded;
    const newest = this.#newest;
    return newest !== 0 && haveOneKey(blocks.blockAt(newest), wordOf(newest), blocks.blockAt(place), wordOf(place));
  }

  #fits(place: Place, isNewKey: boolean, firstRevision: number): boolean {
    const { blocks } = this.#loaded;
    const version = blocks.at(place);
    if (!fits(isNewKey ? undefined : blocks.at(this.#newest), version, this.#history.compactRevision)) return false;
    // A deletion of an otherwise unknown key is valid only where watchers can still see it, until the next sweep.
    return !isNewKey || version.version > 0 || version.modRevision >= firstRevision;
  }

  /** The key has all its versions. Returns false if its lease is missing. */
  #endKey(): boolean {
    if (this.#newest === 0) return true;
    const isLive = (this.#flags & FLAG.deletion) === 0;
    if (isLive) this.#live[this.#liveCount++] = this.#slot;
    else this.#dead[this.#deadCount++] = this.#slot;
    if (!isLive || (this.#flags & FLAG.lease) === 0) return true;
    const slot = this.#lessor.slotOf(this.#loaded.blocks.at(this.#newest).lease);
    if (slot !== NO_SLOT) this.#lessor.move(this.#slot, slot);
    return slot !== NO_SLOT;
  }
}
