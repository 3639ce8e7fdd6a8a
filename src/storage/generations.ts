/**
 * Holds the current generation, and replaces it at a snapshot install or a repair. Both build the next one beside it,
 * and commit by atomically replacing IDENTITY. After a crash, exactly one complete generation is therefore in effect.
 * Nothing is written during an install, whereas a member keeps serving during a repair.
 * Invariants: R11 (atomic snapshot installation), S7 (data is kept until durably replaced), S10 (safe disk repair from
 * memory).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '../base/assert.ts';
import type { Membership } from '../core/raft/confchange/membership.ts';
import type { WriteGroup } from '../core/raft/entry.ts';
import type { SnapshotHeader } from '../core/raft/message.ts';
import type { StateSnapshot } from '../core/state/snapshot.ts';
import type { StateMachine } from '../core/state/state-machine.ts';
import type { Scheduler } from '../platform/scheduler.ts';
import { atBatchBoundary } from './aligned-snapshot.ts';
import type { DiskBackend } from './backend/backend.ts';
import type { BackendQuarantine } from './backend/quarantine.ts';
import type { Damage } from './damage.ts';
import type { Identity } from './datadir/identity.ts';
import type { Ownership } from './datadir/ownership.ts';
import { generationPaths } from './datadir/paths.ts';
import { removeTree } from './fs/durable.ts';
import { Generation, type GenerationFiles } from './generation.ts';
import type { IdentityWriter } from './identity-writer.ts';
import { copyLog, createWal, type GenerationOptions, syncDirectories, withFormatFor } from './next-generation.ts';
import { scrubBackend } from './scrub/backend.ts';
import { ScrubReader } from './scrub/reader.ts';
import { SnapshotStage } from './snapshot/stage.ts';
import type { FsWal } from './wal/fs-wal.ts';
import { LogSuffix } from './wal/log-suffix.ts';
import { WriteGate } from './write-gate.ts';

const commitRetryMs = 1_000;
const readersPollMs = 100;

export interface GenerationsOptions extends GenerationOptions {
  readonly ownership: Ownership;
  /** Unusable backends that were moved aside at startup. */
  readonly quarantine: BackendQuarantine;
  readonly scheduler: Scheduler;
  readonly notice: (line: string, urgent?: boolean) => void;
}

/** The state in memory from which a damaged generation is rebuilt. */
export interface RepairSource {
  readonly machine: StateMachine;
  /** Writes a snapshot of `machine` as the new backend. */
  writeToStage(snapshot: StateSnapshot, stage: SnapshotStage): Promise<SnapshotHeader>;
  throwIfCancelled(): void;
}

export class Generations {
  /** Receives snapshots for the next generation. */
  readonly stage: SnapshotStage;
  /** All writes pass these gates, which only a repair closes. */
  readonly logWrites = new WriteGate();
  readonly backendWrites = new WriteGate();
  /** The cluster ID in the next generation's IDENTITY. */
  nextClusterId: bigint;
  readonly #options: GenerationsOptions;
  readonly #identityWriter: IdentityWriter;
  readonly #damage: Damage;
  #current: Generation;
  #quarantine: BackendQuarantine | undefined;
  #isInstalling = false;
  /** Resolves when the generations replaced by repairs have been removed. Never rejects. */
  #removals: Promise<unknown> = Promise.resolve();
  #isClosing = false;

  constructor(options: GenerationsOptions, identityWriter: IdentityWriter, damage: Damage, files: GenerationFiles) {
    this.#options = options;
    this.#identityWriter = identityWriter;
    this.#damage = damage;
    this.nextClusterId = identityWriter.identity.clusterId;
    this.#current = this.#adopt(files);
    this.#quarantine = options.quarantine;
    this.stage = this.#newStage();
  }

  get current(): Generation {
    return this.#current;
  }

  /** Only the generation that was opened at boot has one. */
  get quarantine(): BackendQuarantine | undefined {
    return this.#quarantine;
  }

  get isInstalling(): boolean {
    return this.#isInstalling;
  }

  assertNotInstalling(): void {
    assert(!this.#isInstalling, 'R11: nothing must be written during an install');
  }

  /** See `MemberStorage.install`. Calls `onSwitched` once the new generation is current. A rejection is fatal. */
  async install(
    header: SnapshotHeader,
    log: WriteGroup,
    onSwitched: (membership: Membership) => Promise<void>,
  ): Promise<void> {
    this.assertNotInstalling();
    assert(this.logWrites.isIdle && this.backendWrites.isIdle, 'R11: writes must end before an install');
    assert(log.hardState !== undefined, 'R11: the new log must begin with the hard state');
    this.#isInstalling = true;
    const staged = this.stage.takeStaged(header);
    await this.#identityWriter.settled();
    // 1. Make the new generation durable, including its directory entries.
    const nextIdentity = this.#nextIdentity();
    const identity = withFormatFor(nextIdentity, staged, log.entries);
    const base = { index: header.meta.index, term: header.meta.term };
    const wal = await createWal(this.#options, nextIdentity, base, log);
    await syncDirectories(this.#options, identity);
    // 2. Commit.
    await this.#identityWriter.commit(identity);
    // 3. Clean up. After a crash, the next start does this.
    const suffix = new LogSuffix({ base, hardState: log.hardState, entries: log.entries }, base.index);
    const removeOld = this.#switchTo(identity, { wal, suffix, backend: staged.backend });
    this.#isInstalling = false;
    await onSwitched(staged.membership);
    await removeOld();
    // Last, so that the node learns of this install before the next staged snapshot reaches it.
    this.stage.finishInstall();
  }

  /**
   * Replaces a damaged generation by a snapshot of the state and a copy of the log after it, and calls `onSwitched`.
   * After a rejection, the old generation is still in use. The caller must reserve `this.stage`, because `repairStage`
   * uses the same directory.
   */
  async repair({ machine, writeToStage, throwIfCancelled }: RepairSource, onSwitched: () => void): Promise<void> {
    const old = this.#current;
    const { suffix } = old;
    const repairStage = this.#newStage();
    let wal: FsWal | undefined;
    try {
      // 1. Pause the backend's writes, and take a snapshot exactly where the last batch ends.
      const snapshot = await atBatchBoundary(machine, old, this.backendWrites, throwIfCancelled, () => {
        this.backendWrites.close();
        return machine.snapshot();
      });

      // 2. Write the new backend, and read it back from disk to verify it. The last batch may finish meanwhile.
      const { index, term } = (await writeToStage(snapshot, repairStage)).meta;
      assert(index === old.lastBatchIndex, 'S10: the new log must begin where the new backend ends');
      const { staged } = repairStage;
      await scrubBackend(staged.backend, this.#nextIdentity(), new ScrubReader(async () => throwIfCancelled()));
      await this.backendWrites.whenFinished();

      // 3. Copy the log while the old WAL still takes writes. Then pause those too, and copy what they have added.
      suffix.beginCopy();
      wal = await createWal(this.#options, this.#nextIdentity(), { index, term }, suffix.nextGroup());
      await syncDirectories(this.#options, this.#nextIdentity());
      await copyLog(suffix, wal);
      this.logWrites.close();
      await this.logWrites.whenFinished();
      await copyLog(suffix, wal);

      // 4. Commit. The copied entries come from the old WAL, so IDENTITY records their data format already.
      throwIfCancelled();
      const identity = withFormatFor(this.#nextIdentity(), staged, []);
      await this.#commitRepair(identity, repairStage);
      const removeOld = this.#switchTo(identity, { wal, suffix, backend: staged.backend });
      this.#removals = Promise.allSettled([this.#removals, this.#waitForReaders(old.backend).then(removeOld)]);
      onSwitched();
    } catch (error) {
      await wal?.close();
      throw error;
    } finally {
      this.logWrites.open();
      this.backendWrites.open();
      // This removes nothing once `#commitRepair` may have committed.
      await repairStage.discard();
    }
  }

  /**
   * After an error at or after the rename, IDENTITY may name either generation, so neither may be written or removed.
   * From then on the commit is retried until it succeeds, or another process takes over.
   */
  async #commitRepair(identity: Identity, stage: SnapshotStage): Promise<void> {
    let mayBeCommitted = false;
    const beforeRename = (): void => {
      mayBeCommitted = true;
      stage.takeForRepair();
    };
    for (;;) {
      try {
        return await this.#identityWriter.commit(identity, beforeRename);
      } catch (error) {
        if (!mayBeCommitted || this.#options.ownership.detectTakeover()) throw error;
        this.#options.notice(`cannot commit the repair (${String(error)}); writes wait while it is retried`, true);
        await sleep(commitRetryMs);
      }
    }
  }

  /** Lets backups and snapshots that are reading the backend finish. */
  async #waitForReaders(backend: DiskBackend): Promise<void> {
    while (backend.hasReaders && !this.#isClosing) await sleep(readersPollMs);
  }

  /** Removes the generations that repairs have replaced, without waiting for their readers any longer. */
  async finishRemovals(): Promise<void> {
    this.#isClosing = true;
    await this.#removals;
  }

  /** Starts using a committed generation. Returns a function that closes and removes the old one. */
  #switchTo(identity: Identity, next: GenerationFiles): () => Promise<void> {
    const { paths, notice, hook } = this.#options;
    const [old, quarantine] = [this.#current, this.#quarantine];
    const { directory } = generationPaths(paths.member, this.#identityWriter.identity.generation);
    hook('switch');
    this.#identityWriter.switchTo(identity);
    this.#current = this.#adopt(next);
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

  /** Makes the files check the ownership of the directory, and report their damage. */
  #adopt(files: GenerationFiles): Generation {
    const generation = new Generation(files);
    const { wal, backend } = generation;
    const { assertOwned } = this.#options.ownership;
    wal.setOwner({
      assertOwned,
      onDamage: (description) => this.#damage.reportGeneration(generation, description),
      onFileError: (error) => {
        // The write is retried until a repair waits for it to end. Then it fails, and is repeated in the new WAL.
        const isRepairWaiting = this.logWrites.isClosed;
        if (generation !== this.#current || isRepairWaiting) return 'fail';
        return this.#damage.recordFailedWrite(error) === 'awaitRepair' ? 'retry' : 'fail';
      },
    });
    backend.owner = {
      assertOwned,
      onDamage: (description) => this.#damage.reportGeneration(generation, `${backend.directory}: ${description}`),
    };
    return generation;
  }

  #newStage(): SnapshotStage {
    const { paths, hook, ownership, scheduler } = this.#options;
    return new SnapshotStage(paths.member, () => this.#nextIdentity(), hook, ownership.assertOwned, scheduler);
  }

  #nextIdentity(): Identity {
    const { identity } = this.#identityWriter;
    return { ...identity, clusterId: this.nextClusterId, generation: identity.generation + 1 };
  }
}
