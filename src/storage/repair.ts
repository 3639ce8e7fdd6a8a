/**
 * Finds damage in an open data directory, and repairs it from the state in memory (docs/decisions/0052). `SelfRepair`,
 * in the server, decides when. The small files (IDENTITY, MEMBERS and the others in `datadir/paths.ts`) are replaced
 * one by one. A damaged WAL or backend is replaced by a new generation while the member serves (`Generations.repair`).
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
import type { Damage } from './damage.ts';
import { type DataPaths, generationPaths, memberPaths } from './datadir/paths.ts';
import { makeDirectory, pathExists } from './fs/durable.ts';
import { measureSpace } from './fs/space.ts';
import type { RepairSource } from './generations.ts';
import { scrubBackend } from './scrub/backend.ts';
import { ScrubReader } from './scrub/reader.ts';
import { findDamagedFiles, type SmallFile } from './scrub/small-files.ts';
import { openSnapshotFile, type SnapshotFile } from './snapshot/backup.ts';
import { type BackendSource, openSnapshot, type SnapshotSource } from './snapshot/source.ts';
import type { SnapshotStage } from './snapshot/stage.ts';
import type { MemberStorage } from './storage.ts';

const chunksPerStep = 4;
const pollMs = 5;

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
  readonly #damage: Damage;
  readonly #paths: DataPaths;
  readonly #smallFiles: readonly SmallFile[];

  constructor(storage: MemberStorage, paths: DataPaths, smallFiles: readonly SmallFile[]) {
    this.#storage = storage;
    this.#damage = storage.damage;
    this.#paths = paths;
    this.#smallFiles = smallFiles;
    storage.damage.onFound = (description) => this.callbacks.onDamage(description);
  }

  /** Describes damage that is not repaired yet. */
  get damage(): string | undefined {
    return this.#damage.description;
  }

  /** Whether `damage` is only a write that found the disk full, so that no data is at risk. */
  get isOnlyDiskFull(): boolean {
    return this.#damage.isOnlyDiskFull;
  }

  /** Checks cheaply whether files have been deleted. Returns true if a `scrub` is needed to report that. */
  async checkForMissingFiles(): Promise<boolean> {
    const { current } = this.#storage;
    const missing = await this.#findMissingFile();
    // A generation that has been replaced during the check is removed on purpose.
    if (missing === undefined || current !== this.#storage.current) return false;
    if (this.#damage.description === undefined) return true;
    // A repair is pending already, but after a full disk it assumes that no data is at risk.
    if (this.#damage.isOnlyDiskFull) {
      this.#damage.reportGeneration(current, `${current.backend.directory}: ${missing} is missing`);
    }
    return false;
  }

  /** Looks for IDENTITY, and for one file each of the WAL and the backend. */
  async #findMissingFile(): Promise<string | undefined> {
    const { member } = this.#paths;
    const { current, identity } = this.#storage;
    const paths = [
      memberPaths(member).identity,
      current.wal.currentPath,
      join(generationPaths(member, identity.generation).backend, 'CURRENT'),
    ];
    const found = await Promise.all(paths.map(pathExists));
    return paths.find((_, index) => !found[index]);
  }

  /** Reads and verifies all files, and reports damage to `callbacks.onDamage`. Rejects on any other error. */
  async scrub(throttle: ScrubReader['throttle']): Promise<void> {
    // A repair could rewrite a small file between this read and the report. So none is checked while one is pending.
    if (!this.#damage.affectsSmallFile) {
      const [first] = await findDamagedFiles(this.#smallFiles);
      if (first !== undefined) this.#damage.reportSmallFile(first.description);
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
    this.#damage.onSmallFilesRepaired();
    if (!this.#damage.affectsGeneration) return;
    const machine = this.#requireState();
    // The new backend needs at most `sizeBytes`, the size counted against the quota. The new WAL needs a segment and
    // its spare.
    await this.#requireSpace(machine.sizeBytes + 2 * walSegmentBytes);
    const release = await this.#storage.stage.reserve();
    if (release === undefined) throw new Error('a snapshot is arriving, which will replace the damaged files');
    const source: RepairSource = {
      machine,
      writeToStage: (snapshot, stage) => this.#writeToStage(snapshot, stage, machine),
      throwIfCancelled: () => this.#assertStillValid(machine),
    };
    await this.#storage.repairGeneration(source).finally(release);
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
    const { log } = generationPaths(member, this.#storage.identity.generation);
    await makeDirectory(this.#damage.affectsGeneration ? log : member);
  }

  /**
   * Requires `bytes` in addition to the disk reserve. After a full disk, the repair may use the reserve, because it
   * ends the shortage. It then leaves only `walSegmentBytes` free, which is what it writes between two checks.
   */
  async #requireSpace(bytes: number): Promise<void> {
    const { freeBytes, reserveBytes } = await measureSpace(this.#paths.root);
    const keptFreeBytes = this.#damage.isOnlyDiskFull ? walSegmentBytes : reserveBytes;
    const missingMiB = Math.ceil((bytes + keptFreeBytes - freeBytes) / 2 ** 20);
    if (missingMiB > 0) {
      throw new Error(`not enough disk space; free another ${missingMiB} MiB for ${this.#paths.root}`);
    }
  }

  async #writeToStage(snapshot: StateSnapshot, stage: SnapshotStage, machine: StateMachine): Promise<SnapshotHeader> {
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
