/**
 * Finds damage in an open data directory, and repairs it from the state in memory (docs/decisions/0052). `SelfRepair`,
 * in the server, decides when. The small files (IDENTITY, MEMBERS and the others in `datadir/paths.ts`) are replaced
 * one by one. Any damage to the WAL or the backend is repaired by writing the next generation, while the member serves:
 * 1. `#pauseBackend` takes a snapshot of the state, and holds back the writes to the backend.
 * 2. `#stageBackend` writes that snapshot as a new backend.
 * 3. `MemberStorage.replaceDamaged` copies the later log entries, and commits by replacing IDENTITY.
 *
 * Until then, the snapshots for peers and backups come from memory too, so this class also opens those.
 *
 * Invariants: S7 (data is kept until durably replaced), S10 (safe disk repair from memory), S11 (periodic checks find
 * file damage).
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { walSegmentBytes } from '../base/limits.ts';
import { PauseCounter } from '../base/steps.ts';
import type { SnapshotHeader } from '../core/raft/message.ts';
import type { StateSnapshot } from '../core/state/snapshot.ts';
import type { StateMachine } from '../core/state/state-machine.ts';
import type { RecordOrPack } from '../core/store/backend.ts';
import { recordsByteLength } from '../core/store/records/contiguous-record.ts';
import type { Scheduler } from '../platform/scheduler.ts';
import { type DataPaths, generationPaths, memberPaths } from './datadir/paths.ts';
import { makeDirectory, pathExists } from './fs/durable.ts';
import { measureSpace } from './fs/space.ts';
import { scrubBackend } from './scrub/backend.ts';
import { ScrubReader } from './scrub/reader.ts';
import { findDamagedFiles, type SmallFile } from './scrub/small-files.ts';
import { openSnapshotFile, type SnapshotFile } from './snapshot/backup.ts';
import { type BackendSource, openSnapshot, type SnapshotSource } from './snapshot/source.ts';
import type { SnapshotStage } from './snapshot/stage.ts';
import type { MemberStorage } from './storage.ts';

const chunksPerStep = 4;
const pollMs = 5;
/** How long a repair waits for the backend to catch up with the state. It normally does so every second. */
const catchUpMsMax = 10_000;

/** Callbacks to the running member. */
export interface RepairCallbacks {
  /** The applied state; undefined while the member has no valid one. */
  state(): StateMachine | undefined;
  /** Damage was found on disk. */
  onDamage(description: string): void;
  /** The state in memory does not match its digest. */
  onMemoryDamage(): void;
}

export class DiskRepair {
  callbacks: RepairCallbacks = { state: () => undefined, onDamage: () => undefined, onMemoryDamage: () => undefined };
  /** Progress of the current repair. */
  writtenBytes = 0;
  readonly #storage: MemberStorage;
  readonly #paths: DataPaths;
  readonly #smallFiles: readonly SmallFile[];

  constructor(storage: MemberStorage, paths: DataPaths, smallFiles: readonly SmallFile[]) {
    this.#storage = storage;
    this.#paths = paths;
    this.#smallFiles = smallFiles;
    storage.onDamage = (description) => this.callbacks.onDamage(description);
  }

  /** Describes damage that is not repaired yet. */
  get damage(): string | undefined {
    return this.#storage.current.damage ?? this.#storage.smallFileDamage;
  }

  /** Whether `damage` is only a write that found the disk full, so that no data is at risk. */
  get isOnlyDiskFull(): boolean {
    return this.#storage.current.isOnlyDiskFull === true && this.#storage.smallFileDamage === undefined;
  }

  /**
   * Checks cheaply whether IDENTITY, the WAL or the backend has been deleted. Returns true if the caller should start a
   * `scrub`, which then reports the damage. If damage is known already, the repair that follows needs no scrub.
   */
  async checkForMissingFiles(): Promise<boolean> {
    const { member } = this.#paths;
    const { current, identity } = this.#storage;
    const paths = [
      memberPaths(member).identity,
      current.wal.currentPath,
      join(generationPaths(member, identity.generation).backend, 'CURRENT'),
    ];
    const found = await Promise.all(paths.map(pathExists));
    const missing = paths.find((_, index) => !found[index]);
    // A generation that has been replaced during the check is removed on purpose.
    const isReplaced = current !== this.#storage.current;
    if (missing === undefined || isReplaced) return false;
    if (this.isOnlyDiskFull) {
      // `scrub` skips a generation that has found the disk full, so the loss is reported here. The backend's callback
      // marks the whole generation as damaged, whichever file is missing.
      current.backend.owner.onDamage(`${missing} is missing`);
    }
    return this.damage === undefined;
  }

  /** Reads and verifies all files, and reports damage to `callbacks.onDamage`. Rejects on any other error. */
  async scrub(throttle: ScrubReader['throttle']): Promise<void> {
    // A repair could rewrite a small file between this read and the report. So none is checked while one is pending.
    const isRepairPending = this.#storage.smallFileDamage !== undefined;
    const first = isRepairPending ? undefined : (await findDamagedFiles(this.#smallFiles))[0];
    if (first !== undefined) {
      this.#storage.smallFileDamage = first.description;
      this.callbacks.onDamage(first.description);
    }
    const { current, identity } = this.#storage;
    const isObsolete = (): boolean => current !== this.#storage.current || current.damage !== undefined;
    const reader = new ScrubReader((bytes) =>
      isObsolete() ? Promise.reject(new Error('the generation is being replaced')) : throttle(bytes),
    );
    try {
      await current.wal.scrub(reader, current.backend.scheduler);
      // A member without a valid state waits for a snapshot, which replaces the backend.
      if (this.callbacks.state() !== undefined) await scrubBackend(current.backend, identity, reader);
    } catch (error) {
      if (!isObsolete()) throw error;
    }
  }

  /** Makes one attempt to repair all known damage. One call at a time. */
  async run(): Promise<void> {
    this.writtenBytes = 0;
    await this.#restoreDirectories();
    for (const { file } of await findDamagedFiles(this.#smallFiles)) await file.rewrite();
    this.#storage.smallFileDamage = undefined;
    if (this.#storage.current.damage === undefined) return;
    const machine = this.#requireState();
    // The new backend needs at most `sizeBytes`, the size counted against the quota. The new WAL needs a segment and
    // its spare.
    await this.#requireSpace(machine.sizeBytes + 2 * walSegmentBytes);
    const release = await this.#storage.stage.reserve();
    if (release === undefined) throw new Error('a snapshot is arriving, which will replace the damaged files');
    await this.#replaceGeneration(machine).finally(release);
  }

  /** Opens a snapshot for a peer, from disk or, if the disk is damaged, from memory. */
  openSnapshot(): Promise<SnapshotSource> {
    return this.#openIntact(openSnapshot);
  }

  /** Like `openSnapshot`, but in the file format of a backup. */
  openSnapshotFile(): Promise<SnapshotFile> {
    return this.#openIntact(openSnapshotFile);
  }

  /** Opening the backend may itself find damage, in which case memory is used too. */
  async #openIntact<T>(open: (source: BackendSource) => Promise<T>): Promise<T> {
    const { current } = this.#storage;
    try {
      if (current.damage === undefined) return await open(current.backend);
    } catch (error) {
      if (current.damage === undefined) throw error;
    }
    // A long command takes several turns to apply, and a snapshot must not have only a part of it.
    while (!this.#requireState().isBetweenEntries) await sleep(pollMs);
    return open(this.#toSource(this.#requireState().snapshot()));
  }

  /** Creates the directories that the repair writes to, in case they were deleted. */
  async #restoreDirectories(): Promise<void> {
    const { root, member } = this.#paths;
    // The root may have been moved or unmounted on purpose. If it was deleted, `DataDirLock.restore` creates it again.
    if (!(await pathExists(root))) throw new Error(`${root} does not exist; put it back or create it`);
    await this.#storage.assertOwned();
    // The damaged WAL takes writes until the commit, so it needs its directory too.
    if (this.#storage.current.damage === undefined) await makeDirectory(member);
    else await makeDirectory(generationPaths(member, this.#storage.identity.generation).log);
  }

  /**
   * Requires `bytes` in addition to the disk reserve. After a full disk, the repair may use the reserve, because it
   * ends the shortage. It then leaves only `walSegmentBytes` free, which is what it writes between two checks.
   */
  async #requireSpace(bytes: number): Promise<void> {
    const { freeBytes, reserveBytes } = await measureSpace(this.#paths.root);
    const keptFreeBytes = this.isOnlyDiskFull ? walSegmentBytes : reserveBytes;
    const missingMiB = Math.ceil((bytes + keptFreeBytes - freeBytes) / 2 ** 20);
    if (missingMiB > 0) {
      throw new Error(`not enough disk space; free another ${missingMiB} MiB for ${this.#paths.root}`);
    }
  }

  async #replaceGeneration(machine: StateMachine): Promise<void> {
    const storage = this.#storage;
    const stage = storage.newStage();
    try {
      const header = await this.#stageBackend(await this.#pauseBackend(machine), stage, machine);
      await storage.replaceDamaged(header, stage, () => this.#assertStillValid(machine));
    } finally {
      storage.backendWrites.open();
      await stage.discard();
    }
  }

  /**
   * Takes the snapshot for the new backend, and pauses backend writes. Each write is a *batch* with the changes since
   * the previous one. If the last batch ended at index 100, the next has the changes from 101 on. It is held back until
   * the repair ends, and then goes to the new backend, or to the old one after a failure. To fit both, the snapshot
   * must be at exactly 100. So this waits until the state is *aligned*: it has applied nothing since the last batch.
   */
  async #pauseBackend(machine: StateMachine): Promise<StateSnapshot> {
    const storage = this.#storage;
    let snapshot: StateSnapshot | undefined;
    const takeIfAligned = (): void => {
      const lastBatchIndex = storage.current.suffix.base;
      if (snapshot !== undefined || !machine.isBetweenEntries || machine.appliedIndex !== lastBatchIndex) return;
      snapshot = machine.snapshot();
      // This holds back the next batch at once. `replaceDamaged` later waits for the one that is being written.
      void storage.backendWrites.close();
    };
    // A busy member is aligned only at the moment when a batch starts. An idle one starts no batch, so it is polled.
    storage.onBackendWrite = takeIfAligned;
    try {
      for (let waitedMs = 0; ; waitedMs += pollMs) {
        takeIfAligned();
        if (snapshot !== undefined) return snapshot;
        this.#assertStillValid(machine);
        if (waitedMs > catchUpMsMax) throw new Error('earlier writes have not completed; check the disk');
        await sleep(pollMs);
      }
    } finally {
      storage.onBackendWrite = undefined;
    }
  }

  async #stageBackend(snapshot: StateSnapshot, stage: SnapshotStage, machine: StateMachine): Promise<SnapshotHeader> {
    const { meta, chunks, close } = await openSnapshot(this.#toSource(snapshot));
    const { memberId } = this.#storage.identity;
    // The stage receives the snapshot as if this member had sent it to itself.
    const header = { from: memberId, to: memberId, term: meta.term, meta };
    try {
      await stage.begin(header);
      for await (const chunk of chunks) {
        this.#assertStillValid(machine);
        await stage.chunk(chunk);
        await this.#countWritten(chunk.reduce((sum, item) => sum + recordsByteLength(item), 0));
      }
      await stage.end();
      return header;
    } finally {
      await close();
    }
  }

  /**
   * Rechecks the free space after every `walSegmentBytes`, because something else may fill the disk during the repair.
   */
  async #countWritten(bytes: number): Promise<void> {
    this.writtenBytes += bytes;
    const hasPassedMultiple = this.writtenBytes % walSegmentBytes < bytes;
    if (hasPassedMultiple) await this.#requireSpace(0);
  }

  /** Presents an in-memory snapshot as a backend, for a single reader that closes it. */
  #toSource(snapshot: StateSnapshot): BackendSource {
    const { scheduler } = this.#storage.current.backend;
    return {
      directory: 'memory',
      scheduler,
      isOpen: true,
      owner: { onDamage: () => this.callbacks.onMemoryDamage() },
      snapshot: () => ({ chunks: () => readStateChunks(snapshot, scheduler), close: async () => snapshot.close() }),
    };
  }

  #requireState(): StateMachine {
    const machine = this.callbacks.state();
    if (machine !== undefined && machine.appliedIndex > 0) return machine;
    throw new Error('this member has no valid state, and waits for that of the leader');
  }

  #assertStillValid(machine: StateMachine): void {
    if (this.#requireState() !== machine) throw new Error('a snapshot has replaced the state');
  }
}

async function* readStateChunks(snapshot: StateSnapshot, scheduler: Scheduler): AsyncGenerator<RecordOrPack[]> {
  const pauses = new PauseCounter(chunksPerStep);
  for (const chunk of snapshot.chunks()) {
    if (chunk.length > 0) yield chunk;
    if (pauses.due()) await scheduler.pause();
  }
}
