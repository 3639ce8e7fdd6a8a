/** Reads a part of an image that has only versions, apart from its `MachineLoader`, and checks each record as that does (S2). */

import { LastKey } from '../base/key-order.ts';
import type { ImagePiece } from '../store/image.ts';
import { RecordPack } from '../store/record-pack.ts';
import { Blocks } from './blocks.ts';
import { RecordSum } from './digest.ts';
import { CRC_BYTES } from './image-fields.ts';
import { type HandedVersions, LoadedVersions } from './loaded-versions.ts';
import { Opener } from './opener.ts';
import { sumsInOrder } from './version-pack.ts';
import { readVersion } from './version-record.ts';

/** Plain data, for another thread. */
export interface VersionPart {
  readonly versions: HandedVersions;
  /** Of their records, as `RecordSum.hex` gives it. */
  readonly sum: string;
}

export class VersionPartLoader {
  readonly #opener = new Opener();
  readonly #sum = new RecordSum();
  readonly #versions = new LoadedVersions(new Blocks(true));
  readonly #lastKey = new LastKey();

  /** Adds the next records, in key order. Returns false unless they are good versions. */
  add(piece: ImagePiece): boolean {
    if (piece instanceof RecordPack)
      return sumsInOrder(piece, this.#sum, this.#lastKey) && this.#versions.addPack(piece);
    const opened = this.#opener.open(piece);
    const version = opened === undefined ? undefined : readVersion(opened);
    if (opened === undefined || version === undefined) return false;
    if (!this.#lastKey.ascendsTo(opened.room.view, opened.start, opened.keyLength)) return false;
    this.#sum.add(opened.room.bytes, opened.start, opened.end - CRC_BYTES, opened.room.view);
    return this.#versions.add(version);
  }

  /** Ends the part, in steps. */
  *finishing(): Generator<number, VersionPart> {
    return { versions: yield* this.#versions.handing(), sum: this.#sum.hex() };
  }
}
