/** Reads a part of an image that has only versions, apart from its `MachineLoader`, and checks each record as that does (S2). */
import type { ImageRecord } from '../store/image.ts';
import { Blocks } from './blocks.ts';
import { ImageVerifier } from './image-verifier.ts';
import { type HandedVersions, LoadedVersions } from './loaded-versions.ts';
import { VersionRecord } from './version-record.ts';

/** Plain data, for another thread. */
export interface VersionPart {
  readonly versions: HandedVersions;
  /** Of their records, as `RecordSum.hex` gives it. */
  readonly sum: string;
}

export class VersionPartLoader {
  readonly #verifier = new ImageVerifier();
  readonly #versions = new LoadedVersions(new Blocks(true));

  /** Adds the next record, in key order. Returns false unless it is a good version. */
  add(record: ImageRecord): boolean {
    const read = this.#verifier.read(record);
    return read instanceof VersionRecord && this.#versions.add(read);
  }

  finish(): VersionPart {
    return { versions: this.#versions.handed(), sum: this.#verifier.sums.version.hex() };
  }
}
