/**
 * The receiving side of a snapshot: checks arriving records, and writes them to the image directory of the next generation. The node loads
 * its state from there, and so checks what the disk holds. Owns that directory until the install takes it over; before that it has no
 * effect. An interrupted or damaged stream leaves nothing behind. Invariants: S2, R11.
 *
 * One snapshot at a time: first receiving, then staged, until the node installs or discards it. Calls are carried out one by one, in order.
 */

import { assert } from '../base/assert.ts';
import { allowsVersionFiles, oldestDataFormat, versionFilesDataFormat } from '../base/data-format.ts';
import { snapshotStageBytesMax } from '../base/limits.ts';
import type { SnapshotHead } from '../raft/message.ts';
import { ImageDamage, ImageVerifier, UnknownImage } from '../state/image-verifier.ts';
import { PackedOps, partOf } from '../state/packed-ops.ts';
import { unpacked } from '../state/version-pack.ts';
import type { ImagePiece, ImageRecord } from '../store/image.ts';
import { countOfPiece, sizeOfPiece } from '../store/joined-record.ts';
import { decodeMembership, type Membership } from '../store/membership.ts';
import type { GenerationPaths } from './data-paths.ts';
import type { DiskImage } from './disk-image.ts';
import { type Guard, makeDirectory, removeTree, type StepSeam } from './durable.ts';
import type { Identity } from './identity.ts';
import { createImage } from './image-directory.ts';
import { snapshotMetaOfRecord } from './image-meta.ts';

/** The next generation. */
export interface NextGeneration {
  readonly paths: GenerationPaths;
  readonly owner: Identity;
}

/** A complete, verified image, ready for `Input{snapshotStaged}`. */
export interface StagedSnapshot {
  readonly head: SnapshotHead;
  readonly recordCount: number;
  /** Bytes of their keys and values. */
  readonly sizeBytes: number;
  /** Reads them from disk, in key order. A discard ends the reading with an error. */
  readonly chunks: AsyncIterable<readonly ImagePiece[]>;
}

/** A refused stream: damaged, interrupted, or late, as another snapshot is staged. The message says which; the member continues. */
export class SnapshotRefused extends Error {
  override readonly name = 'SnapshotRefused';
}

/** A staged snapshot for the installer. */
export interface TakenSnapshot {
  readonly image: DiskImage;
  /** The image's format. */
  readonly format: number;
  /** The data format that its records and files need. */
  readonly dataFormat: number;
  readonly membership: Membership;
}

interface Receiving {
  readonly head: SnapshotHead;
  readonly generation: NextGeneration;
  readonly image: DiskImage;
  readonly verifier: ImageVerifier;
  /** The first that was found. */
  damage: ImageDamage | undefined;
  recordCount: number;
  sizeBytes: number;
  waiting: ImagePiece[];
  waitingBytes: number;
  /** The write of the records before those. */
  written: Promise<void>;
}

export class SnapshotStage {
  readonly #next: () => NextGeneration;
  readonly #seam: StepSeam;
  readonly #guard: Guard;
  #receiving: Receiving | undefined;
  #staged: (TakenSnapshot & { readonly head: SnapshotHead; readonly generation: NextGeneration }) | undefined;
  /** An install has taken the staged image and is not finished: its directory must not be touched. */
  #handedOver = false;
  #isReserved = false;
  #order: Promise<unknown> = Promise.resolve();
  /** Callers of `settled`. */
  #waiting: (() => void)[] = [];

  /** `guard`: the next generation of this process may be the current one of another. */
  constructor(next: () => NextGeneration, seam: StepSeam, guard: Guard) {
    this.#guard = guard;
    this.#next = next;
    this.#seam = seam;
  }

  /** Starts a stream. It replaces one that is still arriving, but not a staged snapshot. `senderFormat`: its data format. */
  begin(head: SnapshotHead, senderFormat = oldestDataFormat): Promise<void> {
    return this.#inOrder(async () => {
      if (this.#staged !== undefined || this.#handedOver) {
        throw new SnapshotRefused('another snapshot waits to be installed');
      }
      if (this.#isReserved) throw new SnapshotRefused('this member is repairing its data directory');
      await this.#drop();
      const generation = this.#next();
      await this.#guard();
      await removeTree(generation.paths.directory);
      this.#seam('stage directory');
      await makeDirectory(generation.paths.directory);
      const image = await createImage(generation.paths.image, generation.owner);
      image.owner = { ...image.owner, guard: this.#guard };
      image.mayUseFiles = allowsVersionFiles(Math.max(generation.owner.dataFormat, senderFormat));
      this.#receiving = {
        head,
        generation,
        image,
        verifier: new ImageVerifier(),
        damage: undefined,
        recordCount: 0,
        sizeBytes: 0,
        waiting: [],
        waitingBytes: 0,
        written: Promise.resolve(),
      };
    });
  }

  /** Takes the next records of the stream. Resolves when there is room for more: one batch is gathered while another is written. */
  chunk(pieces: readonly ImagePiece[]): Promise<void> {
    return this.#inOrder(async () => {
      const receiving = this.#receiving;
      if (receiving === undefined) throw new SnapshotRefused('no snapshot is being received');
      const first = receiving.recordCount > 0 ? undefined : unpacked(pieces)[0];
      if (first !== undefined) await this.#dropOnError(async () => refuseUnknown(first));
      for (const piece of pieces) {
        receiving.damage ??= receiving.verifier.check(piece);
        receiving.recordCount += countOfPiece(piece);
        if (receiving.damage !== undefined) return;
        const bytes = sizeOfPiece(piece);
        receiving.sizeBytes += bytes;
        receiving.waiting.push(piece);
        receiving.waitingBytes += bytes;
        if (receiving.waitingBytes >= snapshotStageBytesMax) await this.#dropOnError(() => this.#flush(receiving));
      }
    });
  }

  /** Ends the stream. Rejects and leaves nothing behind unless each record and the digest are good, and the image matches its head. */
  end(): Promise<StagedSnapshot> {
    return this.#inOrder(async () => {
      const receiving = this.#receiving;
      if (receiving === undefined) throw new SnapshotRefused('no snapshot is being received');
      return this.#dropOnError(async () => {
        await this.#flush(receiving);
        await receiving.written;
        this.#seam('verify stage');
        const read = verdictOn(receiving);
        const { head, generation, image, recordCount, sizeBytes } = receiving;
        this.#receiving = undefined;
        this.#staged = { head, generation, image, ...read };
        return { head, recordCount, sizeBytes, chunks: image.pieces() };
      });
    });
  }

  /** Ends an interrupted stream and removes its data. A staged snapshot stays. */
  abort(): Promise<void> {
    return this.#inOrder(() => this.#drop());
  }

  /** Removes a staged snapshot that the node did not want or that did not load, and one that is arriving. */
  discard(): Promise<void> {
    return this.#inOrder(async () => {
      await this.#drop();
      const staged = this.#staged;
      this.#staged = undefined;
      if (staged !== undefined) await this.#remove(staged.generation, staged.image);
      this.#settle();
    });
  }

  /** Refuses streams until the returned function is called, so that a repair can use the directory. Undefined if it is in use. */
  reserve(): Promise<(() => void) | undefined> {
    return this.#inOrder(async () => {
      if (this.#receiving !== undefined || this.#staged !== undefined || this.#handedOver) return undefined;
      this.#isReserved = true;
      return () => {
        this.#isReserved = false;
      };
    });
  }

  /** The staged snapshot, which `discard` can still remove. */
  get staged(): TakenSnapshot {
    assert(this.#staged !== undefined, 'R11: a snapshot is staged');
    return this.#staged;
  }

  /** Hands the staged image over to the installer. */
  takeStaged(head: SnapshotHead): TakenSnapshot {
    const staged = this.#staged;
    assert(staged !== undefined, 'R11: only a staged snapshot is installed');
    const { index, term } = staged.head.meta;
    assert(index === head.meta.index && term === head.meta.term, 'R11: the snapshot installed is the one staged');
    this.#staged = undefined;
    this.#handedOver = true;
    return staged;
  }

  /** Reports the end of the install: the next snapshot is for the generation after it. */
  installed(): void {
    assert(this.#handedOver, 'R11: only what was handed over is installed');
    this.#handedOver = false;
    this.#settle();
  }

  /** Resolves when the staged snapshot is installed or discarded. */
  settled(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#settle();
    });
  }

  #settle(): void {
    if (this.#staged !== undefined || this.#handedOver) return;
    for (const tell of this.#waiting.splice(0)) tell();
  }

  /** Begins to write the records that wait, once those before are written. */
  async #flush(receiving: Receiving): Promise<void> {
    await receiving.written;
    const ops = new PackedOps([partOf(receiving.waiting)]);
    if (ops.length === 0) return;
    await this.#guard();
    receiving.waiting = [];
    receiving.waitingBytes = 0;
    this.#seam('write stage');
    receiving.written = new Promise<void>((resolve, reject) => {
      const batch = { ops, appliedIndex: receiving.head.meta.index };
      receiving.image.write(batch, (error) => (error === undefined ? resolve() : reject(error)));
    });
    // Its failure shows at the next batch, or at the end.
    receiving.written.catch(() => undefined);
  }

  async #drop(): Promise<void> {
    const receiving = this.#receiving;
    this.#receiving = undefined;
    if (receiving !== undefined) await this.#remove(receiving.generation, receiving.image);
  }

  async #remove(generation: NextGeneration, image: DiskImage): Promise<void> {
    await image.close();
    await this.#guard().then(
      () => removeTree(generation.paths.directory),
      // The next write ends this process.
      () => undefined,
    );
  }

  async #dropOnError<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      await this.#drop();
      throw error;
    }
  }

  #inOrder<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#order.then(work);
    this.#order = turn.catch(() => undefined);
    return turn;
  }
}

/** Refuses an image of a later release at its first record, before hundreds of megabytes arrive. */
function refuseUnknown(first: ImageRecord): void {
  const meta = snapshotMetaOfRecord(first);
  if (meta instanceof UnknownImage) throw new SnapshotRefused(`the image it sends is ${meta.what}`);
}

function verdictOn({ head, image, verifier, damage }: Receiving): Omit<TakenSnapshot, 'image'> {
  const meta = damage ?? verifier.finish();
  if (meta instanceof ImageDamage) throw new SnapshotRefused(meta.what);
  const membership = decodeMembership(meta.configuration);
  if (membership === undefined) throw new SnapshotRefused('its configuration cannot be read');
  const { appliedIndex, appliedTerm } = meta;
  const { index, term } = head.meta;
  if (appliedIndex !== index || appliedTerm !== term) {
    throw new SnapshotRefused(`the image is of (${appliedIndex}, ${appliedTerm}), its head said (${index}, ${term})`);
  }
  const dataFormat = Math.max(verifier.dataFormat, image.mayUseFiles ? versionFilesDataFormat : oldestDataFormat);
  return { format: verifier.format, dataFormat, membership };
}
