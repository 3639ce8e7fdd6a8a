/**
 * Installs a received snapshot. It is first loaded into a new state machine, over several turns. Once no write is
 * outstanding, it replaces the backend and the log on disk, and then the node's state. A newer snapshot supersedes one
 * whose installation has not begun.
 * Invariants: R11 (atomic snapshot installation), R17 (conflicting histories are kept apart).
 */
import { assert } from '../../base/assert.ts';
import { snapshotStepsPerTurnMax } from '../../base/limits.ts';
import type { SnapshotHeader } from '../raft/message.ts';
import type { Raft } from '../raft/raft.ts';
import { loadStateInSteps } from '../state/state-loader.ts';
import { StateMachine } from '../state/state-machine.ts';
import type { RecordStream } from '../store/backend.ts';
import type { BackendCorruption } from '../store/records/verifier.ts';
import { findSnapshotConflict } from './corruption/snapshot-conflict.ts';
import type { Ports } from './ports.ts';

/** The minimum work per turn, so that loading finishes even on a busy member. */
const workPerTurnMin = 64;

interface SnapshotLoad {
  readonly header: SnapshotHeader;
  /** Yields the amount of work done since it last yielded, or 0 if no records are available. */
  readonly steps: ReturnType<typeof loadStateInSteps>;
  /** Set while waiting for the disk. The host sends `snapshotRead` when more records are available. */
  isWaiting: boolean;
}

interface LoadedSnapshot {
  readonly header: SnapshotHeader;
  readonly machine: StateMachine;
}

export class SnapshotInstaller {
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #seed: number;
  #loading: SnapshotLoad | undefined;
  #loaded: LoadedSnapshot | undefined;
  #installing: LoadedSnapshot | undefined;

  /** `seed` randomizes the hash tables of the loaded state machines. */
  constructor(raft: Raft, ports: Ports, seed: number) {
    this.#raft = raft;
    this.#ports = ports;
    this.#seed = seed;
  }

  /** Whether the backend and the log are being replaced. No other write may begin meanwhile. */
  get installing(): boolean {
    return this.#installing !== undefined;
  }

  /** Whether loading can continue and needs another turn. */
  get loading(): boolean {
    return this.#loading?.isWaiting === false;
  }

  /** Starts loading a staged snapshot, one that has been received and saved but is not yet in use. */
  beginLoad(header: SnapshotHeader, records: RecordStream): void {
    assert(this.#installing === undefined, 'R11: a snapshot must not be staged during an installation');
    this.#loaded = undefined;
    this.#loading = { header, steps: loadStateInSteps(records, this.#seed), isWaiting: false };
  }

  /** Call once per turn, with the current state. The installation waits until no backend or WAL write is in flight. */
  proceed(current: StateMachine, backendWriting: boolean): void {
    this.#loadSlice();
    if (backendWriting || this.#loaded === undefined || this.#raft.writeOutstanding) return;
    const { header, machine } = this.#loaded;
    const conflict = this.#raft.needsSnapshot ? undefined : findSnapshotConflict(current, machine);
    if (conflict !== undefined) this.#raft.reportSnapshotConflict(header, conflict);
    const log = conflict === undefined ? this.#raft.beginInstall(header) : undefined;
    if (log === undefined) this.#ports.snapshots.discard();
    else {
      this.#installing = this.#loaded;
      this.#ports.snapshots.install(header, log);
    }
    this.#loaded = undefined;
  }

  /** Loads a bounded part of the snapshot, so that heartbeats are not delayed. */
  #loadSlice(): void {
    const loading = this.#loading;
    if (loading === undefined) return;
    for (let work = 0; work < snapshotStepsPerTurnMax;) {
      const step = loading.steps.next();
      if (step.done === true) {
        this.#loading = undefined;
        this.#finishLoad(loading.header, step.value);
        return;
      }
      loading.isWaiting = step.value === 0;
      if (loading.isWaiting) return;
      work += step.value;
      if (work >= workPerTurnMin && this.#ports.turnIsLong?.() === true) return;
    }
  }

  /** Completes the installation once it is durable, and returns the new state. */
  finishInstall(): StateMachine {
    const done = this.#installing;
    assert(done !== undefined, 'R11: an installation must be in progress');
    this.#installing = undefined;
    this.#raft.finishInstall();
    return done.machine;
  }

  /** Discards an invalid snapshot instead of asserting, because it came from a peer and through a disk. */
  #finishLoad(header: SnapshotHeader, machine: StateMachine | BackendCorruption): void {
    const { index, term } = header.meta;
    if (!(machine instanceof StateMachine)) this.#ports.snapshots.discard(machine.message);
    else if (machine.appliedIndex === index && machine.appliedTerm === term) this.#loaded = { header, machine };
    else this.#ports.snapshots.discard('the index or term in its header does not match its contents');
  }
}
