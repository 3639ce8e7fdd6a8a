/**
 * A deterministic in-memory WAL for simulations, with the same encoding and replay as `FsWal`. A write is durable
 * once `completeSync` is called; a crash before that may leave any part of it.
 * Invariants: S1 (acknowledged writes survive power loss), R6 (persist before sending), R13 (no participation after
 * data loss).
 */
import { assert } from '../../base/assert.ts';
import type { Prng } from '../../base/prng.ts';
import type { Index, LogBase, WriteGroup } from '../../core/raft/entry.ts';
import type { LoadedLog, Wal, WriteCallback } from '../../core/raft/wal.ts';
import type { MemoryFiles } from './memory-files.ts';
import { decodeRepairJournal, findMissingSegment, type RepairStep, repairJournalName } from './wal-repair.ts';
import { replayWal, type WalExpectation } from './wal-replay.ts';
import { segmentName, type WalDamage, type WalIdentity, type WalStep } from './wal-segment.ts';
import { freshTail, WalTail } from './wal-tail.ts';

/** Segments are small, because simulations open thousands of logs and should roll over often. */
const memorySegmentBytes = 64 * 1024;

export interface MemoryWalCreateOptions {
  readonly identity: WalIdentity;
  readonly base: LogBase;
  readonly initial: WriteGroup;
  /** Default `memorySegmentBytes`. */
  readonly segmentBytes?: number;
  /** Any number; a log with another salt never accepts this one's files. */
  readonly salt?: bigint;
}

export type MemoryWalOpenOptions = Partial<WalExpectation> & Pick<WalExpectation, 'identity'>;

export interface OpenedMemoryWal {
  readonly type: 'opened';
  readonly wal: MemoryWal;
  readonly loaded: LoadedLog;
  readonly droppedTornGroup: boolean;
}

interface PendingWrite {
  readonly steps: readonly WalStep[];
  readonly done: WriteCallback;
}

export class MemoryWal implements Wal {
  /** The disk. It outlives the log object, as a disk outlives a process. */
  readonly files: MemoryFiles;
  readonly #tail: WalTail;
  readonly #options: MemoryWalOpenOptions;
  #pending: PendingWrite | undefined;
  #spare: number | undefined;
  /** Segments to delete, oldest first; each write deletes one, so that crashes can fall in between. */
  readonly #obsoleteSegments: number[] = [];
  #failure: Error | undefined;
  #isClosed = false;

  private constructor(files: MemoryFiles, tail: WalTail, options: MemoryWalOpenOptions, spare: number | undefined) {
    this.files = files;
    this.#tail = tail;
    this.#options = options;
    this.#spare = spare;
    this.#createSpare();
    this.#deleteDropped();
  }

  /** A new log that holds `initial`, synced. */
  static create(files: MemoryFiles, options: MemoryWalCreateOptions): MemoryWal {
    assert(files.names().length === 0, 'a log must be created in an empty directory');
    const { identity, base, initial, salt = 1n, segmentBytes = memorySegmentBytes } = options;
    const tail = new WalTail(freshTail(identity, salt, base, segmentBytes));
    runSteps(files, tail.plan(initial));
    return new MemoryWal(files, tail, { identity, segmentBytes }, undefined);
  }

  /** Opens and repairs the log found on `files`, or returns its damage. */
  static open(files: MemoryFiles, options: MemoryWalOpenOptions): OpenedMemoryWal | WalDamage {
    // A crash during the repairs of an earlier start has left their journal (`wal-repair.ts`). Complete them first.
    if (files.names().includes(repairJournalName)) {
      const pendingRepairs = decodeRepairJournal(files.bytes(repairJournalName));
      const damage = findMissingSegment(pendingRepairs, files.names());
      if (damage !== undefined) return damage;
      runSteps(files, pendingRepairs);
    }
    const replayed = replayWal(files.all(), { segmentBytes: memorySegmentBytes, ...options });
    if (replayed.type === 'damage') return replayed;
    runSteps(files, replayed.repairs);
    const wal = new MemoryWal(files, replayed.tail, options, replayed.spare?.segment);
    return { type: 'opened', wal, loaded: replayed.loaded, droppedTornGroup: replayed.droppedTornGroup };
  }

  get segment(): number {
    return this.#tail.segment;
  }

  get sizeBytes(): number {
    return this.#tail.sizeBytes + (this.#spare === undefined ? 0 : this.#tail.spare.sizeBytes);
  }

  /** `completeSync` or `failSync` ends the write, unless a crash comes first. After a failure, all writes fail. */
  write(group: WriteGroup, done: WriteCallback): void {
    assert(!this.#isClosed, 'the log must be reopened after a crash');
    assert(this.#pending === undefined, 'WAL writes must not overlap');
    this.#pending = { steps: this.#failure === undefined ? this.#tail.plan(group) : [], done };
  }

  /** Completes the pending write: all of it is on disk. Calls its `done`. */
  completeSync(): void {
    const { steps, done } = this.#takePending();
    if (this.#failure === undefined) {
      runSteps(this.files, steps);
      const hasRolledOver = steps.some(({ type }) => type === 'create');
      if (hasRolledOver) this.#spare = undefined;
      this.#createSpare();
      this.#deleteDropped();
    }
    done(this.#failure);
  }

  /** Fails the pending write and all later ones (S4), and calls its `done`. Any part of the write may be on disk. */
  failSync(error: Error, prng: Prng): void {
    const { steps, done } = this.#takePending();
    this.#interruptSteps(steps, prng);
    this.#failure = error;
    done(error);
  }

  /** Simulates a power failure, which may leave any part of the pending write. Afterwards the log must be reopened. */
  crash(prng: Prng): void {
    const steps = this.#pending?.steps ?? [];
    this.#pending = undefined;
    this.#isClosed = true;
    this.#interruptSteps(steps, prng);
  }

  /** Opens the same files again, as a restarted process would. No write may be pending. */
  reopen(expected: Pick<WalExpectation, 'lastAtLeast'> = {}): OpenedMemoryWal | WalDamage {
    assert(this.#pending === undefined, 'a pending write must end or crash before the log is reopened');
    this.#isClosed = true;
    return MemoryWal.open(this.files, { ...this.#options, ...expected });
  }

  dropUpTo(index: Index): void {
    this.#tail.dropUpTo(index);
  }

  #takePending(): PendingWrite {
    const pending = this.#pending;
    assert(!this.#isClosed && pending !== undefined, 'a write must be in flight');
    this.#pending = undefined;
    return pending;
  }

  /** Steps run in sequence: all before the current one are synced, the current one is not, later ones never started. */
  #interruptSteps(steps: readonly WalStep[], prng: Prng): void {
    const startedCount = prng.between(0, steps.length);
    for (const [i, step] of steps.slice(0, startedCount).entries()) {
      startStep(this.files, step);
      if (i < startedCount - 1) syncStep(this.files, step);
    }
    this.files.crash(prng);
  }

  #createSpare(): void {
    if (this.#spare === this.#tail.segment + 1) return;
    const step = this.#tail.spare;
    runSteps(this.files, [step]);
    this.#spare = step.segment;
  }

  #deleteDropped(): void {
    this.#obsoleteSegments.push(...this.#tail.takeDroppable());
    const segment = this.#obsoleteSegments.shift();
    if (segment !== undefined) runSteps(this.files, [{ type: 'remove', segment }]);
  }
}

function runSteps(files: MemoryFiles, steps: readonly RepairStep[]): void {
  for (const step of steps) {
    if (step.type === 'remove') {
      files.remove(segmentName(step.segment));
      files.syncDirectory();
      continue;
    }
    startStep(files, step);
    syncStep(files, step);
  }
}

function startStep(files: MemoryFiles, step: WalStep): void {
  const name = segmentName(step.segment);
  if (step.type === 'create') files.create(name, Buffer.concat([step.header], step.sizeBytes));
  else files.write(name, step.offset, step.bytes);
}

function syncStep(files: MemoryFiles, step: WalStep): void {
  if (step.type === 'create') files.syncDirectory();
  else files.sync(segmentName(step.segment));
}
