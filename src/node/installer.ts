/**
 * Installs a snapshot (R11): loads a staged image into a state, over several turns; when no write is outstanding, makes it the next
 * generation of image and log, and then the node's state. One at a time; a newer snapshot replaces one whose installation has not begun.
 */
import { assert } from '../base/assert.ts';
import { snapshotStepsPerTurnMax } from '../base/limits.ts';
import type { SnapshotHead } from '../raft/message.ts';
import type { Raft } from '../raft/raft.ts';
import type { ImageDamage } from '../state/image-verifier.ts';
import { Machine } from '../state/machine.ts';
import { loadingMachine } from '../state/machine-loader.ts';
import type { Index } from '../store/entry.ts';
import type { RecordsAsRead } from '../store/image.ts';
import type { Ports } from './ports.ts';

/** Work that even a long turn does, so that the load of a busy member ends. */
const workPerTurnMin = 64;

interface Loading {
  readonly head: SnapshotHead;
  readonly steps: ReturnType<typeof loadingMachine>;
  /** For the disk: the host says when it has more. */
  waits: boolean;
}

interface Staged {
  readonly head: SnapshotHead;
  readonly machine: Machine;
}

export class Installer {
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #seed: number;
  #loading: Loading | undefined;
  #staged: Staged | undefined;
  #installing: Staged | undefined;

  /** `seed` is passed to the machines it loads. */
  constructor(raft: Raft, ports: Ports, seed: number) {
    this.#raft = raft;
    this.#ports = ports;
    this.#seed = seed;
  }

  /** Image and log are being replaced: no other write may begin. */
  get installing(): boolean {
    return this.#installing !== undefined;
  }

  /** A received image is still being loaded: more turns are needed. */
  get loading(): boolean {
    return this.#loading?.waits === false;
  }

  /** A complete image has arrived. */
  staged(head: SnapshotHead, records: RecordsAsRead): void {
    assert(this.#installing === undefined, 'R11: the host stages nothing while it installs');
    this.#staged = undefined;
    this.#loading = { head, steps: loadingMachine(records, this.#seed), waits: false };
  }

  /** Call once a turn. Installs only while neither image (`imageWriting`) nor log has an outstanding write. */
  proceed(imageWriting: boolean): void {
    this.#loadSlice();
    if (!imageWriting) this.#begin();
  }

  /** Loads a turn's share of the image, so that heartbeats do not wait for a million leases. */
  #loadSlice(): void {
    const loading = this.#loading;
    if (loading === undefined) return;
    for (let work = 0; work < snapshotStepsPerTurnMax; ) {
      const step = loading.steps.next();
      if (step.done === true) {
        this.#loading = undefined;
        this.#loaded(loading.head, step.value);
        return;
      }
      loading.waits = step.value === 0;
      if (loading.waits) return;
      work += step.value;
      if (work >= workPerTurnMin && this.#ports.turnIsLong?.() === true) return;
    }
  }

  #begin(): void {
    if (this.#staged === undefined || this.#raft.writeOutstanding) return;
    const { head } = this.#staged;
    const log = this.#raft.beginInstall(head);
    if (log === undefined) this.#ports.snapshots.discard();
    else {
      this.#installing = this.#staged;
      this.#ports.snapshots.install(head, log);
    }
    this.#staged = undefined;
  }

  /** The new generation is on disk. Returns its state. */
  installed(): { readonly machine: Machine; readonly index: Index } {
    const done = this.#installing;
    assert(done !== undefined, 'R11: only what was begun is installed');
    this.#installing = undefined;
    this.#raft.installed();
    return { machine: done.machine, index: done.head.meta.index };
  }

  /** Refuses an image that does not load as a value, as it came from a peer, and by way of a disk. */
  #loaded(head: SnapshotHead, machine: Machine | ImageDamage): void {
    const { index, term } = head.meta;
    if (machine instanceof Machine && machine.appliedIndex === index && machine.appliedTerm === term)
      this.#staged = { head, machine };
    else this.#ports.snapshots.discard(machine instanceof Machine ? 'its head names another entry' : machine.what);
  }
}
