/**
 * The multi-version key-value store, the counterpart of etcd's server/storage/mvcc.
 *
 * Every put or delete appends an immutable version, identified by its revision and by `sub`, its number within that
 * revision. The field `version` counts the puts since the key's creation, and is 0 in the tombstone that a delete
 * appends. Unlike in etcd, all retained versions are in memory, so reads never touch the disk:
 *
 * - `Blocks` stores the versions off-heap and gives each a 32-bit address.
 * - `KeyTable` gives each key a slot and lists the addresses of its versions.
 * - `KeyIndex` maps keys to slots, by hash for point lookups and by B+tree for ranges.
 * - `History` lists the addresses in revision order, for watchers.
 * - `Compaction` decides which old versions to remove.
 *
 * All writes go through `KvStore`, which updates these structures, attaches keys to leases and queues the backend
 * records. Callers must validate a request first. An invalid one fails an assertion before anything changes.
 * Invariants: K2 (one revision per modifying command), K6 (exact reads at retained revisions), L5 (revokes delete keys
 * atomically), L9 (the last put determines the lease).
 */
import { assert } from '../../../base/assert.ts';
import { emptyBytes } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import { appendToList, type GrowingList } from '../../../base/collections/paged-list.ts';
import { extrasDataFormat } from '../../../base/data-format.ts';
import { changesPerStep, keysPerStep, PauseCounter, type Steps } from '../../../base/steps.ts';
import { type Compact, type DeleteRange, type LeaseId, NO_LEASE, type Put } from '../commands/command.ts';
import type { DeleteRangeResult, DoneResult, PutResult, RejectionReason, VersionRefs } from '../commands/outcome.ts';
import type { LeaseAttachments } from '../leases.ts';
import { KeyLoader } from '../load/key-loader.ts';
import type { LoadedVersions } from '../load/loaded-versions.ts';
import { chargedVersionBytes, quotaSize, versionQuotaBytes } from '../quota.ts';
import { RecordSum } from '../records/record-sum.ts';
import { WriteQueue } from '../records/write-queue.ts';
import type { Scalars } from '../scalars.ts';
import { TeamUsage } from '../team-usage.ts';
import { Compaction } from './compaction.ts';
import { type DeleteCause, deleteCauses } from './delete-cause.ts';
import { History } from './history.ts';
import { type Interval, KeyIndex, type Page, requestInterval } from './key-index.ts';
import { wordsAt } from './memory/block.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { KeySlot, KeyVersion, VersionContent } from './memory/key-version.ts';
import { newVersionList } from './memory/version-list.ts';
import type { MemoryCheck } from './memory-check.ts';
import { isSmallResult, toKeyValue, toKeyValues, withLazyKvs } from './results.ts';
import type { Revisions } from './revision.ts';

/** A deterministic error from the state machine. It becomes a failed `Outcome`. */
export interface Rejection {
  readonly type: 'rejected';
  readonly reason: RejectionReason;
}

export function rejectWith(reason: RejectionReason): Rejection {
  return { type: 'rejected', reason };
}

/** Steps are sized in changes (small puts). Moving this many versions during defragmentation costs as much as one. */
const movesPerChange = 8;
/** A deletion costs more because the key moves between trees and is detached from its lease. */
const changesPerDeletion = 2;

export class KvStore {
  readonly revisions: Revisions;
  readonly index: KeyIndex;
  readonly history: History;
  /** Pending backend writes, and the sum of the hashes of all retained versions, which goes into the state digest. */
  readonly records = new WriteQueue();
  /** The sum of the hashes of all versions removed by sweeps. HashKV includes them. */
  readonly swept = new RecordSum();
  readonly compaction: Compaction;
  readonly teamUsage: TeamUsage;
  /** The current or most recent scan for versions that were corrupted in memory. */
  memoryCheck: MemoryCheck | undefined;
  /** Step sizes for reads and writes. Tests lower them. */
  keysPerStep = keysPerStep;
  changesPerStep = changesPerStep;
  readonly #lessor: LeaseAttachments;
  readonly #scalars: Scalars;
  #contentBytes = 0;
  #versionCount = 0;
  #liveBytes = 0;

  constructor(keys: KeyTable, revisions: Revisions, lessor: LeaseAttachments, scalars: Scalars, seed?: number) {
    this.revisions = revisions;
    this.index = new KeyIndex(keys, seed);
    this.history = new History(this.index, revisions);
    this.compaction = new Compaction(this);
    this.teamUsage = new TeamUsage(this.index);
    this.#lessor = lessor;
    this.#scalars = scalars;
  }

  /** What all versions count against the quota: their keys and values, and a fixed overhead each. */
  get sizeBytes(): number {
    return this.#contentBytes + this.#versionCount * versionQuotaBytes;
  }

  /** The part of `sizeBytes` that is the current value of a key, and so cannot be compacted. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** The total `responseSize` of all versions, which is an upper bound for any range. */
  get responseBytes(): number {
    return this.#contentBytes + this.#versionCount * chargedVersionBytes;
  }

  valueBytes(key: Uint8Array): number {
    return this.index.live(key)?.valueLength ?? 0;
  }

  // ── checks ──

  isLeaseMissing(put: Put): boolean {
    return put.lease !== NO_LEASE && this.#lessor.slotOf(put.lease) === NO_SLOT;
  }

  /** Whether a put requires an existing key (`ignore_value`, `ignore_lease`). */
  needsKey(put: Put): boolean {
    return put.ignoreValue || put.ignoreLease;
  }

  isKeyMissing(put: Put): boolean {
    return this.needsKey(put) && this.index.live(put.key) === undefined;
  }

  // ── effects ──

  /**
   * Applies a validated put: its lease must exist, and so must its key if `needsKey`. A caller that has just looked the
   * key up can pass the result, which saves a second lookup.
   */
  put(put: Put, { newest, hash } = this.index.seek(put.key)): PutResult {
    const previous = newest !== undefined && newest.version > 0 ? newest : undefined;
    assert(previous !== undefined || !this.needsKey(put), 'K6: the key must exist for ignore_value or ignore_lease');
    const lease = put.ignoreLease && previous !== undefined ? previous.lease : put.lease;
    const leaseSlot = lease === NO_LEASE ? NO_SLOT : this.#lessor.slotOf(lease);
    assert(lease === NO_LEASE || leaseSlot !== NO_SLOT, 'L9: the lease of a put must exist');
    const modRevision = this.revisions.pending;
    const content: VersionContent = {
      key: put.key,
      modRevision,
      sub: this.revisions.allocateSub(),
      createRevision: previous === undefined ? modRevision : previous.createRevision,
      version: previous === undefined ? 1 : previous.version + 1,
      value: put.ignoreValue && previous !== undefined ? previous.valueBytes : put.value,
      lease,
    };
    const version = this.#add(newest, content, hash);
    if (leaseSlot === NO_SLOT) this.#lessor.detach(version.slot);
    else this.#lessor.attach(version.slot, leaseSlot);
    this.records.putVersion(version);
    if (!put.prevKv || previous === undefined) return { type: 'put', prevKv: undefined };
    if (isSmallResult([previous])) return { type: 'put', prevKv: toKeyValue(previous) };
    return withLazyKvs({ type: 'put' }, 'prevKv', { versions: [previous], withValues: true });
  }

  /** Deletes the keys of the request's range, in byte order. */
  *deleteRange(request: DeleteRange): Steps<DeleteRangeResult> {
    let previous: KeyVersion[] | GrowingList<KeyVersion> = [];
    let deleted = 0;
    let rest: Interval | undefined = requestInterval(request);
    while (rest !== undefined) {
      const page: Page = this.index.livePage(rest, Math.ceil(this.changesPerStep / changesPerDeletion));
      for (const version of page.versions) {
        if (request.prevKv) previous = appendToList(previous, version, newVersionList);
        this.delete(version);
      }
      deleted += page.versions.length;
      rest = page.rest;
      if (rest !== undefined) yield;
    }
    const found: VersionRefs = { versions: previous, withValues: true };
    if (isSmallResult(previous)) return { type: 'deleteRange', deleted, prevKvs: toKeyValues(found) };
    return withLazyKvs({ type: 'deleteRange', deleted }, 'prevKvs', found);
  }

  /**
   * Deletes a live key, given its newest version. The tombstone stores the cause in place of a create revision, and the
   * lease whose end deleted the key. In an older data format, it must have neither.
   */
  delete(newest: KeyVersion, cause: DeleteCause = deleteCauses.deleted, lease: LeaseId = NO_LEASE): void {
    const recordsCause = this.#scalars.get('format') >= extrasDataFormat;
    const content: VersionContent = {
      key: newest.keyBytes,
      modRevision: this.revisions.pending,
      sub: this.revisions.allocateSub(),
      createRevision: recordsCause ? cause : deleteCauses.unknown,
      version: 0,
      value: emptyBytes,
      lease: recordsCause ? lease : NO_LEASE,
    };
    this.#lessor.detach(newest.slot);
    this.records.putVersion(this.#add(newest, content));
  }

  /**
   * A `skip` or `bump` command moves to a revision without changing a key, but the history needs a change in the
   * revision that it moves to. This adds one: a tombstone of a key that does not exist (see `skip.ts`).
   */
  addMarker(marker: VersionContent): void {
    this.records.putVersion(this.#add(this.index.seek(marker.key).newest, marker));
  }

  /** Removes the oldest `count` versions of a key from memory and from the backend. */
  removeOldest(slot: KeySlot, count: number): void {
    for (let i = 0; i < count; i++) {
      const version = this.index.keys.versionAt(slot, i);
      this.memoryCheck?.onSwept(version);
      this.teamUsage.onSwept(version);
      this.records.removeVersion(version, this.swept);
      this.#contentBytes -= version.keyLength + version.valueLength;
    }
    this.#versionCount -= count;
    this.index.removeOldest(slot, count);
  }

  /** Moves the remaining versions out of mostly freed blocks, and releases those blocks. */
  *defragment(): Steps<void> {
    const { keys } = this.index;
    const { blocks } = keys;
    const pauses = new PauseCounter(this.changesPerStep * movesPerChange);
    for (let sparse = blocks.closeNextSparse(); sparse !== undefined; sparse = blocks.closeNextSparse()) {
      for (const from of blocks.addressesIn(sparse)) {
        const to = blocks.move(from);
        const version = blocks.at(to);
        keys.onMoved(version.slot, from, to);
        this.history.onMoved(version, to);
        // Each KiB copied counts as one more version.
        if (pauses.due(1 + (wordsAt(version.block, version.at) >>> 8))) yield;
      }
      blocks.drop(sparse);
    }
  }

  /** Advances the compacted revision. Sweeps remove the versions later. */
  compact({ revision }: Compact): DoneResult | Rejection {
    const reason = this.compaction.compact(revision);
    return reason === undefined ? { type: 'done', touched: 1 } : rejectWith(reason);
  }

  /** Adds a version to a key. `previous` is its current newest version, if any. */
  #add(previous: KeyVersion | undefined, content: VersionContent, hash?: number): KeyVersion {
    if (previous !== undefined && previous.version > 0) this.#liveBytes -= quotaSize(previous);
    if (content.version > 0) this.#liveBytes += versionQuotaBytes + content.key.length + content.value.length;
    const address = this.index.append(previous, content, this.revisions.compacted, hash);
    this.history.append(content, content.key.length, address);
    const version = this.index.keys.blocks.at(address);
    this.#contentBytes += content.key.length + content.value.length;
    this.#versionCount += 1;
    this.teamUsage.onAdded(version, previous);
    return version;
  }

  /** Adopts loaded versions and the sum of their hashes. Returns false if they are inconsistent. Yields work units. */
  *restore(loaded: LoadedVersions, sum: RecordSum): Generator<number, boolean> {
    const loader = new KeyLoader(loaded, this.history, this.index, this.#lessor);
    if (!(yield* loader.load(this.compaction.start))) return false;
    this.#contentBytes = loaded.contentBytes;
    this.#versionCount = loaded.count;
    this.#liveBytes = loader.liveBytes;
    this.records.sum.addSum(sum);
    if (!this.history.isComplete) return false;
    return this.compaction.matchesLoadedHistory();
  }
}
