/**
 * A member's data directory in memory: WAL, backend and identity. It is loaded in the same way as a real one.
 * Invariants: S1 (acknowledged writes survive power loss), R11 (atomic snapshot installation).
 */
import { byteString } from '../base/bytes.ts';
import { Prng } from '../base/prng.ts';
import type { NodeInitialState } from '../core/node/options.ts';
import { emptyLog, initialLog } from '../core/raft/confchange/bootstrap.ts';
import { decodeMembership } from '../core/raft/confchange/membership.ts';
import type { Index, LogBase, MemberId, WriteGroup } from '../core/raft/entry.ts';
import type { SnapshotHeader } from '../core/raft/message.ts';
import type { SnapshotMeta } from '../core/raft/types.ts';
import { loadState } from '../core/state/state-loader.ts';
import { StateMachine } from '../core/state/state-machine.ts';
import type { BackendRecord } from '../core/store/backend.ts';
import { BackendCorruption } from '../core/store/records/verifier.ts';
import { MemoryBackend } from '../storage/format/memory-backend.ts';
import { MemoryFiles } from '../storage/format/memory-files.ts';
import { MemoryWal } from '../storage/format/memory-wal.ts';
import { decodeSnapshotMeta } from '../storage/snapshot/meta.ts';

/** The member to which the directory belongs. */
export interface DirectoryOwner {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /** The encoded member list. If it is the initial one, it is the payload of the first log entry. */
  readonly membership: Uint8Array;
}

export interface Snapshot {
  readonly meta: SnapshotMeta;
  readonly records: readonly BackendRecord[];
}

export class Disks {
  readonly #owner: DirectoryOwner;
  readonly #prng: Prng;
  /** Number of starts. */
  boot = 0;
  wal: MemoryWal;
  backend = new MemoryBackend();
  /** Part of the WAL's identity. It increases whenever a snapshot replaces the WAL and backend. */
  #generation = 1;
  /** A snapshot that has been received but not installed yet. */
  #staged: MemoryBackend | undefined;

  /** Overrides the WAL's segment size, if one was given. */
  readonly #walOptions: { readonly segmentBytes?: number };

  constructor(owner: DirectoryOwner, seed: bigint, name: string, segmentBytes?: number) {
    this.#owner = owner;
    this.#walOptions = segmentBytes === undefined ? {} : { segmentBytes };
    this.#prng = new Prng(seed, `disk ${name}`);
    const joins = decodeMembership(owner.membership)?.change !== undefined;
    this.wal = this.#createWal({ index: 0, term: 0 }, joins ? emptyLog : initialLog(owner.membership));
  }

  /** Loads the persisted state at startup. */
  open(): NodeInitialState {
    this.boot++;
    const records = this.backend.scan();
    const seed = this.#prng.uint32();
    const machine = records.length === 0 ? new StateMachine(seed) : loadState(records);
    if (machine instanceof BackendCorruption) throw machine;
    const opened = MemoryWal.open(this.wal.files, {
      identity: this.#identity(),
      lastAtLeast: machine.appliedIndex,
      ...this.#walOptions,
    });
    if (opened.type === 'damage') {
      throw new Error(`the log of a member is damaged: ${opened.file}: ${opened.description}`);
    }
    this.wal = opened.wal;
    const membership = decodeMembership(
      machine.configuration.length > 0 ? machine.configuration : this.#owner.membership,
    );
    if (membership === undefined) throw new Error('the member list does not decode');
    const { configuration } = membership;
    const { loaded } = opened;
    return { machine, raft: { ...loaded, configuration, applied: machine.appliedIndex, needsSnapshot: false } };
  }

  /** Simulates a kill: any part of unfinished writes may be lost. */
  crash(): void {
    this.wal.crash(this.#prng);
    this.backend.crash(this.#prng);
    this.#staged = undefined;
  }

  /** Returns a snapshot of the backend, or undefined while it is empty. */
  snapshot(): Snapshot | undefined {
    const records = this.backend.scan();
    const [first] = records;
    const meta = first === undefined ? undefined : decodeSnapshotMeta(first);
    return meta === undefined || meta instanceof BackendCorruption ? undefined : { meta, records };
  }

  get canStage(): boolean {
    return this.#staged === undefined;
  }

  stage({ records }: Snapshot): void {
    this.#staged = new MemoryBackend(new Map(records.map(({ key, value }) => [byteString(key), value])));
  }

  discard(): void {
    this.#staged = undefined;
  }

  /** Replaces the backend with the staged snapshot, and the WAL with `log`. */
  install({ meta }: SnapshotHeader, log: WriteGroup): void {
    if (this.#staged === undefined) throw new Error('no snapshot is staged');
    this.#generation++;
    this.backend = this.#staged;
    this.#staged = undefined;
    this.wal = this.#createWal({ index: meta.index, term: meta.term }, log);
  }

  dropLogUpTo(index: Index): void {
    this.wal.dropUpTo(index);
  }

  #createWal(base: LogBase, initial: WriteGroup): MemoryWal {
    return MemoryWal.create(new MemoryFiles(), {
      identity: this.#identity(),
      base,
      initial,
      salt: this.#prng.uint64(),
      ...this.#walOptions,
    });
  }

  #identity(): { readonly clusterId: bigint; readonly memberId: MemberId; readonly generation: number } {
    const { clusterId, memberId } = this.#owner;
    return { clusterId, memberId, generation: this.#generation };
  }
}
