/**
 * A member's open data directory, as the node and the server use it. It passes writes to the current generation
 * (`generation.ts`), which an install or a repair replaces (`generations.ts`). `Damage` decides whether a failed write
 * is fatal. `boot.ts` opens the files, and docs/internals/storage.md gives an overview of this folder.
 * Invariants: D3 (replay is idempotent), R10 (quorums use the latest configuration), R11 (atomic snapshot
 * installation), R13 (no participation after data loss), S1 (acknowledged writes survive power loss), S2 (corrupt data
 * is never used), S4 (failed syncs are never acknowledged), S7 (data is kept until durably replaced).
 */

import { readFile } from 'node:fs/promises';
import { assert } from '../base/assert.ts';
import { oldestDataFormat } from '../base/data-format.ts';
import { logWaitingBytesMax } from '../base/limits.ts';
import { decodeMembership, type Membership, membershipVersion } from '../core/raft/confchange/membership.ts';
import type { Index, WriteGroup } from '../core/raft/entry.ts';
import type { SnapshotHeader } from '../core/raft/message.ts';
import type { WriteCallback } from '../core/raft/wal.ts';
import type { BackendBatch } from '../core/store/backend.ts';
import { Damage } from './damage.ts';
import type { Identity } from './datadir/identity.ts';
import { refreshMembers, writeMembers } from './datadir/members-file.ts';
import type { Ownership } from './datadir/ownership.ts';
import { memberPaths } from './datadir/paths.ts';
import type { OwnershipCheck } from './fs/durable.ts';
import { type DiskSpace, measureSpace } from './fs/space.ts';
import type { Generation, GenerationFiles } from './generation.ts';
import { Generations, type GenerationsOptions, type RepairSource } from './generations.ts';
import { IdentityWriter } from './identity-writer.ts';
import { LogWriter } from './log-writer.ts';
import { SerialQueue } from './serial-queue.ts';
import { checkReadable } from './snapshot/source.ts';
import type { SnapshotStage } from './snapshot/stage.ts';

export interface MemberStorageOptions extends GenerationsOptions {
  readonly identity: Identity;
  readonly membership: Membership;
}

export class MemberStorage {
  /** Receives snapshots for the next generation. */
  readonly stage: SnapshotStage;
  /** Rejects if another process has taken over the data directory. */
  readonly assertOwned: OwnershipCheck;
  readonly damage: Damage;
  readonly #options: MemberStorageOptions;
  readonly #ownership: Ownership;
  readonly #identityWriter: IdentityWriter;
  readonly #generations: Generations;
  readonly #logWriter: LogWriter;
  /** The newest member list seen. It is for rewriting MEMBERS, the file that caches the members' addresses. */
  #membership: Membership;
  readonly #membersWrites = new SerialQueue();
  /** Resolves when the last install has finished. Never rejects. */
  #lastInstall: Promise<unknown> = Promise.resolve();
  #hasSpareSpace = true;

  constructor(options: MemberStorageOptions, files: GenerationFiles) {
    const { paths, identity, ownership, hook } = options;
    const { assertOwned } = ownership;
    this.#options = options;
    this.#ownership = ownership;
    this.assertOwned = assertOwned;
    this.#membership = options.membership;
    this.damage = new Damage(() => this.#generations.current, ownership);
    this.#identityWriter = new IdentityWriter(memberPaths(paths.member).identity, identity, { assertOwned, hook });
    this.#generations = new Generations(options, this.#identityWriter, this.damage, files);
    this.#logWriter = new LogWriter(this.#generations, this.#identityWriter, ownership, this.damage);
    this.stage = this.#generations.stage;
  }

  /** The contents of IDENTITY. Each installed snapshot and each repair increments the generation. */
  get identity(): Identity {
    return this.#identityWriter.identity;
  }

  /** For reading only. Write through `writeLog` and `writeBackend`. */
  get current(): Readonly<Generation> {
    return this.#generations.current;
  }

  /**
   * Appends to the WAL (see `Wal.write`). Must not be called during an install. `dataFormat` is the highest format that
   * any entry in `group` needs.
   */
  writeLog(group: WriteGroup, done: WriteCallback, dataFormat = oldestDataFormat): void {
    this.#logWriter.start({ group, dataFormat, done });
  }

  /** Trims the WAL (see `Wal.dropUpTo`), unless a restart may need it to rebuild a damaged backend. */
  dropLogUpTo(index: Index): void {
    this.#generations.assertNotInstalling();
    const { wal, isBackendAbandoned } = this.current;
    if (isBackendAbandoned) return;
    const hasRoomForLog = this.#hasSpareSpace && wal.sizeBytes < logWaitingBytesMax;
    if (this.damage.affectsGeneration && hasRoomForLog) return;
    wal.dropUpTo(index);
  }

  /** See `Backend.write`. Must not be called during an install. Waits while a repair is running. */
  writeBackend(batch: BackendBatch, done: WriteCallback): void {
    this.#generations.assertNotInstalling();
    const { backendWrites } = this.#generations;
    const onWritten: WriteCallback = (error) => {
      backendWrites.finish();
      if (error !== undefined) return this.#onBackendFailed(error, done);
      this.#generations.quarantine?.onBackendWritten(batch.appliedIndex);
      done();
    };
    backendWrites.start(() => {
      const { backend, suffix } = this.current;
      this.#ownership.ifOwned(() => backend.write(batch, onWritten), onWritten);
      // Even if the write fails, a repair does not need these entries, because it takes their effects from memory.
      suffix.dropUpTo(batch.appliedIndex);
    });
  }

  /**
   * If a repair follows, the backend is abandoned. The write then counts as successful, because `dropLogUpTo` keeps the
   * log, from which the batch can be applied again.
   */
  #onBackendFailed(error: Error, done: WriteCallback): void {
    if (this.damage.recordFailedWrite(error) === 'exit') {
      done(this.#ownership.rootCause(error));
      return;
    }
    const { current } = this.#generations;
    current.isBackendAbandoned = true;
    current.backend.rejectWrites(error);
    done();
  }

  /**
   * Replaces the current generation with the staged backend and a new WAL that begins at `header.meta` and contains
   * `log`. The rename of IDENTITY is the commit point. If this rejects, the process must exit; the next start finds
   * either the old or the new generation.
   */
  install(header: SnapshotHeader, log: WriteGroup): Promise<void> {
    const installing = this.#generations
      .install(header, log, (membership) => this.#refreshMembers(membership))
      .catch((error: Error) => Promise.reject(this.#ownership.rootCause(error)));
    this.#lastInstall = installing.catch(() => undefined);
    return installing;
  }

  /** Sets the cluster ID that the next install writes to IDENTITY. Only `force-new-cluster.ts` changes it. */
  setNextClusterId(clusterId: bigint): void {
    this.#generations.nextClusterId = clusterId;
  }

  /** See `Generations.repair`. */
  repairGeneration(source: RepairSource): Promise<void> {
    return this.#generations.repair(source, () => this.#logWriter.onRepaired());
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
    if (this.#generations.isInstalling) await this.#lastInstall;
    else await this.#identityWriter.rewrite();
  }

  /**
   * Measures the free space. Reports zero once the WAL has run out of space, whatever the file system says (for example
   * under a user quota).
   */
  async space(): Promise<DiskSpace> {
    const measured = await measureSpace(this.#options.paths.root);
    const space = this.current.wal.spaceLow ? { ...measured, freeBytes: 0 } : measured;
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
    const { backend } = this.current;
    await checkReadable(backend, readFile);
    return backend.compact();
  }

  /**
   * Waits for pending writes and installs, then closes all files and drops any staged snapshot. Must not be called
   * during a repair.
   */
  async close(): Promise<void> {
    await this.#lastInstall;
    await this.#generations.finishRemovals();
    await this.#membersWrites.settled();
    await this.#identityWriter.settled();
    await this.#ownership.settled();
    await this.stage.discard();
    await this.#generations.quarantine?.settled();
    await this.current.wal.close();
    await this.current.backend.close();
  }
}
