/**
 * Loads the state from an image, a record at a time, so that a caller with a large one can do other work in between. Checks everything:
 * order, checksums, digest, references (S2, D3). Damage is a value that describes the fault. Owns the order of loading; each part of the
 * state restores its own records.
 */

import { assert } from '../base/assert.ts';
import { finish } from '../base/steps.ts';
import type { ImagePiece, ImageRecord, RecordsAsRead } from '../store/image.ts';
import { countOfPiece, sizeOfPiece } from '../store/joined-record.ts';
import { RecordPack } from '../store/record-pack.ts';
import { RecordSum } from './digest.ts';
import type { MemberRecord } from './image-records.ts';
import { ImageDamage, ImageVerifier } from './image-verifier.ts';
import { LoadedVersions } from './loaded-versions.ts';
import { Machine } from './machine.ts';
import type { VersionPart } from './version-part.ts';

/** So many bytes are as much work as a record of none. */
const smallRecordBytes = 512;
const keysMisfit: Readonly<ImageDamage> = new ImageDamage('key records do not fit together');

/** Loads one image. Useless after it has reported damage. */
export class MachineLoader {
  readonly #machine: Machine;
  readonly #versions: LoadedVersions;
  readonly #verifier = new ImageVerifier();
  /** The first fault in how records fit together. What is wrong with the whole image is said first. */
  #misfit: ImageDamage | undefined;
  readonly #members: MemberRecord[] = [];

  /** `seed` as for `Machine`, `runSize` as for `LoadedVersions`. */
  constructor(seed?: number, runSize?: number) {
    this.#machine = new Machine(seed);
    this.#versions = new LoadedVersions(this.#machine.lessor.keys.blocks, runSize);
  }

  /** The image's format, once its first record was added. */
  get imageFormat(): number {
    return this.#verifier.format;
  }

  /** Adds the next records, in key order. Keeps none of their memory. */
  add(piece: ImagePiece): ImageDamage | undefined {
    if (!(piece instanceof RecordPack)) return this.#addRecord(piece);
    const damage = this.#verifier.check(piece);
    if (damage === undefined && !this.#versions.addPack(piece)) this.#misfit ??= keysMisfit;
    return damage;
  }

  #addRecord(record: ImageRecord): ImageDamage | undefined {
    const read = this.#verifier.read(record);
    if (read instanceof ImageDamage) return read;
    if (this.#misfit !== undefined) return undefined;
    if (read.type === 'meta') {
      if (!this.#machine.restoreMeta(read.meta)) this.#misfit = new ImageDamage('a sweep stands where nothing is');
    } else if (read.type === 'lease') {
      if (!this.#machine.lessor.restore(read)) return new ImageDamage('a lease is out of bounds, or is there twice');
    } else if (read.type === 'version') {
      if (!this.#versions.add(read)) this.#misfit = keysMisfit;
    } else if (read.type === 'member') this.#members.push(read);
    else if (read.type === 'alarms') this.#machine.alarms.restore(read.raised);
    else if (read.type === 'auth') this.#machine.users.restore(read);
    else if (read.type === 'number') this.#machine.numbers.restore(read);
    return undefined;
  }

  /** Adds the next records, all versions, which were read elsewhere. Takes their memory. */
  addPart({ versions, sum }: VersionPart): void {
    this.#versions.adopt(versions);
    this.#verifier.sums.version.addSum(RecordSum.fromHex(sum));
  }

  /** Completes the load after the last record, in steps that yield their work. */
  *finishing(): Generator<number, Machine | ImageDamage> {
    const machine = this.#machine;
    const meta = this.#verifier.finish();
    if (meta instanceof ImageDamage) return meta;
    const { sums } = this.#verifier;
    if (this.#misfit !== undefined) return this.#misfit;
    if (!machine.lessor.restored(meta.stamps, sums.lease))
      return new ImageDamage('a lease has a stamp that was never given out');
    if (!(yield* machine.restoringKeys(this.#versions, sums.version))) return keysMisfit;
    for (const member of this.#members) machine.published.restore(member);
    assert(machine.digest() === meta.digest, 'D3: a restored state has the digest of its image');
    return machine;
  }

  /** Runs `finishing` to its end. */
  finish(): Machine | ImageDamage {
    return finish(this.finishing());
  }
}

/**
 * Loads the state of an image in steps. Each yields its work, counted in small records; 0 if the next record is not read yet. The caller
 * may abandon it at any step.
 */
export function* loadingMachine(
  records: RecordsAsRead,
  seed?: number,
  runSize?: number,
): Generator<number, Machine | ImageDamage> {
  const loader = new MachineLoader(seed, runSize);
  for (const record of records) {
    const damage = record === undefined ? undefined : loader.add(record);
    if (damage !== undefined) return damage;
    yield record === undefined ? 0 : countOfPiece(record) + Math.floor(sizeOfPiece(record) / smallRecordBytes);
  }
  return yield* loader.finishing();
}

/** Loads the state of an image without a pause, or returns its damage. */
export function loadMachine(records: Iterable<ImageRecord>, seed?: number): Machine | ImageDamage {
  const loader = new MachineLoader(seed);
  for (const record of records) {
    const damage = loader.add(record);
    if (damage !== undefined) return damage;
  }
  return loader.finish();
}
