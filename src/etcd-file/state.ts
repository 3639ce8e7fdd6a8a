/**
 * The present state in a file of etcd: the newest value of each key, and the leases. Owns what leasehold takes over of them. History is
 * left out, and so are leases that a key names but the file does not have, as etcd forgets them at its next start.
 */
import { leasesMax, leaseTtlSecondsMax } from '../base/limits.ts';
import type { AuthRecord } from '../state/auth/codec.ts';
import { type LeaseId, NO_LEASE } from '../state/command.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { loneVersion } from '../state/version-writer.ts';
import { readAuth } from './auth-records.ts';
import { NewestChanges } from './newest-changes.ts';
import { type EtcdFile, EtcdFileDamage } from './reader.ts';
import { readKeyValue, readLease, readRevisionKey } from './records.ts';

/** A lease, and what was left of it: 0 if nothing was recorded. */
export interface EtcdLease {
  readonly id: LeaseId;
  readonly grantedMs: number;
  readonly remainingMs: number;
  readonly withKeys: boolean;
}

export class EtcdState {
  readonly #file: EtcdFile;
  /** 1 for each change, in the order of the file, that is the newest of a key with a value. */
  readonly #isNewest: Uint8Array;
  readonly #leases = new Map<LeaseId, EtcdLease>();
  #revision = 1;

  /** `seed` as for `HashedSlots`. */
  constructor(file: EtcdFile, seed = 0) {
    this.#file = file;
    for (const { value } of file.items('lease')) this.#addLease(value);
    const newest = new NewestChanges(seed);
    let changes = 0;
    for (const { key, value } of file.items('key')) {
      const at = changes++;
      const { revision, isDeletion } = readOr(readRevisionKey(key), 'a revision');
      this.#revision = revision;
      // Of a revision that was raised by a restore there is only the number.
      if (value.length === 0) continue;
      newest.note(readOr(readKeyValue(value), `the change at revision ${revision}`).key, isDeletion ? 'deletion' : at);
    }
    this.#isNewest = new Uint8Array(changes);
    for (const at of newest.indexes()) this.#isNewest[at] = 1;
    for (const { key, value } of file.items('meta')) {
      if (!/^(scheduled|finished)CompactRev$/.test(key.toString('latin1'))) continue;
      this.#revision = Math.max(this.#revision, readRevisionKey(value)?.revision ?? 0);
    }
  }

  /** The store's newest revision. */
  get revision(): number {
    return this.#revision;
  }

  /** Users and roles; none if there never were any. */
  auth(): readonly AuthRecord[] {
    return readOr(readAuth(this.#file), 'a user or role');
  }

  /** Ascending by id. */
  leases(): Iterable<EtcdLease> {
    return [...this.#leases.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** The newest version of each key that has a value, in the order in which they were written. */
  *versions(): Generator<KeyVersion> {
    let at = 0;
    for (const item of this.#file.items('key')) {
      if (this.#isNewest[at++] !== 1) continue;
      const { revision: modRevision, sub } = readOr(readRevisionKey(item.key), 'a revision');
      const kv = readOr(readKeyValue(item.value), `the change at revision ${modRevision}`);
      yield loneVersion({
        key: kv.key,
        modRevision,
        sub,
        createRevision: kv.createRevision,
        version: kv.version,
        value: kv.value,
        lease: this.#leases.has(kv.lease) ? kv.lease : NO_LEASE,
      });
    }
  }

  #addLease(value: Buffer): void {
    const { id, ttlSeconds, remainingSeconds, withKeys } = readOr(readLease(value), 'a lease');
    if (this.#leases.size === leasesMax) throw new EtcdFileDamage(`it has more than ${leasesMax} leases`);
    const ttl = Math.min(Math.max(ttlSeconds, 1), leaseTtlSecondsMax);
    const remaining = Math.min(Math.max(remainingSeconds, 0), ttl);
    this.#leases.set(id, { id, grantedMs: ttl * 1000, remainingMs: remaining * 1000, withKeys });
  }
}

function readOr<T>(read: T | undefined, what: string): T {
  if (read === undefined) throw new EtcdFileDamage(`${what} in it cannot be read`);
  return read;
}
