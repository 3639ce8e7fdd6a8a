/**
 * A member's data directory in memory: the WAL as bytes, the backend as records, IDENTITY, and the known boots of other
 * members. The in-memory WAL and backend decide what a crash loses. Recovery follows `storage/boot.ts` step by step.
 */

import { byteString } from '../../../src/base/bytes.ts';
import { Prng } from '../../../src/base/prng.ts';
import { decodeMembership } from '../../../src/core/raft/confchange/membership.ts';
import type { Index, WriteGroup } from '../../../src/core/raft/entry.ts';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import type { RaftInitialState, SnapshotMeta } from '../../../src/core/raft/types.ts';
import type { LoadedLog, WriteCallback } from '../../../src/core/raft/wal.ts';
import { loadState } from '../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { BackendBatch, BackendRecord } from '../../../src/core/store/backend.ts';
import { BackendCorruption } from '../../../src/core/store/records/verifier.ts';
import { MemoryBackend, type MemoryBackendCopy } from '../../../src/storage/format/memory-backend.ts';
import { MemoryFiles } from '../../../src/storage/format/memory-files.ts';
import { MemoryWal } from '../../../src/storage/format/memory-wal.ts';
import { decodeSnapshotMeta } from '../../../src/storage/snapshot/meta.ts';
import { crashDuringRepair } from '../faults/corruption.ts';
import { DurableLogTracker } from './durable-log.ts';

const clusterId = 1n;

export type OpenResult =
  | {
      readonly type: 'opened';
      readonly raft: RaftInitialState;
      readonly machine: StateMachine;
      readonly boot: number;
      /** Describes any synced WAL data that was lost. */
      readonly missing: string | undefined;
      /** Why the backend was discarded, or undefined if it is valid. */
      readonly backendDamage: string | undefined;
    }
  | { readonly type: 'refused'; readonly reason: string };

/** A point-in-time copy of a data directory. */
export interface DirectoryCopy {
  readonly files: MemoryFiles;
  readonly backend: MemoryBackendCopy;
  readonly backendGeneration: number;
  readonly generation: number;
  readonly boot: number;
  readonly token: number;
  readonly earlierTokens: readonly bigint[];
  readonly seenBoots: readonly number[];
  readonly seenTokens: readonly number[];
}

export class SimDisks {
  readonly durable = new DurableLogTracker();
  readonly #member: number;
  readonly #prng: Prng;
  readonly #segmentBytes: number;
  /**
   * The membership to use if neither the backend nor the WAL has one: the initial one, or the one received on joining.
   */
  fallbackMembership: Uint8Array;
  generation = 1;
  /** The boot count and the random token of the current boot, as in IDENTITY. */
  boot = 0;
  token = 0;
  earlierTokens: readonly bigint[] = [];
  /** The latest known boot of each member, and its token. */
  seenBoots: number[];
  seenTokens: number[];
  wal: MemoryWal;
  backend = new MemoryBackend();
  /** The generation that the backend belongs to, as in the OWNER file. */
  backendGeneration = 1;
  backendUnreadable = false;
  /** Whether the whole directory has been deleted. */
  isDeleted = false;
  #staged: MemoryBackend | undefined;
  /** True from the commit of a snapshot install until the node is notified. */
  #installing = false;

  constructor(seed: bigint, member: number, members: number, initial: WriteGroup, segmentBytes: number) {
    this.#member = member;
    this.#prng = new Prng(seed, `disk n${member + 1}`);
    this.fallbackMembership = initial.entries[0]?.payload as Uint8Array;
    this.#segmentBytes = segmentBytes;
    this.seenBoots = new Array<number>(members).fill(0);
    this.seenTokens = new Array<number>(members).fill(0);
    this.wal = this.#createWal({ index: 0, term: 0 }, initial);
    this.durable.done(initial);
  }

  /** Initializes the directory of a joining member, with an empty log and the membership from the leader. */
  join(fallbackMembership: Uint8Array): void {
    this.fallbackMembership = fallbackMembership;
    this.boot = 0;
    this.generation = 1;
    this.backendGeneration = 1;
    this.backend = new MemoryBackend();
    this.seenBoots.fill(0);
    this.seenTokens.fill(0);
    const base = { index: 0, term: 0 };
    const hardState = { term: 0, vote: 0n, commit: 0 };
    this.wal = this.#createWal(base, { hardState, entries: [] });
    this.durable.replace({ hardState, base, entries: [] });
  }

  /**
   * Follows `storage/boot.ts`: reads the identity, the backend and the WAL, and then checks that the last two match.
   */
  open(): OpenResult {
    if (this.isDeleted) return { type: 'refused', reason: 'the directory is empty' };
    this.earlierTokens = this.boot === 0 ? [] : [BigInt(this.token), ...this.earlierTokens];
    this.boot++;
    this.token = this.#prng.uint32();
    const read = this.#loadBackend();
    const found = read instanceof StateMachine ? read : undefined;
    const lastAtLeast = found?.appliedIndex ?? 0;
    const { memberId, generation } = this.#identity;
    const opened = MemoryWal.open(this.wal.files, {
      identity: { clusterId, memberId, generation },
      lastAtLeast,
      segmentBytes: this.#segmentBytes,
    });
    if (opened.type === 'damage') {
      return { type: 'refused', reason: `${opened.file} at ${opened.offset}: ${opened.description}` };
    }
    this.wal = opened.wal;
    const { loaded } = opened;
    const missing = this.durable.missingIn(loaded);
    this.durable.replace(loaded);
    const matchesLog = found !== undefined && termAt(loaded, found.appliedIndex) === found.appliedTerm;
    if (!matchesLog) {
      this.backend = new MemoryBackend();
      this.backendUnreadable = false;
      this.backendGeneration = this.generation;
    }
    const machine = matchesLog ? found : new StateMachine();
    const backendDamage = matchesLog
      ? undefined
      : read instanceof StateMachine
        ? 'it does not match the log'
        : read.message;
    const raft = this.#restoredRaftState(loaded, machine, !matchesLog);
    return { type: 'opened', raft, machine, boot: this.boot, missing, backendDamage };
  }

  /** Simulates a power loss, which may drop any unsynced data. Sometimes a second one follows during WAL repair. */
  crash(): void {
    if (!this.isDeleted) this.wal.crash(this.#prng);
    if (!this.isDeleted && this.#prng.chance(0.3)) {
      const { memberId, generation } = this.#identity;
      const expected = { identity: { clusterId, memberId, generation }, segmentBytes: this.#segmentBytes };
      crashDuringRepair(this.wal.files, expected, this.#prng);
    }
    this.backend.crash(this.#prng);
    this.#staged = undefined;
    this.#installing = false;
  }

  writeLog(group: WriteGroup, done: WriteCallback): void {
    this.durable.begin(group);
    this.wal.write(group, done);
  }

  logSynced(group: WriteGroup): void {
    this.durable.done(group);
    this.wal.completeSync();
  }

  logFailed(): void {
    this.wal.failSync(new Error('EIO'), this.#prng);
  }

  dropLog(index: Index): void {
    this.wal.dropUpTo(index);
  }

  writeBackend(batch: BackendBatch, done: WriteCallback): void {
    this.backend.write(batch, done);
  }

  backendSynced(): void {
    this.backend.completeWrite();
  }

  backendFailed(): void {
    this.backend.failWrite(new Error('EIO'), this.#prng.chance(0.5));
  }

  /** Returns the backend as a snapshot stream would carry it, or undefined if it is empty or unreadable. */
  readSnapshot(): { readonly meta: SnapshotMeta; readonly records: readonly BackendRecord[] } | undefined {
    if (this.backendUnreadable) return undefined;
    const records = this.backend.scan();
    const [first] = records;
    const meta = first === undefined ? undefined : decodeSnapshotMeta(first);
    return meta === undefined || meta instanceof BackendCorruption ? undefined : { meta, records };
  }

  /** Only one snapshot can be received at a time. */
  get mayStage(): boolean {
    return this.#staged === undefined && !this.#installing;
  }

  stage(records: readonly BackendRecord[]): void {
    this.#staged = new MemoryBackend(new Map(records.map(({ key, value }) => [byteString(key), value])));
  }

  discard(): void {
    this.#staged = undefined;
  }

  /** The commit point of a snapshot install. From here on, a restart finds the new generation. */
  install(header: SnapshotHeader, log: WriteGroup): void {
    if (this.#staged === undefined) throw new Error('nothing is staged');
    this.generation++;
    this.#installing = true;
    this.backend = this.#staged;
    this.backendGeneration = this.generation;
    this.backendUnreadable = false;
    this.#staged = undefined;
    const base = { index: header.meta.index, term: header.meta.term };
    this.wal = this.#createWal(base, log);
    if (log.hardState !== undefined) this.durable.replace({ hardState: log.hardState, base, entries: log.entries });
  }

  /** Called once the node has been notified, which allows the next snapshot. */
  onInstallReported(): void {
    this.#installing = false;
  }

  copyDirectory(): DirectoryCopy {
    const files = new MemoryFiles();
    for (const { name, bytes } of this.wal.files.all()) files.put(name, bytes);
    const { generation, backendGeneration, boot, token, earlierTokens } = this;
    return {
      files,
      backend: this.backend.copy(),
      backendGeneration,
      generation,
      boot,
      token,
      earlierTokens,
      seenBoots: [...this.seenBoots],
      seenTokens: [...this.seenTokens],
    };
  }

  /** Replaces the directory of a stopped member with an older copy. */
  restoreDirectory(copy: DirectoryCopy): void {
    this.generation = copy.generation;
    this.boot = copy.boot;
    this.token = copy.token;
    this.earlierTokens = copy.earlierTokens;
    this.seenBoots = [...copy.seenBoots];
    this.seenTokens = [...copy.seenTokens];
    this.backend = new MemoryBackend(copy.backend);
    this.backendGeneration = copy.backendGeneration;
    const { memberId, generation } = this.#identity;
    const opened = MemoryWal.open(copy.files, {
      identity: { clusterId, memberId, generation },
      segmentBytes: this.#segmentBytes,
    });
    if (opened.type === 'opened') {
      this.wal = opened.wal;
      this.durable.replace(opened.loaded);
    }
  }

  /** Loads the state machine from the backend, or returns the reason why it is corrupt. */
  #loadBackend(): StateMachine | BackendCorruption {
    if (this.backendUnreadable) return new BackendCorruption('it cannot be read');
    if (this.backendGeneration !== this.generation) return new BackendCorruption('it belongs to another generation');
    const records = this.backend.scan();
    return records.length === 0 ? new StateMachine() : loadState(records);
  }

  #restoredRaftState(loaded: LoadedLog, machine: StateMachine, lost: boolean): RaftInitialState {
    const membership = decodeMembership(
      machine.configuration.length > 0 ? machine.configuration : this.fallbackMembership,
    );
    if (membership === undefined) throw new Error('membership does not decode');
    return {
      hardState: loaded.hardState,
      base: loaded.base,
      entries: loaded.entries,
      configuration: membership.configuration,
      applied: machine.appliedIndex,
      needsSnapshot: lost && loaded.base.index > 0,
    };
  }

  get #identity(): { readonly memberId: bigint; readonly generation: number } {
    return { memberId: BigInt(this.#member + 1), generation: this.generation };
  }

  #createWal(base: { index: Index; term: number }, initial: WriteGroup): MemoryWal {
    return MemoryWal.create(new MemoryFiles(), {
      identity: { clusterId, ...this.#identity },
      base,
      initial,
      salt: this.#prng.uint64(),
      segmentBytes: this.#segmentBytes,
    });
  }
}

/** Term of the log's entry at `index`; undefined below the base. */
function termAt(log: LoadedLog, index: Index): number | undefined {
  if (index < log.base.index) return undefined;
  return index === log.base.index ? log.base.term : log.entries[index - log.base.index - 1]?.term;
}
