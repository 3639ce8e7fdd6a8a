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
import { hash } from 'node:crypto';
import { accessSync, constants, lstatSync } from 'node:fs';
import { glob, lutimes, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Lessor } from '../../core/lessor/lessor.ts';
import type { Predecessor } from '../../core/node/options.ts';
import { recoveryWaitMsMin } from '../../core/node/recovery.ts';
import { isLockKey, longestLockTtlMs } from '../../core/state/lock/lock-leases.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { AppliedCommand } from '../../core/store/commands/outcome.ts';
import { lastingTempDir } from '../../platform/files.ts';
import type { MemberConfig } from '../config/config.ts';
import { isLocal } from '../config/urls.ts';

/** How often `update` must be called. */
export const markerIntervalMs = 200;
/**
 * A marker is set this much later than needed, so that it is not written at every `update`. It is set again when it is
 * less than half a margin or more than two margins later. For a lock with a TTL of 10 s, it is thus set 11 s ahead, and
 * left alone while it is between 10.5 s and 12 s ahead.
 */
const marginMs = 1_000;
/** With more leases and leased keys, searching them for locks takes too long. */
const searchedMax = 2_000;
/** The markers of processes that crashed are deleted once they have been over for this long. */
const keptMs = 60_000;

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
  readonly #folder: string;
  readonly #markers: readonly string[];
  /** The latest time of the markers that existed at the start. Like `#untilMs`, it is a `Date.now()` time. */
  readonly #initialUntilMs: number;
  /** An upper bound on the TTLs of the locks that are held, or 0 if none is. */
  #heldTtlMs = 0;
  /** `Lessor.changeCount` when `update` last searched for locks. */
  #searchedCount: number | undefined;
  /**
   * The time that the markers should have, or 0 if there should be none. They are written only when it changes. It
   * begins as `#initialUntilMs`, which may come from the marker of another member on this machine.
   */
  #untilMs: number;
  #writes: Promise<void> | undefined;
  #hasWritten = false;

  constructor(config: Config, folder = lastingTempDir()) {
    const { clusterFile, listenClientUrls, listenClientHttpUrls, listenPeerUrls } = config;
    const { own, others } = listSubjects(config);
    const toPath = (subject: string): string =>
      join(folder, `leasehold-${hash('sha1', `${process.getuid?.()} ${subject}`)}.locks`);
    // No markers are used with --bump-revision-if-new=false, which is for temporary clusters, or if the operator has
    // set the wait with --recovery-wait.
    const isEnabled = config.bumpRevisionIfNew && config.recoveryWaitMs === undefined;
    this.#folder = folder;
    this.#markers = isEnabled ? own.map(toPath) : [];
    this.#initialUntilMs = isEnabled ? Math.max(0, ...[...own, ...others].map(toPath).map(readUntilMs)) : 0;
    this.#untilMs = this.#initialUntilMs;
    // A predecessor can be ruled out in two ways. With a cluster file, a new cluster has one only after `leasehold init
    // --start-over`, which the file's epoch shows. Markers then only add how long that cluster's locks may last.
    const isShownByFile = clusterFile !== undefined;
    // If all listeners are on loopback, a predecessor was on this machine, and has left markers if it could write them.
    const isOnLoopback = [...listenClientUrls, ...listenClientHttpUrls, ...listenPeerUrls].every(isLocal);
    this.mayBeElsewhere = !(isShownByFile || (isOnLoopback && isWritable(folder)));
  }

  locksLeftMs(): number {
    return Math.max(0, this.#initialUntilMs - Date.now());
  }

  /** Whether a lock may be held, as far as this member has applied the log. */
  get knowsOfLock(): boolean {
    return this.#heldTtlMs > 0;
  }

  /** The process may be killed before the next `update`, so applying a lock starts the write of the markers. */
  onApplied(commands: readonly AppliedCommand[], lessor: Lessor): void {
    if (this.#markers.length === 0) return;
    for (const { command, outcome } of commands) {
      if (outcome.ok) this.#heldTtlMs = longestLockTtlMs(command, lessor, this.#heldTtlMs);
    }
    if (this.#heldTtlMs > 0) this.#extend(this.#heldTtlMs);
  }

  /**
   * Moves or deletes the markers. They also cover `waitLeftMs`, the time for which a predecessor's locks may still be
   * held, in case this cluster is deleted too. Never rejects.
   */
  async update(machine: StateMachine, waitLeftMs: number): Promise<void> {
    if (this.#markers.length === 0) return;
    const { changeCount } = machine.lessor;
    // The first search finds the locks that were loaded from disk. `onApplied` sees later ones, but only another search
    // shows that they have ended.
    const isFirstSearch = this.#searchedCount === undefined;
    const mayHaveEnded = this.#heldTtlMs > 0 && this.#searchedCount !== changeCount;
    if (isFirstSearch || mayHaveEnded) {
      this.#heldTtlMs = findHeldTtlMs(machine, this.#heldTtlMs);
      this.#searchedCount = changeCount;
    }
    const leftMs = Math.max(this.#heldTtlMs, waitLeftMs);
    // When a long lock has ended and a shorter one remains, the markers would make a new cluster wait too long.
    const isTooFarAhead = this.#untilMs > Date.now() + leftMs + 2 * marginMs;
    if (leftMs === 0) this.#set(0);
    else if (isTooFarAhead) this.#set(Date.now() + leftMs + marginMs);
    else this.#extend(leftMs);
    await this.#writes;
  }

  #extend(leftMs: number): void {
    const neededMs = Date.now() + leftMs;
    if (this.#untilMs < neededMs + marginMs / 2) this.#set(neededMs + marginMs);
    // The time may be late enough because of another member's marker, while this member's own do not exist yet.
    else if (!this.#hasWritten) this.#writes ??= this.#write();
  }

  #set(untilMs: number): void {
    if (untilMs === this.#untilMs) return;
    this.#untilMs = untilMs;
    this.#writes ??= this.#write();
  }

  /** One write at a time, so that a deletion cannot overtake a later mark. */
  async #write(): Promise<void> {
    for (let writtenMs: number | undefined; writtenMs !== this.#untilMs;) {
      const untilMs = this.#untilMs;
      await Promise.allSettled(this.#markers.map((path) => (untilMs === 0 ? rm(path) : mark(path, new Date(untilMs)))));
      writtenMs = untilMs;
    }
    this.#writes = undefined;
    if (!this.#hasWritten) deleteOldMarkers(this.#folder).catch(() => undefined);
    this.#hasWritten = true;
  }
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

/**
 * Returns the longest TTL of a held lock, or 0. With too much to search, it assumes that a lock is held, with the
 * largest of three bounds. The state records the longest TTL that a lock has had as `lockTtlMs`, but may omit one
 * up to `recoveryWaitMsMin`. `earlierMs` covers a lock that this member has applied, and that is not recorded yet.
 */
function findHeldTtlMs({ lessor, scalars }: StateMachine, earlierMs: number): number {
  if (lessor.slotCount + lessor.attachedKeyCount > searchedMax) {
    return lessor.attachedKeyCount === 0 ? 0 : Math.max(earlierMs, recoveryWaitMsMin, scalars.get('lockTtlMs'));
  }
  let longestMs = 0;
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (!lessor.isLive(slot) || lessor.grantedMsAt(slot) <= longestMs) continue;
    if (lessor.newestKeysOf(lessor.idAt(slot), searchedMax).some(isLockKey)) longestMs = lessor.grantedMsAt(slot);
  }
  return longestMs;
}

/** Other users can write to the folder, so no link there is followed. */
async function mark(marker: string, until: Date): Promise<void> {
  await writeFile(marker, '', { flag: 'wx' }).catch(() => undefined);
  await lutimes(marker, until, until);
}

/** A file of another user does not count, or that user could make our locks wait for any time. */
function readUntilMs(marker: string): number {
  const stats = lstatSync(marker, { throwIfNoEntry: false });
  return stats === undefined || stats.uid !== (process.getuid?.() ?? stats.uid) ? 0 : Math.ceil(stats.mtimeMs);
}

async function deleteOldMarkers(folder: string): Promise<void> {
  const paths = await Array.fromAsync(glob('leasehold-*.locks', { cwd: folder }), (name) => join(folder, name));
  await Promise.allSettled(paths.filter((path) => isOld(readUntilMs(path))).map((path) => rm(path)));
}

function isOld(untilMs: number): boolean {
  return untilMs > 0 && untilMs < Date.now() - keptMs;
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
