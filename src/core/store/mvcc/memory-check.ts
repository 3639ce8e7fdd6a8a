/**
 * Detects corruption of keys in memory by rehashing all versions in steps and comparing the result with the running
 * digest. Comparing digests between members is not enough, because a flipped bit in a stored value does not change the
 * running digest. Leases need no scan: a lease is rehashed when it changes or is removed, which exposes corruption.
 * Invariants: D6 (diverged members stop serving).
 */

import { BufferView, ensureCapacity } from '../../../base/binary/buffer-view.ts';
import type { ByteString } from '../../../base/bytes.ts';
import { valueCost } from '../../../base/steps.ts';
import { CRC_BYTES } from '../records/fields.ts';
import { RecordSum } from '../records/record-sum.ts';
import { versionRecordBytes, writeVersionRecord } from '../records/records.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeyVersion } from './memory/key-version.ts';

/** Keys read from the index at a time. */
const KEYS_MAX = 64;

export class MemoryCheck {
  readonly #index: KeyIndex;
  /** Later revisions are ignored. */
  readonly #upTo: number;
  readonly #expected: RecordSum;
  readonly #actual = new RecordSum();
  /** The cursor. All lower keys have been hashed, and so have this key's versions up to (`#revision`, `#sub`). */
  #key: ByteString = '';
  #revision = 0;
  #sub = 0;
  #scratch = new BufferView(Buffer.alloc(1024));

  /** `sum` covers the records of all existing versions, up to the revision `upTo`. */
  constructor(index: KeyIndex, upTo: number, sum: RecordSum) {
    this.#index = index;
    this.#upTo = upTo;
    this.#expected = sum.copy();
  }

  /**
   * Hashes about `versionsMax` key versions, counting each 2 KiB of a value as one more. Returns undefined until the
   * scan is complete, and then whether the versions are intact.
   */
  step(versionsMax: number): boolean | undefined {
    const { keys } = this.#index;
    for (let budget = versionsMax; budget > 0;) {
      const page = this.#index.newestFrom(this.#key, KEYS_MAX);
      if (page.length === 0) return this.#expected.hex() === this.#actual.hex();
      for (const { key, slot } of page) {
        if (key !== this.#key) this.#seek(key, 0, 0);
        const end = keys.firstAfter(slot, this.#upTo);
        let last: KeyVersion | undefined;
        for (let i = keys.firstAfter(slot, this.#revision, this.#sub); i < end && budget > 0; i++) {
          last = keys.versionAt(slot, i);
          this.#hash(last);
          budget -= valueCost(last.valueLength);
        }
        if (last === undefined) budget -= 1;
        if (budget <= 0 && last !== undefined) this.#seek(key, last.modRevision, last.sub);
        else this.#seek(`${key}\0`, 0, 0);
        if (budget <= 0) break;
      }
    }
    return undefined;
  }

  /**
   * Called before compaction removes a version. The expected sum still includes it, so it is hashed now unless the scan
   * has already passed it.
   */
  onSwept(version: KeyVersion): void {
    const { key, modRevision, sub } = version;
    if (modRevision > this.#upTo || key < this.#key) return;
    const isHashed = modRevision < this.#revision || (modRevision === this.#revision && sub <= this.#sub);
    if (key !== this.#key || !isHashed) this.#hash(version);
  }

  #seek(key: ByteString, revision: number, sub: number): void {
    this.#key = key;
    this.#revision = revision;
    this.#sub = sub;
  }

  #hash(version: KeyVersion): void {
    const length = versionRecordBytes(version);
    this.#scratch = ensureCapacity(this.#scratch, length);
    writeVersionRecord(this.#scratch, 0, version);
    this.#actual.add(this.#scratch.bytes, 0, length - CRC_BYTES, this.#scratch.view);
  }
}
