/**
 * Loads one part of a backend's key versions: all those in a range of revisions. It is independent of `StateLoader`, so
 * that it can run on a worker thread. Like that loader, it verifies each record's checksum, layout and order.
 * Invariants: S2 (corrupt data is never used).
 */

import { LastKey } from '../../../base/binary/key-order.ts';
import type { RecordOrPack } from '../backend.ts';
import { Blocks, blockBytesMax } from '../mvcc/memory/blocks.ts';
import { CRC_BYTES } from '../records/fields.ts';
import { RecordChecker } from '../records/record-checker.ts';
import { RecordPack } from '../records/record-pack.ts';
import { RecordSum } from '../records/record-sum.ts';
import { addPackToSum } from '../records/version-pack.ts';
import { readVersion } from '../records/version-record.ts';
import { LoadedVersions, type TransferableVersions } from './loaded-versions.ts';

/** The loaded versions of a range of revisions, as plain data that can be passed to another thread. */
export interface VersionPart {
  readonly versions: TransferableVersions;
  /** The sum of the records' hashes (`RecordSum`), in hexadecimal. `StateLoader` needs it to verify the digest. */
  readonly sum: string;
}

export class VersionPartLoader {
  readonly #checker = new RecordChecker();
  readonly #sum = new RecordSum();
  readonly #versions = new LoadedVersions(new Blocks(blockBytesMax));
  readonly #lastKey = new LastKey();

  /**
   * Adds the next record or pack, in key order. Returns false if a record is corrupt, is
   * out of order, or is not a key version.
   */
  add(item: RecordOrPack): boolean {
    if (item instanceof RecordPack) return addPackToSum(item, this.#sum, this.#lastKey) && this.#versions.addPack(item);
    const verified = this.#checker.verify(item);
    const version = verified === undefined ? undefined : readVersion(verified);
    if (verified === undefined || version === undefined) return false;
    if (!this.#lastKey.advanceTo(verified.buffer.view, verified.start, verified.keyLength)) return false;
    this.#sum.add(verified.buffer.bytes, verified.start, verified.end - CRC_BYTES, verified.buffer.view);
    return this.#versions.add(version);
  }

  /** Sorts the versions by key. Each step yields its cost in work units (see `base/load-steps.ts`). */
  *finishInSteps(): Generator<number, VersionPart> {
    return { versions: yield* this.#versions.toTransferable(), sum: this.#sum.hex() };
  }
}
