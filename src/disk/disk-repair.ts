/**
 * Finds damage in an open data directory and repairs it from memory (decision 0052). Small files are replaced one by one. Any damage to
 * log or image is repaired by writing the next generation, which takes effect with the rename of IDENTITY; until then the old one stays
 * in use. `server/self-repair.ts` decides when this happens. Invariants: S7, S10, S11.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { walSegmentBytes } from '../base/limits.ts';
import type { SnapshotHead } from '../raft/message.ts';
import type { Machine } from '../state/machine.ts';
import type { StateSnapshot } from '../state/state-snapshot.ts';
import { sizeOfPiece } from '../store/joined-record.ts';
import { type DataPaths, generationPaths } from './data-paths.ts';
import { isThere, makeDirectory } from './durable.ts';
import type { MemberDisks } from './member-disks.ts';
import { memorySource } from './memory-source.ts';
import { scrubImage } from './scrub/image.ts';
import { ScrubReader } from './scrub/reader.ts';
import { findDamagedFiles, type SmallFile } from './scrub/small-files.ts';
import { openSnapshotFile, type SnapshotFile } from './snapshot-file.ts';
import { type ImageSource, openSnapshot, type SnapshotSource } from './snapshot-read.ts';
import type { SnapshotStage } from './snapshot-stage.ts';
import { measureSpace } from './space.ts';

const pollMs = 5;
/** How long a repair waits for the image to catch up with the state. It normally does so every second. */
const catchUpMsMax = 10_000;

/** The running member. */
export interface RepairHost {
  /** The applied state; undefined while the member has no valid one. */
  state(): Machine | undefined;
  /** Damage was found on disk. */
  onDamage(what: string): void;
  /** The state in memory does not match its digest. */
  onMemoryDamage(): void;
}

export class DiskRepair {
  host: RepairHost = { state: () => undefined, onDamage: () => undefined, onMemoryDamage: () => undefined };
  /** Progress of the current repair. */
  writtenBytes = 0;
  readonly #disks: MemberDisks;
  readonly #paths: DataPaths;
  readonly #smallFiles: readonly SmallFile[];

  constructor(disks: MemberDisks, paths: DataPaths, smallFiles: readonly SmallFile[]) {
    this.#disks = disks;
    this.#paths = paths;
    this.#smallFiles = smallFiles;
    disks.onDamage = (what) => this.host.onDamage(what);
  }

  /** Describes damage that is not repaired yet. */
  get damage(): string | undefined {
    return this.#disks.current.damage ?? this.#disks.smallFileDamage;
  }

  /** Verifies all files, and reports damage to the host. Rejects if that was not possible for another reason. */
  async scrub(throttle: ScrubReader['throttle']): Promise<void> {
    // During a repair of these files, a finding could be outdated by the time it is reported.
    const [first] = this.#disks.smallFileDamage === undefined ? await findDamagedFiles(this.#smallFiles) : [];
    if (first !== undefined) {
      this.#disks.smallFileDamage = first.what;
      this.host.onDamage(first.what);
    }
    const { current, identity } = this.#disks;
    const isObsolete = (): boolean => current !== this.#disks.current || current.damage !== undefined;
    const untilObsolete = new ScrubReader((bytes) =>
      isObsolete() ? Promise.reject(new Error('the generation is being replaced')) : throttle(bytes),
    );
    try {
      await current.wal.scrub(untilObsolete);
      // A member without a valid state waits for a snapshot, which replaces the image.
      if (this.host.state() !== undefined) await scrubImage(current.image, identity, untilObsolete);
    } catch (error) {
      if (!isObsolete()) throw error;
    }
  }

  /** Makes one attempt to repair all known damage. One call at a time. */
  async run(): Promise<void> {
    this.writtenBytes = 0;
    await this.#restoreDirectories();
    for (const { file } of await findDamagedFiles(this.#smallFiles)) await file.rewrite();
    this.#disks.smallFileDamage = undefined;
    if (this.#disks.current.damage === undefined) return;
    const machine = this.#state();
    // The quota size of a state is at least its size on disk.
    await this.#requireSpace(machine.sizeBytes + 2 * walSegmentBytes);
    const release = await this.#disks.stage.reserve();
    if (release === undefined) throw new Error('a snapshot is arriving, which will replace the damaged files');
    await this.#rewrite(machine).finally(release);
  }

  /** A snapshot for another member: from disk, or from memory if the disk is damaged. */
  openSnapshot(): Promise<SnapshotSource> {
    return this.#openIntact(openSnapshot);
  }

  /** The same for a backup. */
  openSnapshotFile(): Promise<SnapshotFile> {
    return this.#openIntact(openSnapshotFile);
  }

  async #openIntact<T>(open: (source: ImageSource) => Promise<T>): Promise<T> {
    const { current } = this.#disks;
    try {
      if (current.damage === undefined) return await open(current.image);
    } catch (error) {
      if (current.damage === undefined) throw error;
    }
    while (!this.#state().isWhole) await sleep(pollMs);
    return open(this.#sourceOf(this.#state().snapshot()));
  }

  async #restoreDirectories(): Promise<void> {
    const { root, member } = this.#paths;
    // It may have been moved or unmounted on purpose.
    if (!(await isThere(root))) throw new Error(`${root} does not exist; put it back or create it`);
    await this.#disks.assertOurs();
    // The old log is written until the new one takes over.
    if (this.#disks.current.damage === undefined) await makeDirectory(member);
    else await makeDirectory(generationPaths(member, this.#disks.identity.generation).log);
  }

  /** The reserve stays free, so that a repair raises no NOSPACE alarm. */
  async #requireSpace(bytes: number): Promise<void> {
    const { freeBytes, reserveBytes } = await measureSpace(this.#paths.root);
    const missing = Math.ceil((bytes + reserveBytes - freeBytes) / 2 ** 20);
    if (missing > 0) throw new Error(`not enough disk space; free another ${missing} MiB for ${this.#paths.root}`);
  }

  async #rewrite(machine: Machine): Promise<void> {
    const disks = this.#disks;
    const stage = disks.newStage();
    try {
      const head = await this.#stageImage(await this.#pauseImage(machine), stage, machine);
      await disks.replaceDamaged(head, stage, () => this.#assertStillValid(machine));
    } finally {
      disks.imageWrites.open();
      await stage.discard();
    }
  }

  /** Takes a snapshot exactly at the end of an image batch, and holds back the next one. That batch then fits either image. */
  async #pauseImage(machine: Machine): Promise<StateSnapshot> {
    const disks = this.#disks;
    let snapshot: StateSnapshot | undefined;
    const takeIfAligned = (): void => {
      if (snapshot !== undefined || !machine.isWhole || machine.appliedIndex !== disks.current.suffix.base) return;
      snapshot = machine.snapshot();
      void disks.imageWrites.close();
    };
    disks.onImageWrite = takeIfAligned;
    try {
      for (let waitedMs = 0; ; waitedMs += pollMs) {
        takeIfAligned();
        if (snapshot !== undefined) return snapshot;
        this.#assertStillValid(machine);
        if (waitedMs > catchUpMsMax) throw new Error('earlier writes have not completed; check the disk');
        await sleep(pollMs);
      }
    } finally {
      disks.onImageWrite = undefined;
    }
  }

  async #stageImage(snapshot: StateSnapshot, stage: SnapshotStage, machine: Machine): Promise<SnapshotHead> {
    const { meta, chunks, close } = await openSnapshot(this.#sourceOf(snapshot));
    const { memberId } = this.#disks.identity;
    const head = { from: memberId, to: memberId, term: meta.term, meta };
    try {
      await stage.begin(head);
      for await (const chunk of chunks) {
        this.#assertStillValid(machine);
        await stage.chunk(chunk);
        await this.#countWritten(chunk.reduce((sum, piece) => sum + sizeOfPiece(piece), 0));
      }
      await stage.end();
      return head;
    } finally {
      await close();
    }
  }

  /** Gives up if something else fills the disk meanwhile. */
  async #countWritten(bytes: number): Promise<void> {
    this.writtenBytes += bytes;
    if (this.writtenBytes % walSegmentBytes < bytes) await this.#requireSpace(0);
  }

  #sourceOf(snapshot: StateSnapshot): ImageSource {
    return memorySource(snapshot, () => this.host.onMemoryDamage());
  }

  #state(): Machine {
    const machine = this.host.state();
    if (machine !== undefined && machine.appliedIndex > 0) return machine;
    throw new Error('this member has no valid state, and waits for that of the leader');
  }

  #assertStillValid(machine: Machine): void {
    if (this.#state() !== machine) throw new Error('a snapshot has replaced the state');
  }
}
