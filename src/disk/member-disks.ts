/**
 * The log and image of the current generation, and the switch to the next one. Owns the open handles and the order of formats: IDENTITY
 * names a data format before anything in that format is written (D5), so that older releases leave the directory alone. The node decides
 * what is written. Invariants: S1, S7, D5, R11.
 */
import { assert } from '../base/assert.ts';
import {
  allowsVersionFiles,
  oldestDataFormat,
  takenOverImageDataFormat,
  versionFilesDataFormat,
} from '../base/data-format.ts';
import { syncDirectory } from '../platform/files.ts';
import type { SnapshotHead } from '../raft/message.ts';
import { IMAGE_FORMAT } from '../state/image-meta.ts';
import type { Index, WriteGroup } from '../store/entry.ts';
import type { ImageBatch } from '../store/image.ts';
import { dataFormatOfEntries, dataFormatOfMembership, decodeMembership } from '../store/membership.ts';
import type { DiskDone } from '../store/wal.ts';
import { type DataPaths, generationPaths, memberPaths } from './data-paths.ts';
import type { DiskImage } from './disk-image.ts';
import { removeTree, type StepSeam } from './durable.ts';
import { type Identity, writeIdentity } from './identity.ts';
import type { ImagesAside } from './images-aside.ts';
import type { ClosableWal, LogDisk } from './log-disk.ts';
import { refreshMembers } from './members-file.ts';
import type { Ownership } from './ownership.ts';
import { openSnapshotFile, type SnapshotFile } from './snapshot-file.ts';
import { openSnapshot, type SnapshotSource } from './snapshot-read.ts';
import { SnapshotStage } from './snapshot-stage.ts';
import { type DiskSpace, measureSpace } from './space.ts';

export interface MemberDisksParts {
  readonly paths: DataPaths;
  readonly identity: Identity;
  readonly ownership: Ownership;
  readonly wal: ClosableWal;
  readonly image: DiskImage;
  /** The image's format as found at start. */
  readonly imageFormat: number;
  readonly aside: ImagesAside;
  readonly logs: LogDisk;
  readonly notice: (line: string, urgent?: boolean) => void;
  /** Called before each step of an install. */
  readonly seam: StepSeam;
}

export class MemberDisks {
  readonly #parts: MemberDisksParts;
  /** Receives snapshots for the next generation. */
  readonly stage: SnapshotStage;
  readonly #ownership: Ownership;
  #identity: Identity;
  #clusterId: bigint;
  #wal: ClosableWal;
  #image: DiskImage;
  #imageFormat: number;
  #aside: ImagesAside | undefined;
  /** Serializes rewrites of IDENTITY; after a failed one all later ones fail (S4). */
  #sealing: Promise<void> = Promise.resolve();
  #installing = false;
  /** The end of the last install; never rejects. */
  #installed: Promise<unknown> = Promise.resolve();
  #writing = 0;
  /** Writes of MEMBERS, one after the other; never rejects. */
  #noted: Promise<void> = Promise.resolve();

  constructor(parts: MemberDisksParts) {
    this.#parts = parts;
    this.#identity = parts.identity;
    this.#clusterId = parts.identity.clusterId;
    this.#ownership = parts.ownership;
    this.#wal = this.#guarded(parts.wal);
    this.#image = this.#owned(parts.image);
    this.#imageFormat = parts.imageFormat;
    this.#aside = parts.aside;
    this.stage = new SnapshotStage(
      () => ({ paths: generationPaths(parts.paths.member, this.#next().generation), owner: this.#next() }),
      parts.seam,
      parts.ownership.assertOurs,
    );
  }

  /** As in IDENTITY; each installed snapshot raises the generation. */
  get identity(): Identity {
    return this.#identity;
  }

  /** The owner of the next generation. */
  #next(): Identity {
    return { ...this.#identity, clusterId: this.#clusterId, generation: this.#identity.generation + 1 };
  }

  /** From the next install on, the directory belongs to this cluster. */
  moveTo(clusterId: bigint): void {
    this.#clusterId = clusterId;
  }

  /** The log, for its sizes. Write through `writeLog`. */
  get wal(): ClosableWal {
    return this.#wal;
  }

  /** As `Wal.write`. Not during an install. `dataFormat`: the highest that an entry of the group needs. */
  writeLog(group: WriteGroup, done: DiskDone, dataFormat = oldestDataFormat): void {
    this.#assertNotInstalling();
    this.#writing++;
    const written: DiskDone = (error) => this.#written(done, error);
    // A write that was suspended may have gone to a file that another process has fenced off.
    const synced: DiskDone = (error) =>
      error === undefined ? this.#ownership.ifOurs(written, written) : written(error);
    this.#sealed(dataFormat, written, () => this.#wal.write(group, synced));
  }

  /** As `Wal.dropUpTo`. */
  dropLogUpTo(index: Index): void {
    this.#assertNotInstalling();
    this.#wal.dropUpTo(index);
  }

  /** As `Image.write`. Not during an install. */
  writeImage(batch: ImageBatch, done: DiskDone): void {
    this.#assertNotInstalling();
    this.#writing++;
    const written: DiskDone = (error) => {
      if (error === undefined) {
        this.#imageFormat = IMAGE_FORMAT;
        this.#aside?.writtenUpTo(batch.appliedIndex);
      }
      this.#written(done, error);
    };
    const usesFiles = allowsVersionFiles(this.#identity.dataFormat);
    this.#sealed(usesFiles ? versionFilesDataFormat : dataFormatOfImage(this.#imageFormat), written, () => {
      this.#image.mayUseFiles = usesFiles;
      this.#image.write(batch, written);
    });
  }

  /** Writes MEMBERS anew: `payload` is that of the configuration entry just applied. Nothing waits for it. */
  noteMembers(payload: Uint8Array): void {
    const membership = decodeMembership(payload);
    assert(membership !== undefined, 'R10: an unreadable configuration was applied');
    const { paths, notice } = this.#parts;
    this.#noted = this.#noted.then(async () => {
      const warning = await refreshMembers(memberPaths(paths.member).members, membership, this.#ownership.assertOurs);
      if (warning !== undefined) notice(warning);
    });
  }

  /** Free space on the disk: zero once the log found none, whatever the file system reports (a user's quota, for example). */
  async space(): Promise<DiskSpace> {
    const measured = await measureSpace(this.#parts.paths.root);
    return this.#wal.spaceLow ? { ...measured, freeBytes: 0 } : measured;
  }

  /** Opens the image for a stream to another member. Rejects if it is empty or damaged. */
  openSnapshot(): Promise<SnapshotSource> {
    return openSnapshot(this.#image);
  }

  /** Opens the image for a client that saves it. Rejects as `openSnapshot` does. */
  openSnapshotFile(): Promise<SnapshotFile> {
    return openSnapshotFile(this.#image);
  }

  /** As `DiskImage.compact`. */
  compactImage(): Promise<boolean> {
    return this.#image.compact();
  }

  /**
   * Replaces the member's disks by the staged image and a new log that begins at `head.meta` and contains `log`. A failure before the
   * rename of IDENTITY leaves the old generation in force; after it the new one counts. Rejects on any failure: the process must then exit,
   * and the next start finds one of the two.
   */
  install(head: SnapshotHead, log: WriteGroup): Promise<void> {
    const installing = this.#install(head, log).catch((error: Error) => Promise.reject(this.#ownership.causeOf(error)));
    this.#installed = installing.catch(() => undefined);
    return installing;
  }

  async #install(head: SnapshotHead, log: WriteGroup): Promise<void> {
    this.#assertNotInstalling();
    assert(this.#writing === 0, 'R11: a snapshot is installed while no write is outstanding');
    assert(log.hardState !== undefined, 'R11: the new log begins with the hard state');
    this.#installing = true;
    const { paths, logs, notice, seam } = this.#parts;
    const files = memberPaths(paths.member);
    const old = { identity: this.#identity, wal: this.#wal, image: this.#image };
    // 1. The whole new generation is on disk, names included.
    const { image, format, dataFormat: needed, membership } = this.stage.takeStaged(head);
    const dataFormat = Math.max(
      old.identity.dataFormat,
      needed,
      dataFormatOfImage(format),
      dataFormatOfMembership(membership),
      dataFormatOfEntries(log.entries),
    );
    const identity = { ...this.#next(), dataFormat };
    const next = generationPaths(paths.member, identity.generation);
    seam('make log');
    const wal = await logs.create(next.log, identity, { index: head.meta.index, term: head.meta.term }, log);
    seam('sync generation');
    for (const directory of [next.log, next.image, next.directory, paths.member]) await syncDirectory(directory);
    // 2. The only commit point.
    await this.#writeIdentity(identity);
    // 3. Clean-up, which the next start would also do.
    seam('switch');
    this.#identity = identity;
    this.#wal = this.#guarded(wal);
    this.#image = this.#owned(image);
    this.#imageFormat = format;
    this.#installing = false;
    await old.wal.close();
    await old.image.close();
    const warning = await refreshMembers(files.members, membership, this.#ownership.assertOurs);
    if (warning !== undefined) notice(warning);
    // Images kept aside go with their generation: the snapshot has more than this member ever applied.
    await this.#aside?.settled();
    this.#aside = undefined;
    seam('remove old generation');
    const oldDirectory = generationPaths(paths.member, old.identity.generation).directory;
    await removeTree(oldDirectory).catch((error: unknown) => {
      notice(`${oldDirectory}: could not be removed (${String(error)}); the next start tries again`);
    });
    // Last, so that the node learns of this install before the next staged snapshot reaches it.
    this.stage.installed();
  }

  /** Waits for pending writes and installs, then closes all files. Drops a staged snapshot. */
  async close(): Promise<void> {
    await this.#installed;
    await this.#noted;
    await this.#sealing.catch(() => undefined);
    await this.#ownership.settled();
    await this.stage.discard();
    await this.#aside?.settled();
    await this.#wal.close();
    await this.#image.close();
  }

  #guarded(wal: ClosableWal): ClosableWal {
    wal.guardBy(this.#ownership.assertOurs);
    return wal;
  }

  #owned(image: DiskImage): DiskImage {
    const remedy =
      'check the disk; a start rebuilds it from another member. Copy the keys of a lone member before it stops';
    image.owner = {
      guard: this.#ownership.assertOurs,
      damaged: (what) => this.#parts.notice(`${image.directory}: the image is damaged (${what}); ${remedy}`, true),
    };
    return image;
  }

  /** Runs `write` if the directory is still ours, once IDENTITY names `dataFormat`, as it nearly always does. */
  #sealed(dataFormat: number, failed: DiskDone, write: () => void): void {
    if (dataFormat <= this.#identity.dataFormat) {
      this.#ownership.ifOurs(write, failed);
      return;
    }
    this.#sealing = this.#sealing.then(async () => {
      if (dataFormat <= this.#identity.dataFormat) return;
      const identity = { ...this.#identity, dataFormat };
      await this.#writeIdentity(identity);
      this.#identity = identity;
    });
    this.#sealing.then(write, (error: unknown) => failed(error instanceof Error ? error : new Error(String(error))));
  }

  #writeIdentity(identity: Identity): Promise<void> {
    const { paths, seam } = this.#parts;
    return writeIdentity(memberPaths(paths.member).identity, identity, { guard: this.#ownership.assertOurs, seam });
  }

  #written(done: DiskDone, error: Error | undefined): void {
    this.#writing--;
    if (error === undefined) done();
    else done(this.#ownership.causeOf(error));
  }

  #assertNotInstalling(): void {
    assert(!this.#installing, 'R11: nothing is written while a snapshot is installed');
  }
}

/** The data format that a directory needs before a write to an image in `imageFormat`. */
function dataFormatOfImage(imageFormat: number): number {
  return imageFormat < IMAGE_FORMAT ? takenOverImageDataFormat : oldestDataFormat;
}
