/**
 * The receiving side of a snapshot: verifies incoming records and writes them to the backend of the next generation.
 * The node loads its state from there, which also verifies what is on disk. The directory has no effect until it is
 * installed, and an interrupted or damaged stream leaves nothing behind.
 * Invariants: S2 (corrupt data is never used), R11 (atomic snapshot installation).
 *
 * There is at most one snapshot, which passes through these states. Calls that use the disk run one at a time.
 * 1. *Incoming*, from `begin` through each `chunk` to `end`. `abort` removes it.
 * 2. *Staged*: it is complete and verified, and the node loads it. `discard` removes it.
 * 3. *Installing*, from `takeStaged` to `finishInstall`, while `Generations` makes it the current generation.
 *
 * A repair calls `reserve` here to keep snapshots out. It fills a stage of its own, and ends with `takeForRepair`.
 *
 * Rejection texts are sent to the peer and cannot change. In them, "image" means the backend and "head" the header.
 */

import { promisify } from 'node:util';
import { assert } from '../../base/assert.ts';
import { snapshotStageBytesMax } from '../../base/limits.ts';
import { decodeMembership, type Membership } from '../../core/raft/confchange/membership.ts';
import type { SnapshotHeader } from '../../core/raft/message.ts';
import type { BackendRecord, RecordOrPack } from '../../core/store/backend.ts';
import { countRecords, recordsByteLength } from '../../core/store/records/contiguous-record.ts';
import { PackedOps, toOpsPart } from '../../core/store/records/packed-ops.ts';
import { BackendCorruption, BackendVerifier, UnsupportedBackend } from '../../core/store/records/verifier.ts';
import { unpackRecords } from '../../core/store/records/version-pack.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import type { DiskBackend } from '../backend/backend.ts';
import { createBackend } from '../backend/open.ts';
import type { Identity } from '../datadir/identity.ts';
import { generationPaths } from '../datadir/paths.ts';
import { makeDirectory, type OwnershipCheck, removeTree, type StepHook } from '../fs/durable.ts';
import { SerialQueue } from '../serial-queue.ts';
import { decodeSnapshotMeta } from './meta.ts';

/** A complete, verified backend, which the node can now load and install. */
export interface StagedSnapshot {
  readonly header: SnapshotHeader;
  readonly recordCount: number;
  /** The total size of the keys and values. */
  readonly sizeBytes: number;
  /** Reads the records from disk in key order. Fails if the snapshot is discarded meanwhile. */
  readonly chunks: AsyncIterable<readonly RecordOrPack[]>;
}

/** The stream was damaged or interrupted, or another snapshot is already staged. This is not fatal. */
export class SnapshotRejectedError extends Error {
  override readonly name = 'SnapshotRejectedError';
}

export interface StagedBackend {
  readonly backend: DiskBackend;
  /** The data format that the directory must declare before it holds this backend. */
  readonly dataFormat: number;
  readonly membership: Membership;
}

interface IncomingSnapshot {
  readonly header: SnapshotHeader;
  /** The directory of the next generation. */
  readonly directory: string;
  readonly backend: DiskBackend;
  readonly verifier: BackendVerifier;
  /** The first damage found. All later records are ignored, and `end` reports it. */
  damage?: BackendCorruption | undefined;
  recordCount: number;
  sizeBytes: number;
  /** The records of the next batch. */
  buffered: RecordOrPack[];
  bufferedBytes: number;
  /** The write of the previous batch. */
  written?: Promise<void>;
}

export class SnapshotStage {
  readonly #memberDirectory: string;
  readonly #nextIdentity: () => Identity;
  readonly #hook: StepHook;
  readonly #assertOwned: OwnershipCheck;
  readonly #scheduler: Scheduler;
  #incoming: IncomingSnapshot | undefined;
  #staged: (StagedBackend & Pick<IncomingSnapshot, 'header' | 'directory'>) | undefined;
  /** An install has taken the staged backend and is not finished: its directory must not be touched. */
  #isInstalling = false;
  /** A repair is using the directory (`reserve`). */
  #isReserved = false;
  readonly #queue = new SerialQueue();
  /** Callers of `settled`. */
  #waiters: (() => void)[] = [];

  /**
   * `assertOwned` rejects if another process has taken over the data directory. That process may already be using the
   * next generation.
   */
  constructor(
    memberDirectory: string,
    nextIdentity: () => Identity,
    hook: StepHook,
    assertOwned: OwnershipCheck,
    scheduler: Scheduler,
  ) {
    this.#assertOwned = assertOwned;
    this.#memberDirectory = memberDirectory;
    this.#nextIdentity = nextIdentity;
    this.#hook = hook;
    this.#scheduler = scheduler;
  }

  /** Starts a stream. It replaces one that is still arriving, but not a staged snapshot. */
  begin(header: SnapshotHeader): Promise<void> {
    return this.#queue.run(async () => {
      if (this.#hasCompleteSnapshot()) throw new SnapshotRejectedError('another snapshot waits to be installed');
      if (this.#isReserved) throw new SnapshotRejectedError('this member is repairing its data directory');
      await this.#dropIncoming();
      const identity = this.#nextIdentity();
      const { directory, backend: backendPath } = generationPaths(this.#memberDirectory, identity.generation);
      await this.#assertOwned();
      await removeTree(directory);
      this.#hook('stage directory');
      await makeDirectory(directory);
      const backend = await createBackend(backendPath, identity, this.#scheduler);
      backend.owner = { ...backend.owner, assertOwned: this.#assertOwned };
      this.#incoming = {
        header,
        directory,
        backend,
        verifier: new BackendVerifier(),
        recordCount: 0,
        sizeBytes: 0,
        buffered: [],
        bufferedBytes: 0,
      };
    });
  }

  /**
   * Adds the next records. Resolves when more can be accepted: one batch is collected while the previous one is
   * written.
   */
  chunk(items: readonly RecordOrPack[]): Promise<void> {
    return this.#queue.run(async () => {
      const incoming = this.#incoming;
      if (incoming === undefined) throw new SnapshotRejectedError('no snapshot is being received');
      const first = incoming.recordCount > 0 ? undefined : unpackRecords(items)[0];
      if (first !== undefined) await this.#dropOnError(async () => checkFormat(first));
      for (const item of items) {
        incoming.damage ??= incoming.verifier.check(item);
        incoming.recordCount += countRecords(item);
        if (incoming.damage !== undefined) return;
        const itemBytes = recordsByteLength(item);
        incoming.sizeBytes += itemBytes;
        incoming.buffered.push(item);
        incoming.bufferedBytes += itemBytes;
        if (incoming.bufferedBytes >= snapshotStageBytesMax) await this.#dropOnError(() => this.#flush(incoming));
      }
    });
  }

  /**
   * Ends the stream. Rejects and leaves nothing behind unless each record and the digest are valid, and the backend
   * matches its header.
   */
  end(): Promise<StagedSnapshot> {
    return this.#queue.run(async () => {
      const incoming = this.#incoming;
      if (incoming === undefined) throw new SnapshotRejectedError('no snapshot is being received');
      return this.#dropOnError(async () => {
        await this.#flush(incoming);
        await incoming.written;
        this.#hook('verify stage');
        const verified = verifyComplete(incoming);
        const { header, directory, backend, recordCount, sizeBytes } = incoming;
        this.#incoming = undefined;
        this.#staged = { header, directory, backend, ...verified };
        return { header, recordCount, sizeBytes, chunks: backend.chunks() };
      });
    });
  }

  /** Ends an interrupted stream and removes its data. A staged snapshot stays. */
  abort(): Promise<void> {
    return this.#queue.run(() => this.#dropIncoming());
  }

  /** Removes a staged snapshot that the node did not want or that did not load, and one that is arriving. */
  discard(): Promise<void> {
    return this.#queue.run(async () => {
      await this.#dropIncoming();
      const staged = this.#staged;
      this.#staged = undefined;
      if (staged !== undefined) await this.#closeAndRemove(staged.directory, staged.backend);
      this.#notifyIfSettled();
    });
  }

  /** Reserves the directory for a repair, until the result is called. Returns undefined if a snapshot is using it. */
  reserve(): Promise<(() => void) | undefined> {
    return this.#queue.run(async () => {
      if (this.#incoming !== undefined || this.#hasCompleteSnapshot()) return undefined;
      this.#isReserved = true;
      return () => {
        this.#isReserved = false;
      };
    });
  }

  /** The staged snapshot, which `discard` can still remove. */
  get staged(): StagedBackend {
    assert(this.#staged !== undefined, 'R11: a snapshot must be staged');
    return this.#staged;
  }

  /** Transfers ownership of the `staged` backend to the repair, so that `discard` no longer removes it. */
  takeForRepair(): void {
    this.#staged = undefined;
  }

  /** Transfers ownership of the staged backend to the installer. */
  takeStaged(header: SnapshotHeader): StagedBackend {
    const staged = this.#staged;
    assert(staged !== undefined, 'R11: a snapshot must be staged before it is installed');
    const { index, term } = staged.header.meta;
    assert(index === header.meta.index && term === header.meta.term, 'R11: the header must match the staged one');
    this.#staged = undefined;
    this.#isInstalling = true;
    return staged;
  }

  /** Ends the install, so that the next snapshot can be received for the following generation. */
  finishInstall(): void {
    assert(this.#isInstalling, 'R11: an install must be in progress');
    this.#isInstalling = false;
    this.#notifyIfSettled();
  }

  /** Resolves when the staged snapshot is installed or discarded. */
  settled(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.push(resolve);
      this.#notifyIfSettled();
    });
  }

  #hasCompleteSnapshot(): boolean {
    return this.#staged !== undefined || this.#isInstalling;
  }

  #notifyIfSettled(): void {
    if (this.#hasCompleteSnapshot()) return;
    for (const notify of this.#waiters.splice(0)) notify();
  }

  /** Waits for the previous write, then starts writing the buffered records. */
  async #flush(incoming: IncomingSnapshot): Promise<void> {
    await incoming.written;
    const ops = new PackedOps([toOpsPart(incoming.buffered)]);
    if (ops.length === 0) return;
    await this.#assertOwned();
    incoming.buffered = [];
    incoming.bufferedBytes = 0;
    this.#hook('write stage');
    const { backend, header } = incoming;
    incoming.written = promisify(backend.write).call(backend, { ops, appliedIndex: header.meta.index });
    // The next flush or `end` reports a failure.
    incoming.written.catch(() => undefined);
  }

  async #dropIncoming(): Promise<void> {
    const incoming = this.#incoming;
    this.#incoming = undefined;
    if (incoming !== undefined) await this.#closeAndRemove(incoming.directory, incoming.backend);
  }

  async #closeAndRemove(directory: string, backend: DiskBackend): Promise<void> {
    await backend.close();
    await this.#assertOwned().then(
      () => removeTree(directory),
      // Another process owns the directory, so the next write will be fatal.
      () => undefined,
    );
  }

  async #dropOnError<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      await this.#dropIncoming();
      throw error;
    }
  }
}

/** Rejects a backend of a later release at its first record, before hundreds of megabytes arrive. */
function checkFormat(first: BackendRecord): void {
  const meta = decodeSnapshotMeta(first);
  if (meta instanceof UnsupportedBackend) throw new SnapshotRejectedError(`the image it sends is ${meta.message}`);
}

function verifyComplete({ header, verifier, damage }: IncomingSnapshot): Omit<StagedBackend, 'backend'> {
  const meta = damage ?? verifier.finish();
  if (meta instanceof BackendCorruption) throw new SnapshotRejectedError(meta.message);
  const membership = decodeMembership(meta.configuration);
  if (membership === undefined) throw new SnapshotRejectedError('its configuration cannot be read');
  const { appliedIndex, appliedTerm } = meta;
  const { index, term } = header.meta;
  if (appliedIndex !== index || appliedTerm !== term) {
    throw new SnapshotRejectedError(
      `the image is of (${appliedIndex}, ${appliedTerm}), its head said (${index}, ${term})`,
    );
  }
  return { dataFormat: verifier.dataFormat, membership };
}
