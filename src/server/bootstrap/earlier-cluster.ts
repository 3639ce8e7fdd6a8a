/**
 * Tells whether a new cluster with etcd's flags may be taking the place of one whose locks are still held. Empty
 * directories do not show that, so it is assumed unless all clients are on this machine. Then a marker shows it,
 * which a member renews while it has leases. A cluster file has an epoch instead.
 * Invariants: S16 (a recovery waits for the TTLs).
 */
import { hash } from 'node:crypto';
import { accessSync, constants, lstatSync } from 'node:fs';
import { glob, lutimes, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { recoveryWaitMsMax } from '../../core/node/leader/term-start.ts';
import { lastingTempDir } from '../../platform/files.ts';
import type { MemberConfig } from '../config/config.ts';
import { isLocal } from '../config/urls.ts';

const renewalIntervalMs = 5_000;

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
  readonly mayHaveLocks: boolean;
  readonly #folder: string;
  /** A cluster that starts over keeps its flags, and thus its ID, or at least its directory. */
  readonly #markers: readonly string[];
  #renewAtMs = 0;

  constructor(config: Config, clusterId: bigint, folder = lastingTempDir) {
    const { clusterFile, bumpRevisionIfNew, recoveryWaitMs } = config;
    const applies = clusterFile === undefined && bumpRevisionIfNew && recoveryWaitMs === undefined;
    const isShared = ![...config.listenClientUrls, ...config.listenClientHttpUrls, ...config.listenPeerUrls].every(
      isLocal,
    );
    const subjects = applies && !isShared ? [clusterId, resolve(config.dataDir)] : [];
    const markerName = (subject: bigint | string): string => hash('sha1', `${process.getuid?.()} ${subject}`);
    this.#folder = folder;
    this.#markers = subjects.map((subject) => join(folder, `leasehold-${markerName(subject)}.leases`));
    this.mayHaveLocks = applies
      ? isShared || !isWritable(folder) || this.#markers.some(isRecent)
      : bumpRevisionIfNew && (recoveryWaitMs ?? 0) > 0;
  }

  /** Call often while the member has leases. */
  recordLeases(): void {
    if (this.#markers.length === 0 || performance.now() < this.#renewAtMs) return;
    if (this.#renewAtMs === 0) deleteOldMarkers(this.#folder).catch(() => undefined);
    this.#renewAtMs = performance.now() + renewalIntervalMs;
    for (const marker of this.#markers) renew(marker).catch(() => undefined);
  }
}

/** Other users can write to the folder, so no link there is followed. */
function renew(marker: string): Promise<void> {
  return writeFile(marker, '', { flag: 'wx' }).catch(() => lutimes(marker, new Date(), new Date()));
}

async function deleteOldMarkers(folder: string): Promise<void> {
  const paths = await Array.fromAsync(glob('leasehold-*.leases', { cwd: folder }), (name) => join(folder, name));
  await Promise.allSettled(paths.filter((path) => !isRecent(path)).map((path) => rm(path)));
}

function isRecent(marker: string): boolean {
  const renewedMs = lstatSync(marker, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return Date.now() - renewedMs < recoveryWaitMsMax + renewalIntervalMs;
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
