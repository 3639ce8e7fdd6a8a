/**
 * Builds the history, the key index and the lease attachments when a state is loaded, and checks that the versions are
 * consistent. `LoadedVersions` has already copied them into blocks, in revision order, and divided them into *runs* of
 * consecutive versions. `load` then works in three phases:
 *
 * 1. It sorts each run by key, and appends the run to the history in its original order.
 * 2. It merges the sorted runs. That gives the keys in ascending order, each with its versions from the oldest on. Each
 *    new key gets the next slot, so no key is ever looked up, and the index is built from left to right.
 * 3. It fills the index's hash table.
 *
 * The work is done in steps, each of which yields its cost in work units (see `base/load-steps.ts`).
 * Invariants: K2 (one revision per modifying command), L9 (the last put determines the lease), S2 (corrupt data is
 * never used).
 */
import { assert } from '../../../base/assert.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import { visitInSteps } from '../../../base/load-steps.ts';
import type { LeaseAttachments } from '../leases.ts';
import type { History } from '../mvcc/history.ts';
import { isValidSuccessor, type KeyIndex } from '../mvcc/key-index.ts';
import { FLAG, flagsAt, haveSameKey, headerWords, keyLengthAt, valueLengthAt } from '../mvcc/memory/block.ts';
import { deletionBytes, type VersionAddress, wordOffset } from '../mvcc/memory/blocks.ts';
import type { KeySlot } from '../mvcc/memory/key-version.ts';
import { isBefore, type Position } from '../mvcc/revision.ts';
import { versionQuotaBytes } from '../quota.ts';
import { KeyBatch } from './key-batch.ts';
import { KeyMerge } from './key-merge.ts';
import type { LoadedVersions } from './loaded-versions.ts';
import { runBytes, type VersionRun } from './version-run.ts';

/** Work units per step, and the key bytes or versions that make up one unit. */
const workPerStep = 100;
const keyBytesPerWorkUnit = 512;
const versionsPerWorkUnit = 2;
/** Versions added to the history that count as one item of `visitInSteps`. Each only appends two numbers. */
const changesPerItem = 32;
/** Used for the first run, before V8 has compiled the code. */
const coldChangesPerItem = 4;
const stepBytes = workPerStep * keyBytesPerWorkUnit;
/** Each version starts at most one key, and one key is carried over from the previous step. */
const keysPerStepMax = workPerStep * versionsPerWorkUnit + 1;

export class KeyLoader {
  /** What the newest version so far of each key counts against the quota. A tombstone counts nothing. */
  liveBytes = 0;
  /** The last key's part of `liveBytes`, which that key's next version replaces. */
  #lastLiveBytes = 0;
  readonly #loaded: LoadedVersions;
  readonly #history: History;
  readonly #index: KeyIndex;
  readonly #lessor: LeaseAttachments;
  /** Number of versions not yet assigned to a key. */
  #remaining: number;
  /** Keys that are not in the index yet. The last one may have more versions. */
  readonly #batch = new KeyBatch(keysPerStepMax);
  #changesPerItem = coldChangesPerItem;

  constructor(loaded: LoadedVersions, history: History, index: KeyIndex, lessor: LeaseAttachments) {
    this.#loaded = loaded;
    this.#history = history;
    this.#index = index;
    this.#lessor = lessor;
    this.#remaining = loaded.count;
  }

  /**
   * Returns false if the versions are inconsistent or a live key refers to a missing lease. `start` is the start of the
   * history.
   */
  *load(start: Position): Generator<number, boolean> {
    const { blocks } = this.#loaded;
    if (this.#remaining === 0) return true;
    const runs = yield* this.#loaded.sortRuns();
    for (const run of runs) {
      // The run's arrays are garbage after loading. The server's memory monitor reads this count to collect them.
      blocks.releasedBytes += runBytes(run);
      if (!(yield* this.#addToHistory(run, start))) return false;
    }
    const merge = new KeyMerge(
      blocks,
      runs.map(({ sorted }) => sorted),
    );
    while (this.#remaining > 0) {
      const work = this.#step(merge, start.revision);
      if (work === undefined) return false;
      yield work;
    }
    yield* this.#index.finishRestore();
    return true;
  }

  /**
   * Adds a run to the history, and returns false if a change is missing. Versions before `start` are only the values
   * that compaction has kept, and are not part of the history.
   */
  *#addToHistory(run: VersionRun, start: Position): Generator<number, boolean> {
    const { addresses } = run;
    const first = this.#firstFrom(run, start);
    if (first === addresses.length) return true;
    const address = addresses[first] as VersionAddress;
    const change = this.#loaded.blocks.at(address);
    // The run has no hole from its first change on, and that change continues the previous run.
    if (run.contiguousFrom > first || !this.#history.isNext(change, change.keyLength)) return false;
    this.#history.append(change, change.keyLength, address);
    yield* visitInSteps(
      first + 1,
      addresses.length,
      (from, to) => this.#history.restore(run, from, to),
      this.#changesPerItem,
    );
    this.#changesPerItem = changesPerItem;
    return true;
  }

  /** Index of a run's first version that is not before `start`. */
  #firstFrom({ addresses }: VersionRun, start: Position): number {
    let [low, high] = [0, addresses.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { modRevision: revision, sub } = this.#loaded.blocks.at(addresses[middle] as VersionAddress);
      if (isBefore({ revision, sub }, start)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Assigns some versions to keys and indexes finished keys. Returns its cost, or undefined on an inconsistency. */
  #step(merge: KeyMerge, firstRevision: number): number | undefined {
    const bytes = this.#addVersions(merge, firstRevision);
    if (bytes === undefined) return undefined;
    const batch = this.#batch;
    assert(batch.count <= keysPerStepMax, 'K2: the keys of a step must fit in one batch');
    if (this.#remaining === 0) batch.endKey();
    // The next step may find more versions of the batch's last key, so that key stays behind, except at the end.
    this.#index.restore(batch, this.#remaining === 0 ? batch.count : batch.count - 1);
    if (!this.#attach(batch.leased)) return undefined;
    batch.keepLast();
    return bytes / keyBytesPerWorkUnit;
  }

  /**
   * Takes one step's versions from the merge. Each either continues the batch's last key, or begins a new key. Returns
   * the cost in key bytes, with a fixed charge per version, or undefined if a version is inconsistent. It reads the
   * blocks directly, so that the usual version needs no object.
   */
  #addVersions(merge: KeyMerge, firstRevision: number): number | undefined {
    const { keys } = this.#index;
    const { blocks } = keys;
    const batch = this.#batch;
    // The batch's key i has the slot `firstSlot + i`. `newest[i]` is its newest address so far, stored as an int32.
    const { first: firstSlot, newest } = batch;
    let last = batch.count - 1;
    let bytes = 0;
    let tombstoneBytes = 0;
    for (; this.#remaining > 0 && bytes < stepBytes; this.#remaining--) {
      const address = merge.next();
      const { words } = blocks.blockAt(address);
      const word = wordOffset(address);
      const flags = flagsAt(words, word);
      const keyLength = keyLengthAt(words, word);
      // The address of this key's previous version, or 0 if this version begins a new key.
      const previous = last >= 0 ? this.#ifSameKey((newest[last] as number) >>> 0, address) : 0;
      // A version without these flags is the put that created its key, which needs no check if nothing precedes it.
      const isFirstPut = previous === 0 && (flags & (FLAG.counters | FLAG.deletion)) === 0;
      if (!isFirstPut && !this.#isConsistent(address, previous, firstRevision)) return undefined;
      if (previous === 0) {
        batch.endKey();
        last = batch.count++;
        tombstoneBytes += deletionBytes(keyLength);
      } else keys.addOlder(firstSlot + last, previous);
      const liveBytes = (flags & FLAG.deletion) === 0 ? versionQuotaBytes + keyLength + valueLengthAt(words, word) : 0;
      this.liveBytes += previous === 0 ? liveBytes : liveBytes - this.#lastLiveBytes;
      this.#lastLiveBytes = liveBytes;
      // The version was copied into its block before its slot was known.
      words[word + headerWords.slot] = firstSlot + last;
      newest[last] = address;
      batch.lastFlags = flags;
      bytes += keyBytesPerWorkUnit / versionsPerWorkUnit + keyLength;
    }
    // Room for each key's tombstone is reserved, so that a delete never fails (S5).
    keys.reserveDeletionBytes(tombstoneBytes);
    return bytes;
  }

  /** Returns `previous` if both versions belong to the same key, and otherwise 0. */
  #ifSameKey(previous: VersionAddress, address: VersionAddress): VersionAddress {
    const { blocks } = this.#loaded;
    return haveSameKey(blocks.blockAt(previous), wordOffset(previous), blocks.blockAt(address), wordOffset(address))
      ? previous
      : 0;
  }

  /** `previous` is the key's newest version so far, or 0. */
  #isConsistent(address: VersionAddress, previous: VersionAddress, firstRevision: number): boolean {
    const { blocks } = this.#loaded;
    const version = blocks.at(address);
    const predecessor = previous === 0 ? undefined : blocks.at(previous);
    if (!isValidSuccessor(predecessor, version, this.#history.compactRevision, version.keyLength)) return false;
    // A key may begin with a tombstone if compaction removed its values but kept the deletion for watchers. Such a
    // tombstone must still be within the history.
    return previous !== 0 || version.version > 0 || version.modRevision >= firstRevision;
  }

  /** Attaches keys to their leases. Returns false if a lease does not exist. */
  #attach(leased: readonly KeySlot[]): boolean {
    for (const key of leased) {
      const slot = this.#lessor.slotOf(this.#index.keys.newest(key).lease);
      if (slot === NO_SLOT) return false;
      this.#lessor.attach(key, slot);
    }
    return true;
  }
}
