/**
 * Holds a member's open files, passes the node's writes to them, and replaces them at a snapshot install or a repair.
 * `boot.ts` opens them, and docs/internals/storage.md gives an overview of this folder.
 * Invariants: D3 (replay is idempotent), D5 (formats are declared before use), R10 (quorums use the latest
 * configuration), R11 (atomic snapshot installation), R13 (no participation after data loss), S1 (acknowledged writes
 * survive power loss), S2 (corrupt data is never used), S4 (failed syncs are never acknowledged), S7 (data is kept
 * until durably replaced), S10 (safe disk repair from memory).
 *
 * The write-ahead log (`wal/`) holds Raft's entries and hard state, and the backend (`backend/`) the applied state as
 * of some log index. The two form a *generation*, `gen-<n>` in the data directory. The IDENTITY file names the current
 * one. An install (`snapshot/`) or a repair (`repair.ts`) builds the next, and commits it by atomically replacing
 * IDENTITY. After a crash, exactly one complete generation is therefore in effect (R11, S10).
 *
 * IDENTITY also records the data format. It is raised before anything in a newer format is written (D5), so that an
 * older release refuses to start instead of treating the data as damaged (S7).
 *
 * A failed write is normally fatal (S4). But if the files are damaged, memory may hold the only intact copy, and an
 * exit does not free a full disk. In both cases the generation counts as *damaged* until a repair replaces it:
 *
 *     State                   A WAL write             A backend write             Trimming the WAL
 *     intact                  is fatal if it fails    is fatal if it fails        is done
 *     damaged                 is still attempted      is still attempted          is put off while there is space
 *     - a WAL write failed    waits for the repair    is as above                 is as above
 *     - backend abandoned     is as above             only reports success        is never done
 *     being repaired          waits at the commit     waits for the repair        is as above
 *     installing a snapshot   is not allowed          is not allowed              is not allowed
 *
 * Writes wait at a `WriteGate`. Each passes it with `start`, and calls `finish` at its end. `close` holds back further
 * writes until `open`, and resolves when the one in flight has finished.
 */

import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { assert } from '../base/assert.ts';
import { oldestDataFormat } from '../base/data-format.ts';
import { logWaitingBytesMax } from '../base/limits.ts';
import {
  dataFormatOfEntries,
  dataFormatOfMembership,
  decodeMembership,
  type Membership,
  membershipVersion,
} from '../core/raft/confchange/membership.ts';
import type { Entry, Index, LogBase, WriteGroup } from '../core/raft/entry.ts';
import type { SnapshotHeader } from '../core/raft/message.ts';
import type { WriteCallback } from '../core/raft/wal.ts';
import type { BackendBatch } from '../core/store/backend.ts';
import { syncDirectory } from '../platform/files.ts';
import type { Scheduler } from '../platform/scheduler.ts';
import type { DiskBackend } from './backend/backend.ts';
import { classifyBackendError, isCausedByDamage, isCausedByFullDisk } from './backend/errors.ts';
import type { BackendQuarantine } from './backend/quarantine.ts';
import { type Identity, writeIdentity } from './datadir/identity.ts';
import { refreshMembers, writeMembers } from './datadir/members-file.ts';
import type { Ownership } from './datadir/ownership.ts';
import { type DataPaths, generationPaths, memberPaths } from './datadir/paths.ts';
import { type OwnershipCheck, removeTree, type StepHook } from './fs/durable.ts';
import { type DiskSpace, measureSpace } from './fs/space.ts';
import { scrubBackend } from './scrub/backend.ts';
import { ScrubReader } from './scrub/reader.ts';
import { SerialQueue } from './serial-queue.ts';
import { checkReadable } from './snapshot/source.ts';
import { SnapshotStage, type StagedBackend } from './snapshot/stage.ts';
import type { FsWal, WalProvider } from './wal/fs-wal.ts';
import { LogSuffix } from './wal/log-suffix.ts';
import { WriteGate } from './write-gate.ts';

/**
 * The open WAL and backend of one generation. It is intact until `damage` is set, and stays damaged until it is
 * replaced. Only a damaged one has the three fields after `damage`, which are independent of each other.
 */
interface Generation {
  readonly wal: FsWal;
  /** The synced entries after the last batch that was passed to the backend, kept in memory for a repair. */
  readonly suffix: LogSuffix;
  readonly backend: DiskBackend;
  /** Describes the first damage found, by a failed read or write, or by a scrub: a periodic check of all files. */
  damage?: string;
  /**
   * The only `damage` is that a write found the disk full. The files cannot be written again, but they have all
   * acknowledged data, so a restart would lose nothing.
   */
  isOnlyDiskFull?: boolean;
  /** The damaged backend accepts no more writes, so the log is the only record of later changes. */
  isBackendAbandoned?: boolean;
  /**
   * A WAL write that failed in this generation and is not acknowledged yet (S4). The repair calls this to repeat the
   * write in the next generation.
   */
  retryLogWrite?: () => void;
}

const commitRetryMs = 1_000;
const readersPollMs = 100;

export interface MemberStorageOptions {
  readonly paths: DataPaths;
  readonly identity: Identity;
  readonly ownership: Ownership;
  readonly membership: Membership;
  /** Unusable backends that were moved aside at startup. */
  readonly quarantine: BackendQuarantine;
  readonly scheduler: Scheduler;
  readonly walProvider: WalProvider;
  readonly notice: (line: string, urgent?: boolean) => void;
  /** Called before each step of an install or a repair, so that tests can simulate a crash there. */
  readonly hook: StepHook;
}

export class MemberStorage {
  readonly #options: MemberStorageOptions;
  /** Receives snapshots for the next generation. */
  readonly stage: SnapshotStage;
  /** Rejects if another process has taken over the data directory. */
  readonly assertOwned: OwnershipCheck;
  /** A repair closes this gate to pause backend writes. */
  readonly backendWrites = new WriteGate();
  /** Damage to a file outside the generation, such as IDENTITY. `DiskRepair` sets it, and clears it once repaired. */
  smallFileDamage: string | undefined;
  /** Called once for a generation that is found damaged. */
  onDamage: (description: string) => void = () => undefined;
  /** Called synchronously when a backend write has started. A repair waits for that moment to snapshot the state. */
  onBackendWrite: (() => void) | undefined;
  /** A repair closes this gate while it copies the last entries and commits. */
  readonly #logWrites = new WriteGate();
  readonly #ownership: Ownership;
  #identity: Identity;
  #nextClusterId: bigint;
  #current: Generation;
  /** The newest member list seen. It is for rewriting MEMBERS, the file that caches the members' addresses. */
  #membership: Membership;
  #quarantine: BackendQuarantine | undefined;
  /**
   * Serializes the writes that raise the data format in IDENTITY, or rewrite a damaged one. After a failed raise it
   * stays rejected, so that later raises fail too (S4), until a repair has written the file anew. An install and a
   * repair's commit write IDENTITY directly: only a WAL write raises the format, and none runs at those times.
   */
  #identityWrites: Promise<void> = Promise.resolve();
  #isInstalling = false;
  /** Resolves when the last install has finished. Never rejects. */
  #lastInstall: Promise<unknown> = Promise.resolve();
  /** Resolves when the generations replaced by repairs have been removed. Never rejects. */
  #removals: Promise<unknown> = Promise.resolve();
  #isClosing = false;
  #hasSpareSpace = true;
  readonly #membersWrites = new SerialQueue();

  constructor(options: MemberStorageOptions, current: Generation) {
    this.#options = options;
    this.#identity = options.identity;
    this.#nextClusterId = options.identity.clusterId;
    this.#ownership = options.ownership;
    this.assertOwned = options.ownership.assertOwned;
    this.#current = this.#attachCallbacks(current);
    this.#membership = options.membership;
    this.#quarantine = options.quarantine;
    this.stage = this.newStage();
  }

  /**
   * Creates a stage, which builds the next generation's backend. `this.stage` is the one for snapshots, and a repair
   * creates its own. Both use the same directory, so the repair must call `this.stage.reserve` first.
   */
  newStage(): SnapshotStage {
    const { paths, hook, scheduler } = this.#options;
    return new SnapshotStage(paths.member, () => this.#nextIdentity(), hook, this.assertOwned, scheduler);
  }

  /** The contents of IDENTITY. Each installed snapshot and each repair increments the generation. */
  get identity(): Identity {
    return this.#identity;
  }

  #nextIdentity(): Identity {
    return { ...this.#identity, clusterId: this.#nextClusterId, generation: this.#identity.generation + 1 };
  }

  /** Sets the cluster ID that the next install writes to IDENTITY. Only `force-new-cluster.ts` changes it. */
  setNextClusterId(clusterId: bigint): void {
    this.#nextClusterId = clusterId;
  }

  /** For reading only. Write through `writeLog` and `writeBackend`. */
  get current(): Readonly<Generation> {
    return this.#current;
  }

  /**
   * Appends to the WAL (see `Wal.write`). Must not be called during an install. The write first waits while a repair
   * has paused the WAL, and until IDENTITY records `dataFormat`, the highest format that any entry in `group` needs.
   */
  writeLog(group: WriteGroup, done: WriteCallback, dataFormat = oldestDataFormat): void {
    this.#assertNotInstalling();
    // The three steps run in this order. An error skips to the last.
    const write = (): void => this.#current.wal.write(group, confirmOwnership);
    // If this process was suspended during the write, another one may have taken over and replaced the segment file
    // (see `Ownership`). The write is then lost. So `ifOwned` checks again, and calls `finish` with an error if so.
    const confirmOwnership: WriteCallback = (error) =>
      error === undefined ? this.#ownership.ifOwned(finish, finish) : finish(error);
    const finish: WriteCallback = (error) => {
      const current = this.#current;
      if (error === undefined) current.suffix.append(group);
      this.#logWrites.finish();
      if (error === undefined) done();
      // `done` is not called yet, so Raft waits until the repair has repeated the write.
      else if (this.#tolerateAsDamage(error)) current.retryLogWrite = () => this.writeLog(group, done, dataFormat);
      else done(this.#ownership.rootCause(error));
    };
    this.#logWrites.start(() => this.#withDataFormat(dataFormat, finish, write));
  }

  /**
   * Trims the WAL (see `Wal.dropUpTo`). While there is damage, a restart may need the log to rebuild the backend, so it
   * is kept as long as space allows, up to `logWaitingBytesMax`. Once the backend is abandoned, it is kept in any case.
   */
  dropLogUpTo(index: Index): void {
    this.#assertNotInstalling();
    const { wal, damage, isBackendAbandoned } = this.#current;
    const shouldKeepLog = damage !== undefined && this.#hasSpareSpace && wal.sizeBytes < logWaitingBytesMax;
    if (!shouldKeepLog && isBackendAbandoned !== true) wal.dropUpTo(index);
  }

  /**
   * See `Backend.write`. Must not be called during an install. If a damaged backend fails the write, it is abandoned.
   * `done` then reports success, because `dropLogUpTo` keeps the log, from which the batch can be applied again.
   */
  writeBackend(batch: BackendBatch, done: WriteCallback): void {
    this.#assertNotInstalling();
    const onWritten: WriteCallback = (error) => {
      this.backendWrites.finish();
      if (error === undefined) {
        this.#quarantine?.onBackendWritten(batch.appliedIndex);
      } else if (this.#tolerateAsDamage(error)) {
        this.#current.isBackendAbandoned = true;
        this.#current.backend.rejectWrites(error);
      } else return done(this.#ownership.rootCause(error));
      done();
    };
    this.backendWrites.start(() => {
      const { backend, suffix } = this.#current;
      this.#ownership.ifOwned(() => backend.write(batch, onWritten), onWritten);
      // Even if the write fails, a repair does not need these entries, because it takes their effects from memory.
      suffix.dropUpTo(batch.appliedIndex);
      this.onBackendWrite?.();
    });
  }

  /**
   * Marks the generation as damaged if that is the right response to a failed write, which starts a repair. Returns
   * whether the process may continue, which it may after any error once the generation is damaged. While a small file
   * is damaged, a restart could fail, so any error marks the generation. A takeover is never tolerated.
   */
  #tolerateAsDamage(error: Error): boolean {
    if (this.#ownership.detectTakeover()) return false;
    if (isCausedByDamage(error) || this.smallFileDamage !== undefined) {
      this.#reportDamage(this.#current, classifyBackendError(error).text);
    } else if (isCausedByFullDisk(error)) {
      this.#reportDamage(this.#current, classifyBackendError(error).text, { isOnlyDiskFull: true });
    }
    return this.#current.damage !== undefined;
  }

  /** Updates MEMBERS in the background from the payload of the configuration entry that was just applied. */
  updateMembers(payload: Uint8Array): void {
    const membership = decodeMembership(payload);
    assert(membership !== undefined, 'R10: an applied configuration must be decodable');
    void this.#refreshMembers(membership);
  }

  #refreshMembers(membership: Membership): Promise<void> {
    const { paths, notice } = this.#options;
    if (membershipVersion(membership) >= membershipVersion(this.#membership)) this.#membership = membership;
    return this.#membersWrites.run(async () => {
      const warning = await refreshMembers(memberPaths(paths.member).members, membership, this.assertOwned);
      if (warning !== undefined) notice(warning);
    });
  }

  /** Replaces a damaged MEMBERS file. */
  rewriteMembers(): Promise<void> {
    const { members } = memberPaths(this.#options.paths.member);
    return this.#membersWrites.run(() => writeMembers(members, this.#membership, this.assertOwned));
  }

  /** Replaces a damaged IDENTITY file, unless an install is doing so. */
  async rewriteIdentity(): Promise<void> {
    if (this.#isInstalling) return void (await this.#lastInstall);
    const written = this.#identityWrites.catch(() => undefined).then(() => this.#writeIdentity(this.#identity));
    this.#identityWrites = written.catch(() => undefined);
    await written;
  }

  /**
   * Measures the free space. Reports zero once the WAL has run out of space, whatever the file system says (for example
   * under a user quota).
   */
  async space(): Promise<DiskSpace> {
    const measured = await measureSpace(this.#options.paths.root);
    const space = this.#current.wal.spaceLow ? { ...measured, freeBytes: 0 } : measured;
    this.#hasSpareSpace = space.freeBytes > 2 * space.reserveBytes;
    return space;
  }

  /** Whether the last measurement found more than twice `DiskSpace.reserveBytes` free. */
  get hasSpareSpace(): boolean {
    return this.#hasSpareSpace;
  }

  /**
   * Reclaims disk space, like etcd's defragmentation. Returns false if that was not completed. Rejects if a table is
   * damaged.
   */
  async compactBackend(): Promise<boolean> {
    const { backend } = this.#current;
    await checkReadable(backend, readFile);
    return backend.compact();
  }

  /**
   * Replaces the current generation with the staged backend and a new WAL that begins at `header.meta` and contains
   * `log`. The rename of IDENTITY is the commit point. If this rejects, the process must exit; the next start finds
   * either the old or the new generation.
   */
  install(header: SnapshotHeader, log: WriteGroup): Promise<void> {
    const installing = this.#install(header, log).catch((error: Error) =>
      Promise.reject(this.#ownership.rootCause(error)),
    );
    this.#lastInstall = installing.catch(() => undefined);
    return installing;
  }

  async #install(header: SnapshotHeader, log: WriteGroup): Promise<void> {
    this.#assertNotInstalling();
    assert(this.#logWrites.isIdle && this.backendWrites.isIdle, 'R11: writes must end before an install');
    assert(log.hardState !== undefined, 'R11: the new log must begin with the hard state');
    this.#isInstalling = true;
    const staged = this.stage.takeStaged(header);
    await this.#identityWrites.catch(() => undefined);
    // 1. Make the new generation durable, including its directory entries.
    const identity = this.#nextIdentityFor(staged, log.entries);
    const base = { index: header.meta.index, term: header.meta.term };
    const wal = await this.#createNextWal(base, log);
    await this.#syncNextGeneration();
    // 2. Commit.
    await this.#writeIdentity(identity);
    // 3. Clean up. After a crash, the next start does this.
    const suffix = new LogSuffix({ base, hardState: log.hardState, entries: log.entries }, base.index);
    const removeOld = this.#switchTo(identity, { wal, suffix, backend: staged.backend });
    this.#isInstalling = false;
    await this.#refreshMembers(staged.membership);
    await removeOld();
    // Last, so that the node learns of this install before the next staged snapshot reaches it.
    this.stage.finishInstall();
  }

  /**
   * Replaces a damaged generation by the backend in `stage` and a copy of the log after it. Backend writes must be
   * paused at that backend's index. `throwIfCancelled` can stop this before the commit. After a rejection the old
   * generation is still in use, and the caller discards the stage.
   */
  async replaceDamaged(header: SnapshotHeader, stage: SnapshotStage, throwIfCancelled: () => void): Promise<void> {
    const old = this.#current;
    const { suffix } = old;
    const base = { index: header.meta.index, term: header.meta.term };
    assert(base.index === suffix.base, 'S10: the new log must begin where the new backend ends');
    // 1. Read the new backend back from disk, to verify it.
    await scrubBackend(stage.staged.backend, this.#nextIdentity(), new ScrubReader(async () => throwIfCancelled()));
    // The gate is closed already. This only waits for a batch that the old backend may still be writing.
    await this.backendWrites.close();
    // 2. Copy the log to a new WAL, while the old WAL still takes writes.
    suffix.beginCopy();
    const wal = await this.#createNextWal(base, suffix.nextGroup());
    try {
      await this.#syncNextGeneration();
      await copyLog(suffix, wal);
      // 3. Pause those writes, copy what they have added meanwhile, and commit.
      await this.#logWrites.close();
      await copyLog(suffix, wal);
      throwIfCancelled();
      const { backend } = stage.staged;
      // The copied entries come from the old WAL, so IDENTITY records their data format already.
      const identity = this.#nextIdentityFor(stage.staged, []);
      // Once the backend is taken from the stage, the caller's `discard` no longer removes it.
      await this.#commitRepair(identity, () => stage.takeStaged(header));
      const removeOld = this.#switchTo(identity, { wal, suffix, backend });
      this.#removals = Promise.allSettled([this.#removals, this.#waitForReaders(old.backend).then(removeOld)]);
    } catch (error) {
      await wal.close();
      throw error;
    } finally {
      this.#logWrites.open();
    }
    // 4. Forget any earlier failure to write IDENTITY, and repeat the WAL write that failed, if one did.
    this.#identityWrites = this.#identityWrites.catch(() => undefined);
    old.retryLogWrite?.();
  }

  /**
   * Replaces IDENTITY to commit a repair. If an error comes at or after the rename, the file on disk may name either
   * generation, so neither may be written or removed. Just before the rename, this therefore calls `beforeRename`,
   * which must protect the new one. From then on it retries until it succeeds, or another process takes over.
   */
  async #commitRepair(identity: Identity, beforeRename: () => void): Promise<void> {
    let isInDoubt = false;
    // `writeIdentity` calls its hook before each of its steps, and not only in tests.
    const hook: StepHook = (step) => {
      this.#options.hook(step);
      if (step !== 'rename' || isInDoubt) return;
      isInDoubt = true;
      beforeRename();
    };
    for (;;) {
      try {
        return await this.#writeIdentity(identity, hook);
      } catch (error) {
        if (!isInDoubt || this.#ownership.detectTakeover()) throw error;
        this.#options.notice(`cannot commit the repair (${String(error)}); writes wait while it is retried`, true);
        await sleep(commitRetryMs);
      }
    }
  }

  /** Lets backups and snapshots that are reading the backend finish. */
  async #waitForReaders(backend: DiskBackend): Promise<void> {
    while (backend.hasReaders && !this.#isClosing) await sleep(readersPollMs);
  }

  /** The identity of the next generation, with the data format that its contents need. */
  #nextIdentityFor(staged: StagedBackend, entries: readonly Entry[]): Identity {
    const dataFormat = Math.max(
      this.#identity.dataFormat,
      staged.dataFormat,
      dataFormatOfMembership(staged.membership),
      dataFormatOfEntries(entries),
    );
    return { ...this.#nextIdentity(), dataFormat };
  }

  #createNextWal(base: LogBase, initial: WriteGroup): Promise<FsWal> {
    const { paths, walProvider, hook } = this.#options;
    const identity = this.#nextIdentity();
    hook('make log');
    return walProvider.create(generationPaths(paths.member, identity.generation).log, { identity, base, initial });
  }

  async #syncNextGeneration(): Promise<void> {
    const { paths, hook } = this.#options;
    const next = generationPaths(paths.member, this.#nextIdentity().generation);
    hook('sync generation');
    for (const directory of [next.log, next.backend, next.directory, paths.member]) await syncDirectory(directory);
  }

  /** Starts using a committed generation. Returns a function that closes and removes the old one. */
  #switchTo(identity: Identity, next: Generation): () => Promise<void> {
    const { paths, notice, hook } = this.#options;
    const [old, quarantine] = [this.#current, this.#quarantine];
    const { directory } = generationPaths(paths.member, this.#identity.generation);
    hook('switch');
    this.#identity = identity;
    this.#current = this.#attachCallbacks(next);
    // Quarantined backends are removed with their generation, because the new one has everything that this member ever
    // applied.
    this.#quarantine = undefined;
    return async () => {
      await old.wal.close();
      await old.backend.close();
      await quarantine?.settled();
      hook('remove old generation');
      await removeTree(directory).catch((error: unknown) => {
        notice(`${directory}: could not be removed (${String(error)}); the next start tries again`);
      });
    };
  }

  /**
   * Waits for pending writes and installs, then closes all files and drops any staged snapshot. Must not be called
   * during a repair.
   */
  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#lastInstall;
    await this.#removals;
    await this.#membersWrites.settled();
    await this.#identityWrites.catch(() => undefined);
    await this.#ownership.settled();
    await this.stage.discard();
    await this.#quarantine?.settled();
    await this.#current.wal.close();
    await this.#current.backend.close();
  }

  #attachCallbacks(generation: Generation): Generation {
    const { wal, backend } = generation;
    const { assertOwned } = this;
    wal.setOwner({
      assertOwned,
      onDamage: (description) => this.#reportDamage(generation, description),
      // A repair closes `#logWrites` and waits for the write in flight. Retrying would block the repair, so the write
      // fails instead, and is repeated in the new WAL.
      shouldRetry: (error) =>
        generation === this.#current && !this.#logWrites.isClosed && this.#tolerateAsDamage(error),
    });
    backend.owner = {
      assertOwned,
      onDamage: (description) => this.#reportDamage(generation, `${backend.directory}: ${description}`),
    };
    return generation;
  }

  #reportDamage(generation: Generation, description: string, { isOnlyDiskFull = false } = {}): void {
    // Only the first damage is reported, except that real damage replaces a full disk.
    const isNews = generation.damage === undefined || (generation.isOnlyDiskFull === true && !isOnlyDiskFull);
    if (generation !== this.#current || !isNews) return;
    generation.isOnlyDiskFull = isOnlyDiskFull;
    generation.damage = description;
    this.onDamage(description);
  }

  /**
   * Runs `write` once IDENTITY records at least `dataFormat`, provided that this process still owns the directory. If
   * the format must be raised, `#writeIdentity` checks the ownership.
   */
  #withDataFormat(dataFormat: number, onError: WriteCallback, write: () => void): void {
    if (dataFormat <= this.#identity.dataFormat) {
      this.#ownership.ifOwned(write, onError);
      return;
    }
    this.#identityWrites = this.#identityWrites.then(async () => {
      if (dataFormat <= this.#identity.dataFormat) return;
      const identity = { ...this.#identity, dataFormat };
      await this.#writeIdentity(identity);
      this.#identity = identity;
    });
    this.#identityWrites.then(write, (error: unknown) =>
      onError(error instanceof Error ? error : new Error(String(error))),
    );
  }

  #writeIdentity(identity: Identity, hook = this.#options.hook): Promise<void> {
    const { paths } = this.#options;
    return writeIdentity(memberPaths(paths.member).identity, identity, { assertOwned: this.assertOwned, hook });
  }

  #assertNotInstalling(): void {
    assert(!this.#isInstalling, 'R11: nothing must be written during an install');
  }
}

/**
 * Writes the rest of `suffix` to `wal`. On a busy member, new entries arrive during each of these writes. So that the
 * loop ends, `isCopied` is read before the write. The copy is therefore complete only if WAL writes are paused.
 */
async function copyLog(suffix: LogSuffix, wal: FsWal): Promise<void> {
  for (let isCopied = false; !isCopied;) {
    const group = suffix.nextGroup();
    isCopied = suffix.isCopied;
    await promisify(wal.write).call(wal, group);
  }
}
