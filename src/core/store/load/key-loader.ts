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
import { isTombstone, type KeySlot, type KeyVersion } from '../mvcc/memory/key-version.ts';
import { isBefore, type Position } from '../mvcc/revision.ts';
import { versionQuotaBytes } from '../quota.ts';
import { KeyBatch } from './key-batch.ts';
import { KeyMerge } from './key-merge.ts';
import type { LoadedVersions } from './loaded-versions.ts';
import { runBytes, type VersionRun } from './version-run.ts';

const workPerStep = 100;
/** The work units of assigning a version to its key. */
const workPerVersion = 1 / 2;
const workPerKeyByte = 1 / 512;
/** Each version ends at most one key, and the last step also ends the last key. */
const keysPerStepMax = workPerStep / workPerVersion + 1;
/** Appends per item of `visitInSteps`. The first are slow until V8 has compiled them, and would overrun a step. */
const warmChangesPerItem = 32;
const coldChangesPerItem = 4;
const NO_ADDRESS: VersionAddress = 0;

export class KeyLoader {
  /** What the keys' current values count against the quota. */
  liveBytes = 0;
  readonly #loaded: LoadedVersions;
  readonly #history: History;
  readonly #index: KeyIndex;
  readonly #lessor: LeaseAttachments;
  /** Number of versions not yet assigned to a key. */
  #remaining: number;
  /** The newest version so far of the key that the merge has reached. That key will get the batch's next slot. */
  #newest: VersionAddress = NO_ADDRESS;
  /** The keys before it that are not in the index yet. */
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
    // The run must have no hole from its first change on. Only the history can tell if that change continues the
    // previous run and starts a revision, so it is appended alone.
    if (run.contiguousFrom > first || !this.#history.isNext(change, change.keyLength)) return false;
    this.#history.append(change, change.keyLength, address);
    yield* visitInSteps(
      first + 1,
      addresses.length,
      (from, to) => this.#history.restore(run, from, to),
      this.#changesPerItem,
    );
    this.#changesPerItem = warmChangesPerItem;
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
    const { blocks } = this.#loaded;
    let work = 0;
    for (; this.#remaining > 0 && work < workPerStep; this.#remaining--) {
      const address = merge.next();
      if (!this.#addVersion(address, firstRevision)) return undefined;
      work += workPerVersion + workPerKeyByte * keyLengthAt(blocks.blockAt(address).words, wordOffset(address));
    }
    if (this.#remaining === 0) this.#endKey();
    const batch = this.#batch;
    assert(batch.count <= keysPerStepMax, 'K2: the keys of a step must fit in one batch');
    this.#index.restore(batch);
    if (!this.#attach(batch.leased)) return undefined;
    batch.clear();
    return work;
  }

  /**
   * Adds a version, which continues the current key or begins the next. Returns false if it is inconsistent. It reads
   * the blocks directly, so that the usual version needs no object.
   */
  #addVersion(address: VersionAddress, firstRevision: number): boolean {
    const { blocks } = this.#loaded;
    const block = blocks.blockAt(address);
    const word = wordOffset(address);
    const previous = this.#newest;
    if (previous !== NO_ADDRESS && haveSameKey(blocks.blockAt(previous), wordOffset(previous), block, word)) {
      if (!this.#mayFollow(blocks.at(previous), blocks.at(address))) return false;
      this.#index.keys.addOlder(this.#batch.nextSlot, previous);
    } else {
      const isValid = isFirstPut(flagsAt(block.words, word)) || this.#mayBeginKey(blocks.at(address), firstRevision);
      if (!isValid) return false;
      if (previous !== NO_ADDRESS) this.#endKey();
    }
    // Its key is now the current one, which gets the next slot. That was unknown when the version was copied.
    block.words[word + headerWords.slot] = this.#batch.nextSlot;
    this.#newest = address;
    return true;
  }

  /** Adds the current key to the batch, once it has all its versions. */
  #endKey(): void {
    const { words } = this.#loaded.blocks.blockAt(this.#newest);
    const word = wordOffset(this.#newest);
    const flags = flagsAt(words, word);
    const keyLength = keyLengthAt(words, word);
    this.#batch.add(this.#newest, flags);
    if ((flags & FLAG.deletion) === 0) this.liveBytes += versionQuotaBytes + keyLength + valueLengthAt(words, word);
    // Room for each key's tombstone is reserved, so that a delete never fails (S5).
    this.#index.keys.reserveDeletionBytes(deletionBytes(keyLength));
  }

  #mayFollow(previous: KeyVersion | undefined, version: KeyVersion): boolean {
    return isValidSuccessor(previous, version, this.#history.compactRevision, version.keyLength);
  }

  /**
   * A key may begin with a tombstone if compaction removed its values but kept the deletion for watchers. Such a
   * tombstone must still be within the history.
   */
  #mayBeginKey(version: KeyVersion, firstRevision: number): boolean {
    return this.#mayFollow(undefined, version) && (!isTombstone(version) || version.modRevision >= firstRevision);
  }

  /** Attaches keys to their leases. Returns false if a lease does not exist. */
  #attach(leased: readonly KeySlot[]): boolean {
    for (const keySlot of leased) {
      const leaseSlot = this.#lessor.slotOf(this.#index.keys.newest(keySlot).lease);
      if (leaseSlot === NO_SLOT) return false;
      this.#lessor.attach(keySlot, leaseSlot);
    }
    return true;
  }
}

/** A put without stored counters has created its key, and is always consistent as the key's first version. */
function isFirstPut(flags: number): boolean {
  return (flags & (FLAG.counters | FLAG.deletion)) === 0;
}
