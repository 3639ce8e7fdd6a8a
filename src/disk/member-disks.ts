/**
 * The log and image of the current generation, and the switch to the next one. Owns the open handles and the order of formats: IDENTITY
 * names a data format before anything in that format is written (D5), so that older releases leave the directory alone. The node decides
 * what is written. While a generation is damaged, a failed write does not end the process, because memory may hold the only intact copy.
 * Invariants: S1, S7, S10, D5, R11.
 */

import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '../base/assert.ts';
import {
  allowsVersionFiles,
  oldestDataFormat,
  takenOverImageDataFormat,
  versionFilesDataFormat,
} from '../base/data-format.ts';
import { logWaitingBytesMax } from '../base/limits.ts';
import { syncDirectory } from '../platform/files.ts';
import type { SnapshotHead } from '../raft/message.ts';
import { IMAGE_FORMAT } from '../state/image-meta.ts';
import type { Entry, Index, WriteGroup } from '../store/entry.ts';
import type { ImageBatch } from '../store/image.ts';
import {
  dataFormatOfEntries,
  dataFormatOfMembership,
  decodeMembership,
  listNumberOf,
  type Membership,
} from '../store/membership.ts';
import type { DiskDone } from '../store/wal.ts';
import { type DataPaths, generationPaths, memberPaths } from './data-paths.ts';
import type { DiskImage } from './disk-image.ts';
import { removeTree, type StepSeam } from './durable.ts';
import type { Generation } from './generation.ts';
import { type Identity, writeIdentity } from './identity.ts';
import type { ImagesAside } from './images-aside.ts';
import { isCausedByDamage, levelTrouble } from './level-trouble.ts';
import type { ClosableWal, LogDisk } from './log-disk.ts';
import { LogSuffix } from './log-suffix.ts';
import { refreshMembers, writeMembers } from './members-file.ts';
import type { Ownership } from './ownership.ts';
import { scrubImage } from './scrub/image.ts';
import { ScrubReader } from './scrub/reader.ts';
import { openSnapshot, refuseUnreadable, type SnapshotSource } from './snapshot-read.ts';
import { SnapshotStage, type TakenSnapshot } from './snapshot-stage.ts';
import { type DiskSpace, measureSpace } from './space.ts';
import { WriteGate } from './write-gate.ts';

const commitRetryMs = 1_000;
const readersPollMs = 100;

export interface MemberDisksParts {
  readonly paths: DataPaths;
  readonly identity: Identity;
  readonly ownership: Ownership;
  readonly membership: Membership;
  readonly aside: ImagesAside;
  readonly logs: LogDisk;
  readonly notice: (line: string, urgent?: boolean) => void;
  /** Called before each step of an install or a repair. */
  readonly seam: StepSeam;
}

export class MemberDisks {
  readonly #parts: MemberDisksParts;
  /** Receives snapshots for the next generation. */
  readonly stage: SnapshotStage;
  readonly imageWrites = new WriteGate();
  /** Damage to IDENTITY or another small file that is not repaired yet. */
  smallFileDamage: string | undefined;
  /** Called once for a generation that is found damaged. */
  onDamage: (what: string) => void = () => undefined;
  /** Called synchronously when a write of the image has started. */
  onImageWrite: (() => void) | undefined;
  readonly #logWrites = new WriteGate();
  readonly #ownership: Ownership;
  #identity: Identity;
  #clusterId: bigint;
  #current: Generation;
  /** The newest member list seen. */
  #membership: Membership;
  #aside: ImagesAside | undefined;
  /** Serializes rewrites of IDENTITY; after a failed one all later ones fail (S4). */
  #sealing: Promise<void> = Promise.resolve();
  #installing = false;
  /** The end of the last install; never rejects. */
  #installed: Promise<unknown> = Promise.resolve();
  /** The removal of repaired generations; never rejects. */
  #removed: Promise<unknown> = Promise.resolve();
  #isClosing = false;
  #hasSpareSpace = true;
  /** Writes of MEMBERS, one after the other; never rejects. */
  #noted: Promise<void> = Promise.resolve();

  constructor(parts: MemberDisksParts, current: Generation) {
    this.#parts = parts;
    this.#identity = parts.identity;
    this.#clusterId = parts.identity.clusterId;
    this.#ownership = parts.ownership;
    this.#current = this.#adopt(current);
    this.#membership = parts.membership;
    this.#aside = parts.aside;
    this.stage = this.newStage();
  }

  /** All stages share one directory: reserve `stage` before using another one. */
  newStage(): SnapshotStage {
    const { paths, seam, ownership } = this.#parts;
    return new SnapshotStage(
      () => ({ paths: generationPaths(paths.member, this.#next().generation), owner: this.#next() }),
      seam,
      ownership.assertOurs,
    );
  }

  /** As `Ownership.assertOurs`. */
  assertOurs(): Promise<void> {
    return this.#ownership.assertOurs();
  }

  /** As in IDENTITY; each installed snapshot and each repair raises the generation. */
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

  /** For reading only. Write through `writeLog` and `writeImage`. */
  get current(): Readonly<Generation> {
    return this.#current;
  }

  /** As `Wal.write`. Not during an install. `dataFormat`: the highest that an entry of the group needs. */
  writeLog(group: WriteGroup, done: DiskDone, dataFormat = oldestDataFormat): void {
    this.#assertNotInstalling();
    const written: DiskDone = (error) => {
      const current = this.#current;
      if (error === undefined) current.suffix.append(group);
      this.#logWrites.finished();
      if (error === undefined) done();
      else if (this.#survives(error)) current.repeatLogWrite = () => this.writeLog(group, done, dataFormat);
      else done(this.#ownership.causeOf(error));
    };
    // A write that was suspended may have gone to a file that another process has fenced off.
    const synced: DiskDone = (error) =>
      error === undefined ? this.#ownership.ifOurs(written, written) : written(error);
    this.#logWrites.start(() => this.#sealed(dataFormat, written, () => this.#current.wal.write(group, synced)));
  }

  /** As `Wal.dropUpTo`. A start may need the log to make up for a damaged image, so it is kept then while space allows. */
  dropLogUpTo(index: Index): void {
    this.#assertNotInstalling();
    const { wal, damage, isImageAbandoned } = this.#current;
    const keepsLog = damage !== undefined && this.#hasSpareSpace && wal.sizeBytes < logWaitingBytesMax;
    if (!keepsLog && isImageAbandoned !== true) wal.dropUpTo(index);
  }

  /** As `Image.write`. Not during an install. A damaged image that refuses the batch is left as it is, and the log is kept instead. */
  writeImage(batch: ImageBatch, done: DiskDone): void {
    this.#assertNotInstalling();
    const written: DiskDone = (error) => {
      this.imageWrites.finished();
      if (error === undefined) {
        this.#current.imageFormat = IMAGE_FORMAT;
        this.#aside?.writtenUpTo(batch.appliedIndex);
      } else if (this.#survives(error)) {
        this.#current.isImageAbandoned = true;
        this.#current.image.refuseWrites(error);
      } else return done(this.#ownership.causeOf(error));
      done();
    };
    this.imageWrites.start(() => {
      const { image, imageFormat, suffix } = this.#current;
      const usesFiles = allowsVersionFiles(this.#identity.dataFormat);
      this.#sealed(usesFiles ? versionFilesDataFormat : dataFormatOfImage(imageFormat), written, () => {
        image.mayUseFiles = usesFiles;
        image.write(batch, written);
      });
      suffix.dropUpTo(batch.appliedIndex);
      this.onImageWrite?.();
    });
  }

  /** Whether the process continues after a failed write. */
  #survives(error: Error): boolean {
    if (this.#ownership.isLost()) return false;
    if (isCausedByDamage(error) || this.smallFileDamage !== undefined)
      this.#noteDamage(this.#current, levelTrouble(error).text);
    return this.#current.damage !== undefined;
  }

  /** Writes MEMBERS anew: `payload` is that of the configuration entry just applied. Nothing waits for it. */
  noteMembers(payload: Uint8Array): void {
    const membership = decodeMembership(payload);
    assert(membership !== undefined, 'R10: an unreadable configuration was applied');
    void this.#refreshMembers(membership);
  }

  #refreshMembers(membership: Membership): Promise<void> {
    const { paths, notice } = this.#parts;
    if (listNumberOf(membership) >= listNumberOf(this.#membership)) this.#membership = membership;
    this.#noted = this.#noted.then(async () => {
      const warning = await refreshMembers(memberPaths(paths.member).members, membership, this.#ownership.assertOurs);
      if (warning !== undefined) notice(warning);
    });
    return this.#noted;
  }

  /** Replaces a damaged MEMBERS file. */
  rewriteMembers(): Promise<void> {
    const { members } = memberPaths(this.#parts.paths.member);
    const written = this.#noted.then(() => writeMembers(members, this.#membership, this.#ownership.assertOurs));
    this.#noted = written.catch(() => undefined);
    return written;
  }

  /** Replaces a damaged IDENTITY file, unless an install is doing so. */
  async rewriteIdentity(): Promise<void> {
    if (this.#installing) return void (await this.#installed);
    const written = this.#sealing.catch(() => undefined).then(() => this.#writeIdentity(this.#identity));
    this.#sealing = written.catch(() => undefined);
    await written;
  }

  /** Free space on the disk: zero once the log found none, whatever the file system reports (a user's quota, for example). */
  async space(): Promise<DiskSpace> {
    const measured = await measureSpace(this.#parts.paths.root);
    const space = this.#current.wal.spaceLow ? { ...measured, freeBytes: 0 } : measured;
    this.#hasSpareSpace = space.freeBytes > 2 * space.reserveBytes;
    return space;
  }

  /** Whether the last measurement found at least twice the reserve free. */
  get hasSpareSpace(): boolean {
    return this.#hasSpareSpace;
  }

  /** Opens the image on disk as a stream. Rejects if it is empty or damaged. */
  openSnapshot(): Promise<SnapshotSource> {
    return openSnapshot(this.#current.image);
  }

  /** As `DiskImage.compact`. Rejects if a table is damaged. */
  async compactImage(): Promise<boolean> {
    const { image } = this.#current;
    await refuseUnreadable(image, readFile);
    return image.compact();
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
    assert(
      this.#logWrites.isIdle && this.imageWrites.isIdle,
      'R11: a snapshot is installed while no write is outstanding',
    );
    assert(log.hardState !== undefined, 'R11: the new log begins with the hard state');
    this.#installing = true;
    const { paths, logs, seam } = this.#parts;
    const staged = this.stage.takeStaged(head);
    await this.#sealing.catch(() => undefined);
    // 1. The whole new generation is on disk, names included.
    const identity = this.#identityWith(staged, log.entries);
    const base = { index: head.meta.index, term: head.meta.term };
    seam('make log');
    const wal = await logs.create(generationPaths(paths.member, identity.generation).log, identity, base, log);
    await this.#syncNext();
    // 2. The only commit point.
    await this.#writeIdentity(identity);
    // 3. Clean-up, which the next start would also do.
    const suffix = new LogSuffix({ base, hardState: log.hardState, entries: log.entries }, base.index);
    const removeOld = this.#switchTo(identity, { wal, suffix, image: staged.image, imageFormat: staged.format });
    this.#installing = false;
    await this.#refreshMembers(staged.membership);
    await removeOld();
    // Last, so that the node learns of this install before the next staged snapshot reaches it.
    this.stage.installed();
  }

  /**
   * Replaces a damaged generation by the image in `stage` and a copy of the log after it. Image writes must be paused at that image's
   * index. Log writes pause only for the last part of the copy and the commit. `check` throws to cancel. After a rejection the old
   * generation is still in use, and the caller discards the stage.
   */
  async replaceDamaged(head: SnapshotHead, stage: SnapshotStage, check: () => void): Promise<void> {
    const { paths, logs, seam } = this.#parts;
    const old = this.#current;
    const { suffix } = old;
    const base = { index: head.meta.index, term: head.meta.term };
    assert(base.index === suffix.base, 'S10: the new log begins where the new image ends');
    const next = this.#next();
    await scrubImage(stage.staged.image, next, new ScrubReader(async () => check()));
    await this.imageWrites.close();
    seam('make log');
    suffix.beginCopy();
    const wal = await logs.create(generationPaths(paths.member, next.generation).log, next, base, suffix.nextGroup());
    try {
      await this.#syncNext();
      await copyLog(suffix, wal);
      await this.#logWrites.close();
      await copyLog(suffix, wal);
      check();
      const { image, format } = stage.staged;
      const identity = this.#identityWith(stage.staged, []);
      await this.#commitRepair(identity, () => stage.takeStaged(head));
      const removeOld = this.#switchTo(identity, { wal, suffix, image, imageFormat: format });
      this.#removed = Promise.allSettled([this.#removed, this.#untilUnread(old.image).then(removeOld)]);
    } catch (error) {
      await wal.close();
      throw error;
    } finally {
      this.#logWrites.open();
    }
    this.#sealing = this.#sealing.catch(() => undefined);
    old.repeatLogWrite?.();
  }

  /**
   * Once the rename was attempted, a start might find either generation, so neither may be written or removed. The commit is then
   * repeated until it succeeds or the process ends. `keepNew` is called at that point.
   */
  async #commitRepair(identity: Identity, keepNew: () => void): Promise<void> {
    let isInDoubt = false;
    const seam: StepSeam = (step) => {
      this.#parts.seam(step);
      if (step !== 'rename' || isInDoubt) return;
      isInDoubt = true;
      keepNew();
    };
    for (;;) {
      try {
        return await this.#writeIdentity(identity, seam);
      } catch (error) {
        if (!isInDoubt || this.#ownership.isLost()) throw error;
        this.#parts.notice(`cannot commit the repair (${String(error)}); writes wait while it is retried`, true);
        await sleep(commitRetryMs);
      }
    }
  }

  /** Lets backups and snapshots that are reading the image finish. */
  async #untilUnread(image: DiskImage): Promise<void> {
    while (image.hasReaders && !this.#isClosing) await sleep(readersPollMs);
  }

  /** The identity of the next generation, with the data format that its contents need. */
  #identityWith(staged: TakenSnapshot, entries: readonly Entry[]): Identity {
    const dataFormat = Math.max(
      this.#identity.dataFormat,
      staged.dataFormat,
      dataFormatOfImage(staged.format),
      dataFormatOfMembership(staged.membership),
      dataFormatOfEntries(entries),
    );
    return { ...this.#next(), dataFormat };
  }

  async #syncNext(): Promise<void> {
    const { paths, seam } = this.#parts;
    const next = generationPaths(paths.member, this.#next().generation);
    seam('sync generation');
    for (const directory of [next.log, next.image, next.directory, paths.member]) await syncDirectory(directory);
  }

  /** Starts using a committed generation. Returns a function that closes and removes the old one. */
  #switchTo(identity: Identity, next: Generation): () => Promise<void> {
    const { paths, notice, seam } = this.#parts;
    const [old, aside] = [this.#current, this.#aside];
    const { directory } = generationPaths(paths.member, this.#identity.generation);
    seam('switch');
    this.#identity = identity;
    this.#current = this.#adopt(next);
    // Images kept aside go with their generation: the new one has all that this member ever applied.
    this.#aside = undefined;
    return async () => {
      await old.wal.close();
      await old.image.close();
      await aside?.settled();
      seam('remove old generation');
      await removeTree(directory).catch((error: unknown) => {
        notice(`${directory}: could not be removed (${String(error)}); the next start tries again`);
      });
    };
  }

  /** Waits for pending writes and installs, then closes all files. Drops a staged snapshot. Not during a repair. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#installed;
    await this.#removed;
    await this.#noted;
    await this.#sealing.catch(() => undefined);
    await this.#ownership.settled();
    await this.stage.discard();
    await this.#aside?.settled();
    await this.#current.wal.close();
    await this.#current.image.close();
  }

  #adopt(generation: Generation): Generation {
    const { wal, image } = generation;
    const guard = this.#ownership.assertOurs;
    wal.setOwner({
      guard,
      damaged: (what) => this.#noteDamage(generation, what),
      // A repair that waits for this write lets it fail, and repeats it in the new log.
      retries: (error) => generation === this.#current && !this.#logWrites.isClosed && this.#survives(error),
    });
    image.owner = { guard, damaged: (what) => this.#noteDamage(generation, `${image.directory}: ${what}`) };
    return generation;
  }

  #noteDamage(generation: Generation, what: string): void {
    if (generation !== this.#current || generation.damage !== undefined) return;
    generation.damage = what;
    this.onDamage(what);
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

  #writeIdentity(identity: Identity, seam = this.#parts.seam): Promise<void> {
    const { paths } = this.#parts;
    return writeIdentity(memberPaths(paths.member).identity, identity, { guard: this.#ownership.assertOurs, seam });
  }

  #assertNotInstalling(): void {
    assert(!this.#installing, 'R11: nothing is written while a snapshot is installed');
  }
}

/** Brings `wal` up to date with the entries and the hard state that `suffix` had when the last write began. */
async function copyLog(suffix: LogSuffix, wal: ClosableWal): Promise<void> {
  for (let isCopied = false; !isCopied; ) {
    const group = suffix.nextGroup();
    isCopied = suffix.isCopied;
    await new Promise<void>((resolve, reject) => wal.write(group, (error) => (error ? reject(error) : resolve())));
  }
}

/** The data format that a directory needs before a write to an image in `imageFormat`. */
function dataFormatOfImage(imageFormat: number): number {
  return imageFormat < IMAGE_FORMAT ? takenOverImageDataFormat : oldestDataFormat;
}
