/**
 * Tells how long a new cluster with etcd's flags must wait for the locks of one whose place it may be taking. Empty
 * directories do not show that there was one, so that is assumed unless all clients are on this machine. A member that
 * has leases also keeps markers, whose modification time is when those could end. A cluster file has an epoch instead.
 * Invariants: S16 (a recovery waits for the TTLs).
 */
import { hash } from 'node:crypto';
import { accessSync, constants, lstatSync } from 'node:fs';
import { glob, lutimes, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Lessor } from '../../core/lessor/lessor.ts';
import { defaultWaitMs, recoveryWaitMsMax, recoveryWaitMsMin } from '../../core/node/leader/term-start.ts';
import { lastingTempDir } from '../../platform/files.ts';
import type { MemberConfig } from '../config/config.ts';
import { isLocal } from '../config/urls.ts';

const renewalIntervalMs = 5_000;
/** With more leases, finding the longest TTL takes too long. */
const searchedLeasesMax = 10_000;

type Config = Pick<
  MemberConfig,
  | 'clusterFile'
  | 'bumpRevisionIfNew'
  | 'recoveryWaitMs'
  | 'dataDir'
  | 'listenClientUrls'
  | 'listenClientHttpUrls'
  | 'listenPeerUrls'
>;

export class EarlierCluster {
  /** As of the start of this process. --recovery-wait decides it, if given. */
  readonly waitMs: number;
  readonly #folder: string;
  readonly #markers: readonly string[] = [];
  #markedUntilMs = 0;

  constructor(config: Config, clusterId: bigint, folder = lastingTempDir()) {
    const { clusterFile, bumpRevisionIfNew, recoveryWaitMs, listenClientUrls } = config;
    this.#folder = folder;
    if (clusterFile !== undefined || !bumpRevisionIfNew || recoveryWaitMs !== undefined) {
      this.waitMs = bumpRevisionIfNew ? (recoveryWaitMs ?? 0) : 0;
      return;
    }
    // A cluster that starts over keeps at least one of these.
    const addresses = listenClientUrls.map(({ path, port }) => path ?? port).filter((each) => each !== 0);
    this.#markers = [clusterId, resolve(config.dataDir), ...addresses].map((subject) =>
      join(folder, `leasehold-${hash('sha1', `${process.getuid?.()} ${subject}`)}.leases`),
    );
    const urls = [...listenClientUrls, ...config.listenClientHttpUrls, ...config.listenPeerUrls];
    const leastMs = urls.every(isLocal) && isWritable(folder) ? 0 : recoveryWaitMsMin;
    this.waitMs = Math.min(recoveryWaitMsMax, Math.max(leastMs, ...this.#markers.map(remainingMs)));
  }

  /** Call several times a second. */
  recordLeases(lessor: Lessor): void {
    if (this.#markers.length === 0 || lessor.count === 0) return;
    const untilMs = Date.now() + (lessor.slotCount > searchedLeasesMax ? recoveryWaitMsMax : defaultWaitMs(lessor));
    if (untilMs <= this.#markedUntilMs) return;
    if (this.#markedUntilMs === 0) deleteOldMarkers(this.#folder).catch(() => undefined);
    this.#markedUntilMs = untilMs + renewalIntervalMs;
    for (const marker of this.#markers) mark(marker, new Date(this.#markedUntilMs)).catch(() => undefined);
  }
}

/** Other users can write to the folder, so no link there is followed. */
async function mark(marker: string, until: Date): Promise<void> {
  await writeFile(marker, '', { flag: 'wx' }).catch(() => undefined);
  await lutimes(marker, until, until);
}

/** Spares those that have just been created, and have yet to get their time. */
async function deleteOldMarkers(folder: string): Promise<void> {
  const paths = await Array.fromAsync(glob('leasehold-*.leases', { cwd: folder }), (name) => join(folder, name));
  await Promise.allSettled(paths.filter((path) => remainingMs(path) < -recoveryWaitMsMax).map((path) => rm(path)));
}

function remainingMs(marker: string): number {
  return Math.ceil(lstatSync(marker, { throwIfNoEntry: false })?.mtimeMs ?? 0) - Date.now();
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
