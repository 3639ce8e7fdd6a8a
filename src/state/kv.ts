/**
 * Keys and values: the semantics of put, delete and range (etcd server/storage/mvcc and apply). Every change passes through here: it
 * creates the version, moves the key between leases, and updates history and image. Checks come before effects; a caller that skips one
 * meets an assert, never a half-done command. Invariants: K2, K6, L5, L9.
 */
import { assert } from '../base/assert.ts';
import { byteString, emptyBytes } from '../base/bytes.ts';
import { extrasDataFormat } from '../base/data-format.ts';
import { NO_SLOT } from '../base/id-table.ts';
import { appended, type GrowingList } from '../base/pages.ts';
import { changesPerStep, keysPerStep, Pauses, type Steps } from '../base/steps.ts';
import { wordsAt } from './block.ts';
import { type Cause, causes } from './cause.ts';
import { type Compact, type DeleteRange, type LeaseId, NO_LEASE, type Put } from './command.ts';
import { Compaction } from './compaction.ts';
import { RecordSum } from './digest.ts';
import { copiesOf, isSmall, keyValueOf, madeOf } from './found.ts';
import { chargedVersionBytes, versionQuotaBytes } from './growth.ts';
import { History } from './history.ts';
import { ImageQueue } from './image-queue.ts';
import { type Interval, intervalOf, KeyIndex, type Page } from './key-index.ts';
import { KeyLoader } from './key-loader.ts';
import type { KeySlot, KeyVersion, VersionContent } from './key-version.ts';
import type { Lessor } from './lessor.ts';
import type { LoadedVersions } from './loaded-versions.ts';
import type { Numbers } from './numbers.ts';
import type { DeleteRangeResult, DoneResult, Found, PutResult, Refusal } from './outcome.ts';
import type { Recount } from './recount.ts';
import type { Revisions } from './revision.ts';
import { newList } from './version-list.ts';

/** A deterministic refusal from inside the machine; it becomes the refusal of an `Outcome`. */
export interface Refused {
  readonly type: 'refused';
  readonly refusal: Refusal;
}

export function refused(refusal: Refusal): Refused {
  return { type: 'refused', refusal };
}

/** To move a version takes this part of the time of a change. */
const movesPerChange = 8;
/** A deleted key leaves one tree and its lease, and enters another tree. */
const changesPerDeletion = 2;

export class Kv {
  readonly revisions: Revisions;
  readonly index: KeyIndex;
  readonly history: History;
  /** Version records for the image, and their sum. */
  readonly records = new ImageQueue();
  /** Sum over the version records removed by sweeps; with that of the existing ones, it covers all versions ever written. */
  readonly swept = new RecordSum();
  readonly compaction: Compaction;
  /** The current or last recount. */
  recount: Recount | undefined;
  /** Keys that a read looks at, and changes that a command makes, between two pauses. Tests lower them. */
  keysPerStep = keysPerStep;
  changesPerStep = changesPerStep;
  readonly #lessor: Lessor;
  readonly #numbers: Numbers;
  #contentBytes = 0;
  #versionCount = 0;

  constructor(revisions: Revisions, lessor: Lessor, numbers: Numbers, seed?: number) {
    this.revisions = revisions;
    this.index = new KeyIndex(lessor.keys, seed);
    this.history = new History(lessor.keys, revisions);
    this.compaction = new Compaction(this);
    this.#lessor = lessor;
    this.#numbers = numbers;
  }

  /** Quota bytes of keys, values and their history. */
  get sizeBytes(): number {
    return this.#contentBytes + this.#versionCount * versionQuotaBytes;
  }

  /** What an answer with all keys and their history counts, as `answerBytesOf` does. */
  get answerBytes(): number {
    return this.#contentBytes + this.#versionCount * chargedVersionBytes;
  }

  /** Length of a key's value; 0 without one. */
  valueBytes(key: Uint8Array): number {
    return this.index.live(key)?.valueLength ?? 0;
  }

  // ── checks ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Whether the put names an unknown lease. It may name none. */
  namesUnknownLease(put: Put): boolean {
    return put.lease !== NO_LEASE && this.#lessor.slotOf(put.lease) === NO_SLOT;
  }

  /** Whether a put requires an existing key (`ignore_value`, `ignore_lease`). */
  needsKey(put: Put): boolean {
    return put.ignoreValue || put.ignoreLease;
  }

  /** Whether a put requires an existing key, and the key is missing. */
  lacksKey(put: Put): boolean {
    return this.needsKey(put) && this.index.live(put.key) === undefined;
  }

  // ── effects ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Executes a checked put: its lease is known, and its key exists if required. */
  put(put: Put, { newest, hash } = this.index.seek(put.key)): PutResult {
    const before = newest !== undefined && newest.version > 0 ? newest : undefined;
    assert(before !== undefined || !this.needsKey(put), 'K6: a put that keeps value or lease was checked');
    const lease = put.ignoreLease && before !== undefined ? before.lease : put.lease;
    const slot = lease === NO_LEASE ? NO_SLOT : this.#lessor.slotOf(lease);
    assert(lease === NO_LEASE || slot !== NO_SLOT, 'L9: a key is attached only to a lease that lives');
    const modRevision = this.revisions.writing;
    const content: VersionContent = {
      key: put.key,
      modRevision,
      sub: this.revisions.nextSub(),
      createRevision: before === undefined ? modRevision : before.createRevision,
      version: before === undefined ? 1 : before.version + 1,
      value: put.ignoreValue && before !== undefined ? before.valueBytes : put.value,
      lease,
    };
    const version = this.#add(newest, content, hash);
    this.#lessor.move(version.slot, slot);
    this.#record(version);
    if (!put.prevKv || before === undefined) return { type: 'put', prevKv: undefined };
    if (isSmall([before])) return { type: 'put', prevKv: keyValueOf(before) };
    return madeOf({ type: 'put' }, 'prevKv', { versions: [before], withValues: true });
  }

  /** Deletes the keys of the request's range, in byte order. */
  *deletingRange(request: DeleteRange): Steps<DeleteRangeResult> {
    let before: KeyVersion[] | GrowingList<KeyVersion> = [];
    let deleted = 0;
    let rest: Interval | undefined = intervalOf(byteString(request.key), byteString(request.rangeEnd));
    while (rest !== undefined) {
      const page: Page = this.index.livePage(rest, Math.ceil(this.changesPerStep / changesPerDeletion));
      for (const version of page.versions) {
        if (request.prevKv) before = appended(before, version, newList);
        this.delete(version);
      }
      deleted += page.versions.length;
      rest = page.rest;
      if (rest !== undefined) yield true;
    }
    const found: Found = { versions: before, withValues: true };
    if (isSmall(before)) return { type: 'deleteRange', deleted, prevKvs: copiesOf(found) };
    return madeOf({ type: 'deleteRange', deleted }, 'prevKvs', found);
  }

  /** Deletes one live key, whose newest version this is. The cause is written once all members can read it. */
  delete(newest: KeyVersion, cause: Cause = causes.deleted, lease: LeaseId = NO_LEASE): void {
    const isNoted = this.#numbers.get('format') >= extrasDataFormat;
    const content: VersionContent = {
      key: newest.keyBytes,
      modRevision: this.revisions.writing,
      sub: this.revisions.nextSub(),
      createRevision: isNoted ? cause : causes.unknown,
      version: 0,
      value: emptyBytes,
      lease: isNoted ? lease : NO_LEASE,
    };
    this.#lessor.move(newest.slot, NO_SLOT);
    this.#record(this.#add(newest, content));
  }

  /** Adds the only change of the revision that a bump has moved to. */
  addMarker(marker: VersionContent): void {
    this.#record(this.#add(undefined, marker));
  }

  /** Removes the oldest `count` versions of a key from memory and image. */
  forget(slot: KeySlot, count: number): void {
    for (let i = 0; i < count; i++) {
      const version = this.index.keys.versionAt(slot, i);
      this.recount?.swept(version);
      this.records.removeVersion(version, this.swept);
      this.#contentBytes -= version.keyLength + version.valueLength;
    }
    this.#versionCount -= count;
    this.index.forget(slot, count);
  }

  /** Gives the memory of forgotten versions back. */
  *tidying(): Steps<void> {
    const { keys } = this.index;
    const pauses = new Pauses(this.changesPerStep * movesPerChange);
    for (let block = keys.blocks.sparse(); block !== undefined; block = keys.blocks.sparse()) {
      for (const from of keys.blocks.placesIn(block)) {
        const to = keys.blocks.move(from);
        const version = keys.blocks.at(to);
        keys.moved(version.slot, from, to);
        this.history.moved(version, to);
        // A kilobyte is as much work as a version.
        if (pauses.due(1 + (wordsAt(version.block, version.at) >>> 8))) yield true;
      }
      keys.blocks.drop(block);
    }
  }

  /** Compacts; `touched` is 1. Sweeps remove versions later. */
  compact({ revision }: Compact): DoneResult | Refused {
    const refusal = this.compaction.compact(revision);
    return refusal === undefined ? { type: 'done', touched: 1 } : refused(refusal);
  }

  #record(version: KeyVersion): void {
    this.records.putVersion(version);
  }

  /** Adds the newest version of a key, after `before` if it has any. */
  #add(before: KeyVersion | undefined, content: VersionContent, hash?: number): KeyVersion {
    const place = this.index.append(before, content, this.revisions.compacted, hash);
    this.history.append(content, place);
    const version = this.index.keys.blocks.at(place);
    this.#contentBytes += content.key.length + content.value.length;
    this.#versionCount += 1;
    return version;
  }

  /** Takes over the versions of an image, and their sum. Returns false if they do not fit together. Steps as those of `KeyLoader`. */
  *restoring(loaded: LoadedVersions, sum: RecordSum): Generator<number, boolean> {
    const loader = new KeyLoader(loaded, this.history, this.index, this.#lessor);
    if (!(yield* loader.loading(this.compaction.start))) return false;
    this.#contentBytes = loaded.contentBytes;
    this.#versionCount = loaded.count;
    this.records.sum.addSum(sum);
    if (!this.history.isWhole) return false;
    return this.compaction.stands;
  }
}
