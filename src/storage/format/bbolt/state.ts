/**
 * Extracts the state from an etcd database: the leases, the users, and either the newest value of each key (`versions`)
 * or all that compaction has kept (`history`). A key whose lease is missing is kept without a lease, as etcd does at
 * its next start.
 *
 * The bucket `key` has one item per *change*, a put or a deletion, in the order of revision and sub-revision. An
 * *index* here is the position of an item in that bucket.
 */
import { leasesMax, leaseTtlSecondsMax } from '../../../base/limits.ts';
import { type LeaseId, NO_LEASE } from '../../../core/store/commands/command.ts';
import type { KeyValue } from '../../../core/store/commands/outcome.ts';
import type { KeyVersion } from '../../../core/store/mvcc/memory/key-version.ts';
import { createDetachedVersion } from '../../../core/store/mvcc/memory/version-writer.ts';
import type { AuthRecord } from '../../../core/store/records/auth-record.ts';
import { readAuth } from './auth-records.ts';
import { NewestChanges } from './newest-changes.ts';
import { type EtcdFile, EtcdFileError } from './reader.ts';
import { lockTtlItem, type RevisionKey, readKeyValue, readLease, readRevisionKey } from './records.ts';

export interface RestoredLease {
  readonly id: LeaseId;
  readonly grantedMs: number;
  /** The remaining TTL at the last checkpoint, or 0 for the full TTL. */
  readonly remainingMs: number;
  /** Whether the lease is key-bound. */
  readonly withKeys: boolean;
}

type EtcdChange = RevisionKey & { readonly index: number; readonly kv: KeyValue };

export class EtcdState {
  readonly revision: number = 1;
  /** -1 if it was never compacted. */
  readonly compactRevision: number = -1;
  /** The position of the last applied entry. etcd 3.4 stores no term. */
  readonly appliedIndex: number = 0;
  readonly appliedTerm: number | undefined;
  readonly keyCount: number;
  /** The longest TTL that a lock has had, or 0 if the file does not say. */
  readonly lockTtlMs: number = 0;
  readonly #file: EtcdFile;
  readonly #seed: number;
  /** For each item of the `key` bucket, 1 if it is the newest version of a live key. */
  readonly #isNewest: Uint8Array;
  readonly #leases = new Map<LeaseId, RestoredLease>();

  /** `seed` is a uint32 for hashing keys. It does not affect the result. */
  constructor(file: EtcdFile, seed = 0) {
    this.#file = file;
    this.#seed = seed;
    for (const { value } of file.items('lease')) this.#addLease(value);
    // Find the last change of each key. Only its index is kept, and `versions` reads the item again.
    const newest = new NewestChanges(seed);
    let changes = 0;
    for (const { key, value } of file.items('key')) {
      const index = changes++;
      const { revision, isDeletion } = requireValid(readRevisionKey(key), 'a revision');
      this.revision = revision;
      // `etcdutl snapshot restore --bump-revision` records the new revision with an empty value. It also marks that
      // revision as compacted, so `history` expects no change there.
      if (value.length === 0) continue;
      const kv = requireValid(readKeyValue(value), `the change at revision ${revision}`);
      newest.record(kv.key, isDeletion ? 'deletion' : index);
    }
    this.keyCount = newest.keyCount;
    this.#isNewest = new Uint8Array(changes);
    for (const index of newest.indexes()) this.#isNewest[index] = 1;
    for (const { key, value } of file.items('meta')) {
      const name = key.toString('latin1');
      if (name === 'consistent_index' && value.length === 8) this.appliedIndex = Number(value.readBigUInt64BE());
      if (name === 'term' && value.length === 8) this.appliedTerm = Number(value.readBigUInt64BE());
      if (name === lockTtlItem && value.length === 8) {
        this.lockTtlMs = Math.min(Number(value.readBigUInt64BE()), leaseTtlSecondsMax * 1_000);
      }
      // A compaction that is only scheduled counts too, because etcd may have removed a part of its versions.
      if (/^(scheduled|finished)CompactRev$/.test(name)) {
        this.compactRevision = Math.max(this.compactRevision, readRevisionKey(value)?.revision ?? 0);
      }
    }
    this.revision = Math.max(this.revision, this.compactRevision);
  }

  /** Users and roles; none if there never were any. */
  auth(): readonly AuthRecord[] {
    return requireValid(readAuth(this.#file), 'a user or role');
  }

  /** Ascending by id. */
  leases(): Iterable<RestoredLease> {
    return [...this.#leases.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** The newest version of each key that has a value, in the order in which they were written. */
  *versions(): Generator<KeyVersion> {
    let index = 0;
    for (const item of this.#file.items('key')) {
      if (this.#isNewest[index++] !== 1) continue;
      const { revision: modRevision, sub } = requireValid(readRevisionKey(item.key), 'a revision');
      const kv = requireValid(readKeyValue(item.value), `the change at revision ${modRevision}`);
      const { key, createRevision, version, value } = kv;
      const lease = this.#leases.has(kv.lease) ? kv.lease : NO_LEASE;
      yield createDetachedVersion({ key, modRevision, sub, createRevision, version, value, lease });
    }
  }

  /**
   * The versions that remain when the last compaction is complete, oldest first: the value that each key had at the
   * compacted revision, and all changes from that revision on. Throws if a later revision is missing. With a
   * compaction at revision 5, and positions written as revision.sub:
   *
   *     2.0  put a    dropped, because 3.1 has replaced it
   *     3.1  put a    kept at its position, because it is the value of `a` at revision 5
   *     5.2  put b    kept as 5.0, if etcd has removed 5.0 and 5.1
   *     6.0  put a    kept, like every later change
   *
   * From the compacted revision on, the store finds a change by counting, so it allows no gap in the sub-revisions.
   */
  *history(): Generator<KeyVersion> {
    const isValueAtCompaction = this.#findValuesAtCompaction();
    // The revision whose changes are being numbered. The first is the compacted one, or 1 if there is none.
    let current = Math.max(1, this.compactRevision);
    let nextSub = 0;
    for (const change of this.#changes()) {
      const { index, revision } = change;
      if (revision < this.compactRevision && isValueAtCompaction[index] !== 1) continue;
      if (revision < current) {
        // A value from before the compaction.
        yield this.#toVersion(change, change.sub);
        continue;
      }
      if (revision > current + 1) throw new EtcdFileError(`its history lacks revision ${current + 1}`);
      if (revision > current) nextSub = 0;
      current = revision;
      yield this.#toVersion(change, nextSub++);
    }
    if (current < this.revision) throw new EtcdFileError(`its history lacks revision ${current + 1}`);
  }

  #toVersion({ index, revision, isDeletion, kv }: EtcdChange, sub: number): KeyVersion {
    // Only a key's newest version attaches it to a lease. An older one merely records the lease that it had then.
    const lease = this.#isNewest[index] === 1 && !this.#leases.has(kv.lease) ? NO_LEASE : kv.lease;
    // Version 0 marks a tombstone.
    return createDetachedVersion({ ...kv, modRevision: revision, sub, lease, version: isDeletion ? 0 : kv.version });
  }

  /** Like `#isNewest`, but as of the compacted revision, including its own changes. */
  #findValuesAtCompaction(): Uint8Array {
    const newest = new NewestChanges(this.#seed);
    for (const { index, revision, isDeletion, kv } of this.#changes()) {
      if (revision > this.compactRevision) break;
      newest.record(kv.key, isDeletion ? 'deletion' : index);
    }
    const isKept = new Uint8Array(this.#isNewest.length);
    for (const index of newest.indexes()) isKept[index] = 1;
    return isKept;
  }

  *#changes(): Generator<EtcdChange> {
    let index = -1;
    for (const { key, value } of this.#file.items('key')) {
      index++;
      if (value.length === 0) continue;
      const { revision, sub, isDeletion } = requireValid(readRevisionKey(key), 'a revision');
      yield {
        index,
        revision,
        sub,
        isDeletion,
        kv: requireValid(readKeyValue(value), `the change at revision ${revision}`),
      };
    }
  }

  #addLease(value: Buffer): void {
    const { id, ttlSeconds, remainingSeconds, withKeys } = requireValid(readLease(value), 'a lease');
    if (this.#leases.size === leasesMax) throw new EtcdFileError(`it has more than ${leasesMax} leases`);
    const ttl = Math.min(Math.max(ttlSeconds, 1), leaseTtlSecondsMax);
    const remaining = Math.min(Math.max(remainingSeconds, 0), ttl);
    this.#leases.set(id, { id, grantedMs: ttl * 1000, remainingMs: remaining * 1000, withKeys });
  }
}

function requireValid<T>(value: T | undefined, description: string): T {
  if (value === undefined) throw new EtcdFileError(`${description} in it cannot be read`);
  return value;
}
