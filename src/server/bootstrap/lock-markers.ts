/**
 * Remembers, outside the data directory, that a lock is held. Suppose that a developer deletes the data and starts
 * again, while a program still holds a lock of the old cluster, the *predecessor*. The new cluster must not grant that
 * lock yet. Its empty directories do not show this, and waiting at every start would slow everyone.
 *
 * So a member keeps *markers* while it knows of a held lock: empty files in a temporary folder. Their modification time
 * lies in the future, when the holder must have given the lock up if the cluster stopped now. The member keeps moving
 * that time, and deletes the markers when no lock is held. A new cluster that finds one makes locks wait until then.
 * Invariants: S16 (a recovery waits for the TTLs).
 */
import { resolve } from 'node:path';
import type { Lessor } from '../../core/lessor/lessor.ts';
import type { Predecessor } from '../../core/node/options.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { AppliedCommand } from '../../core/store/commands/outcome.ts';
import { lastingTempDir } from '../../platform/files.ts';
import type { MemberConfig } from '../config/config.ts';
import { isLocal } from '../config/urls.ts';
import { HeldLockTtl } from './held-lock-ttl.ts';
import { isWritable, MarkerWriter, markerPath, readUntilMs } from './marker-files.ts';

/** How often `update` must be called. */
export const markerIntervalMs = 200;
/** A marker is set this much later than needed, so that it is not written at every `update`. */
const marginMs = 1_000;

type Config = Pick<
  MemberConfig,
  | 'clusterFile'
  | 'bumpRevisionIfNew'
  | 'recoveryWaitMs'
  | 'dataDir'
  | 'initialCluster'
  | 'listenClientUrls'
  | 'listenClientHttpUrls'
  | 'listenPeerUrls'
>;

export class LockMarkers implements Predecessor {
  /** Whether a predecessor may have run without leaving markers here. A new cluster then waits in any case. */
  readonly mayBeElsewhere: boolean;
  /** Undefined if markers are not used. */
  readonly #writer: MarkerWriter | undefined;
  readonly #heldTtl = new HeldLockTtl();
  /** The latest time of the markers that existed at the start, or 0. Like `#untilMs`, it is a `Date.now()` time. */
  readonly #foundUntilMs: number = 0;
  /** Until when a lock of this cluster or its predecessor may be held, with a margin, or 0 if none is held. */
  #untilMs = 0;

  constructor(config: Config, folder = lastingTempDir()) {
    this.mayBeElsewhere = !canDetectPredecessor(config, folder);
    // --bump-revision-if-new=false is for temporary clusters, and with --recovery-wait the operator sets the wait.
    if (!config.bumpRevisionIfNew || config.recoveryWaitMs !== undefined) return;
    const { own, others } = listSubjects(config);
    const toPath = (subject: string): string => markerPath(folder, subject);
    // The successor of a local cluster waits only if it finds a marker, and this process may be killed right after it
    // has granted a lock. So a local member writes its markers before it continues. Any other successor waits in any
    // case, so other members write in the background, where a slow disk cannot delay their heartbeats and renewals.
    const isOnlyEvidence = config.clusterFile === undefined && !this.mayBeElsewhere;
    this.#writer = new MarkerWriter(folder, own.map(toPath), isOnlyEvidence);
    this.#foundUntilMs = Math.max(0, ...[...own, ...others].map(toPath).map(readUntilMs));
    this.#untilMs = this.#foundUntilMs;
  }

  locksLeftMs(): number {
    return Math.max(0, this.#foundUntilMs - Date.now());
  }

  /** Whether a lock may be held, as far as this member has applied the log. */
  get knowsOfLock(): boolean {
    return this.#heldTtl.ms > 0;
  }

  /**
   * Call it before the commands are answered. The process may be killed before the next `update`, so applying a lock
   * sets the markers. They are never moved back here, because they may also cover a predecessor's locks.
   */
  onApplied(commands: readonly AppliedCommand[], lessor: Lessor): void {
    if (this.#writer === undefined) return;
    this.#heldTtl.onApplied(commands, lessor);
    if (!this.knowsOfLock) return;
    this.#untilMs = Math.max(this.#untilMs, timeToCover(this.#heldTtl.ms, this.#untilMs));
    this.#writer.set(this.#untilMs);
  }

  /**
   * Moves or deletes the markers. They also cover `waitLeftMs`, the time for which a predecessor's locks may still be
   * held, in case this cluster is deleted too. Never rejects.
   */
  async update(machine: StateMachine, waitLeftMs: number): Promise<void> {
    if (this.#writer === undefined) return;
    this.#heldTtl.refresh(machine);
    const leftMs = Math.max(this.#heldTtl.ms, waitLeftMs);
    if (leftMs > 0 || this.#untilMs > 0) {
      this.#untilMs = leftMs > 0 ? timeToCover(leftMs, this.#untilMs) : 0;
      this.#writer.set(this.#untilMs);
    }
    await this.#writer.settled();
  }
}

/**
 * Returns a time for markers that covers the next `leftMs`. `currentMs` is kept while it exceeds the need by between
 * half a margin and two margins. For a TTL of 10 s, it is thus set 11 s ahead, and kept while it is 10.5 to 12 s ahead.
 */
function timeToCover(leftMs: number, currentMs: number): number {
  const neededMs = Date.now() + leftMs;
  const isWithinMargin = currentMs >= neededMs + marginMs / 2 && currentMs <= neededMs + 2 * marginMs;
  return isWithinMargin ? currentMs : neededMs + marginMs;
}

function canDetectPredecessor(config: Config, folder: string): boolean {
  // With a cluster file, only `leasehold init --start-over` allows a second cluster, and it records that in the file.
  if (config.clusterFile !== undefined) return true;
  // Otherwise only markers show it. A cluster that listens on loopback alone was on this machine, and has left them.
  const { listenClientUrls, listenClientHttpUrls, listenPeerUrls } = config;
  return [...listenClientUrls, ...listenClientHttpUrls, ...listenPeerUrls].every(isLocal) && isWritable(folder);
}

/**
 * Returns the texts after which the markers are named. A new cluster must find them, so they are what it is likely to
 * share with its predecessor: the cluster file, or else the data directory or a port. Any member may become the first
 * leader, so each writes its `own` markers, and also reads those of the `others`.
 */
function listSubjects(config: Config): { readonly own: readonly string[]; readonly others: readonly string[] } {
  const { clusterFile: file } = config;
  if (file !== undefined) {
    const { id: fileId } = file.contents.member;
    const ofMember = (name: string): string => `${fileId} ${name}`;
    return { own: [ofMember(file.name)], others: [...file.peerUrls.keys()].map(ofMember) };
  }
  const addresses = [...config.listenClientUrls, ...config.listenPeerUrls].map(({ path, port }) => path ?? `${port}`);
  const peerPorts = config.initialCluster.flatMap(({ peerUrls }) => peerUrls.map((url) => URL.parse(url)?.port ?? ''));
  return {
    // Port 0 stands for any free port, so it identifies no member.
    own: [resolve(config.dataDir), ...addresses.filter((address) => address !== '0')],
    others: config.initialCluster.length > 1 ? peerPorts : [],
  };
}
