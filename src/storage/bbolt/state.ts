/**
 * Extracts the current state from an etcd database: the newest value of each key, the leases, and the users. History is omitted. A key
 * whose lease is missing is detached, as etcd does at its next start.
 */
import { leasesMax, leaseTtlSecondsMax } from '../../base/limits.ts';
import type { AuthRecord } from '../../state/auth/codec.ts';
import { type LeaseId, NO_LEASE } from '../../state/commands/command.ts';
import type { KeyVersion } from '../../state/mvcc/memory/key-version.ts';
import { createDetachedVersion } from '../../state/mvcc/memory/version-writer.ts';
import { readAuth } from './auth-records.ts';
import { NewestChanges } from './newest-changes.ts';
import { type EtcdFile, EtcdFileError } from './reader.ts';
import { readKeyValue, readLease, readRevisionKey } from './records.ts';

export interface RestoredLease {
  readonly id: LeaseId;
  readonly grantedMs: number;
  /** The remaining TTL at the last checkpoint, or 0 for the full TTL. */
  readonly remainingMs: number;
  /** Whether the lease is revoked with its last key. */
  readonly withKeys: boolean;
}

export class EtcdState {
  readonly revision: number = 1;
  readonly #file: EtcdFile;
  /** For each item of the `key` bucket, 1 if it is the newest version of a live key. */
  readonly #isNewest: Uint8Array;
  readonly #leases = new Map<LeaseId, RestoredLease>();

  /** `seed` is a uint32 for hashing keys. It does not affect the result. */
  constructor(file: EtcdFile, seed = 0) {
    this.#file = file;
    for (const { value } of file.items('lease')) this.#addLease(value);
    const newest = new NewestChanges(seed);
    let changes = 0;
    for (const { key, value } of file.items('key')) {
      const index = changes++;
      const { revision, isDeletion } = requireValid(readRevisionKey(key), 'a revision');
      this.revision = revision;
      // `etcdutl snapshot restore --bump-revision` records the new revision with an empty value.
      if (value.length === 0) continue;
      const kv = requireValid(readKeyValue(value), `the change at revision ${revision}`);
      newest.record(kv.key, isDeletion ? 'deletion' : index);
    }
    this.#isNewest = new Uint8Array(changes);
    for (const index of newest.indexes()) this.#isNewest[index] = 1;
    for (const { key, value } of file.items('meta')) {
      if (!/^(scheduled|finished)CompactRev$/.test(key.toString('latin1'))) continue;
      this.revision = Math.max(this.revision, readRevisionKey(value)?.revision ?? 0);
    }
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
