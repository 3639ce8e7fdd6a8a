/**
 * Checks that the keys in memory are still as written (D6): walks over all versions, in steps, and compares them with the maintained sum. A
 * flipped bit in an unused value changes no digest, so a comparison with other members would not reveal it. Leases need no walk: a changed
 * or ended lease is subtracted from the sum, which reveals damage. Owns the walk.
 */

import type { ByteString } from '../base/bytes.ts';
import { workOfValue } from '../base/steps.ts';
import { atLeast, Viewed } from '../base/viewed.ts';
import { RecordSum } from './digest.ts';
import { CRC_BYTES, type Unsealed } from './image-fields.ts';
import { hashedLength, versionRecordBytes, writeVersionRecord } from './image-records.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeyVersion } from './key-version.ts';

/** Keys read from the index at a time. */
const KEYS_MAX = 64;

export class Recount {
  readonly #index: KeyIndex;
  /** Later revisions are ignored. */
  readonly #upTo: number;
  readonly #expected: RecordSum;
  readonly #counted = new RecordSum();
  /** All keys before this one are counted, and its own versions up to `#revision`, `#sub`. */
  #key: ByteString = '';
  #revision = 0;
  #sub = 0;
  #room = new Viewed(Buffer.alloc(1024));

  /** `sum` covers the records of all existing versions, up to the revision `upTo`. */
  constructor(index: KeyIndex, upTo: number, sum: RecordSum) {
    this.#index = index;
    this.#upTo = upTo;
    this.#expected = sum.copy();
  }

  /** Counts about `versionsMax` more small versions. Undefined while some are left; then whether all are as written. */
  step(versionsMax: number): boolean | undefined {
    const { keys } = this.#index;
    for (let left = versionsMax; left > 0; ) {
      const found = this.#index.newestFrom(this.#key, KEYS_MAX);
      if (found.length === 0) return this.#expected.hex() === this.#counted.hex();
      for (const { key, slot } of found) {
        if (key !== this.#key) this.#stand(key, 0, 0);
        const end = keys.firstAfter(slot, this.#upTo, Number.MAX_SAFE_INTEGER);
        let last: KeyVersion | undefined;
        for (let i = keys.firstAfter(slot, this.#revision, this.#sub); i < end && left > 0; i++) {
          last = keys.versionAt(slot, i);
          this.#count(last);
          left -= workOfValue(last.valueLength);
        }
        if (last === undefined) left -= 1;
        if (left <= 0 && last !== undefined) this.#stand(key, last.modRevision, last.sub);
        else this.#stand(`${key}\0`, 0, 0);
        if (left <= 0) break;
      }
    }
    return undefined;
  }

  /** A sweep removes a version: counts it, unless it is counted already. */
  swept(version: KeyVersion): void {
    const { key, modRevision, sub } = version;
    if (modRevision > this.#upTo || key < this.#key) return;
    const isCounted = modRevision < this.#revision || (modRevision === this.#revision && sub <= this.#sub);
    if (key !== this.#key || !isCounted) this.#count(version);
  }

  #stand(key: ByteString, revision: number, sub: number): void {
    this.#key = key;
    this.#revision = revision;
    this.#sub = sub;
  }

  #count(version: KeyVersion): void {
    const length = versionRecordBytes(version);
    this.#room = atLeast(this.#room, length);
    writeVersionRecord(this.#room, 0, version);
    this.#counted.add(this.#room.bytes, 0, length - CRC_BYTES, this.#room.view);
  }
}

/** Whether `sum` covers exactly these records. */
export function isSumOf(sum: RecordSum, records: readonly Unsealed[]): boolean {
  const counted = new RecordSum();
  for (const record of records) counted.add(record.bytes, 0, hashedLength(record));
  return counted.hex() === sum.hex();
}
