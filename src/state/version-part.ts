/** Reads a part of an image that has only versions, apart from its `MachineLoader`, and checks each record as that does (S2). */
import { finish } from '../base/steps.ts';
import type { ImageRecord } from '../store/image.ts';
import { Blocks } from './blocks.ts';
import { RecordSum } from './digest.ts';
import { CRC_BYTES } from './image-fields.ts';
import { type HandedVersions, LoadedVersions } from './loaded-versions.ts';
import { Opener } from './opener.ts';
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
  readonly #versions: LoadedVersions;
  /** Of the version before. */
  #revision = -1;
  #sub = 0;

  /** `seed`: that of the `MachineLoader`. */
  constructor(seed: number) {
    this.#versions = new LoadedVersions(new Blocks(true), seed);
  }

  /** Adds the next record, in key order. Returns false unless it is a good version. */
  add(record: ImageRecord): boolean {
    const opened = this.#opener.open(record);
    const version = opened === undefined ? undefined : readVersion(opened);
    if (opened === undefined || version === undefined) return false;
    const { modRevision, sub } = version;
    if (modRevision < this.#revision || (modRevision === this.#revision && sub <= this.#sub)) return false;
    this.#revision = modRevision;
    this.#sub = sub;
    this.#sum.add(opened.room.bytes, opened.start, opened.end - CRC_BYTES, opened.room.view);
    return this.#versions.add(version);
  }

  finish(): VersionPart {
    return { versions: finish(this.#versions.handing()), sum: this.#sum.hex() };
  }
}
