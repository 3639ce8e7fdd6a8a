/**
 * Connects scrubbing and self-repair to a running member: its state, its peers, its metrics and its shutdown.
 * Invariants: V4 (lagging members catch up from snapshots).
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Node } from '../../core/node/node.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import type { DataDirLock } from '../../storage/datadir/lock.ts';
import type { DiskRepair } from '../../storage/repair.ts';
import type { MemberStorage } from '../../storage/storage.ts';
import type { Peers } from '../../transport/peer/peers.ts';
import { fetchPeerReport } from '../api/cluster/look.ts';
import type { Member } from '../api/member.ts';
import { toNumber } from '../api/wire/int64.ts';
import type { Logger } from '../log/logger.ts';
import type { MetricRegistry } from '../metrics/collectors.ts';
import { Scrubber } from './scrubber.ts';
import { SelfRepair } from './self-repair.ts';

const pollMs = 20;
/** A hung disk must not hold up a shutdown. */
const presenceCheckMsMax = 200;

export interface DiskIntegrityOptions {
  readonly storage: MemberStorage;
  /** Reads and rewrites the files. `Scrubber` and `SelfRepair` decide when. */
  readonly diskRepair: DiskRepair;
  readonly lock: Pick<DataDirLock, 'restore'>;
  readonly node: Node;
  readonly peers: Peers;
  readonly log: Logger;
  readonly scrubIntervalMs: number;
}

export class DiskIntegrity {
  readonly selfRepair: SelfRepair;
  readonly scrubber: Scrubber;
  readonly #options: DiskIntegrityOptions;
  #presenceCheck: Promise<void> | undefined;

  constructor(options: DiskIntegrityOptions) {
    const { storage, diskRepair, node, peers, log } = options;
    this.#options = options;
    this.selfRepair = new SelfRepair(diskRepair, log);
    this.scrubber = new Scrubber({
      intervalMs: options.scrubIntervalMs,
      log,
      scrub: (throttle) => diskRepair.scrub(throttle),
      sizeBytes: () => node.machine.sizeBytes + storage.current.wal.sizeBytes,
      isDiskSpaceLow: () => !storage.hasSpareSpace,
    });
    diskRepair.callbacks = {
      state: () => (node.raft.needsSnapshot ? undefined : node.machine),
      onDamage: (damage) => {
        this.selfRepair.onDamage(damage);
        if (diskRepair.isOnlyDiskFull) return;
        this.scrubber.request();
        void peers.reportDiskDamage();
      },
      onMemoryDamage: () => {
        node.corruptionChecker.scheduleMemoryCheck();
        // This member has no intact state to send to a follower, so it gives up leadership (V4). `NO_MEMBER` lets Raft
        // pick the successor.
        node.enqueue({ type: 'transfer', target: NO_MEMBER, reply: () => undefined });
      },
    };
    peers.onDiskDamage = (member) => {
      log.warn('another member found damage on its disk', { member });
      this.scrubber.request();
    };
  }

  registerMetrics(registry: MetricRegistry): void {
    const { selfRepair, scrubber } = this;
    const gauge = registry.observeGauge.bind(registry);
    const counter = registry.observeCounter.bind(registry);
    const damaged = 'Whether the data directory has damage that is not repaired yet.';
    gauge('leasehold_disk_damaged', damaged, () => selfRepair.status !== undefined);
    counter('leasehold_disk_repairs_total', 'Completed repairs of the data directory.', () => selfRepair.repairs);
    const pending = 'Whether a write has found the disk full, and the data directory has yet to be rewritten.';
    gauge('leasehold_disk_rewrite_pending', pending, () => this.#options.diskRepair.isOnlyDiskFull);
    const failed = 'Failed attempts to repair the data directory.';
    counter('leasehold_disk_repair_failures_total', failed, () => selfRepair.failures);
    const completed = 'Unix time at which the last scrub ended, or the member started.';
    gauge('leasehold_disk_scrub_last_completed_timestamp_seconds', completed, () => scrubber.completedAtMs / 1_000);
    const intervalSeconds = this.#options.scrubIntervalMs / 1_000;
    gauge('leasehold_disk_scrub_interval_seconds', 'The value of --scrub-interval.', () => intervalSeconds);
  }

  /**
   * Starts a scrub if files have been deleted, which writes through open descriptors do not reveal. Call it often.
   * Never rejects.
   */
  checkPresence(): Promise<void> {
    const { lock, diskRepair, log } = this.#options;
    const check = async (): Promise<void> => {
      await lock.restore();
      if (await diskRepair.checkForMissingFiles()) this.scrubber.request();
    };
    this.#presenceCheck ??= check()
      .catch((error: unknown) => log.debug('could not check that the data directory exists', { error }))
      .finally(() => (this.#presenceCheck = undefined));
    return this.#presenceCheck;
  }

  /** Resolves when the member may exit without losing the only intact copy of its data. */
  async waitUntilSafeToStop(member: Member): Promise<void> {
    await Promise.race([this.checkPresence(), sleep(presenceCheckMsMax)]);
    if (this.scrubber.hasPendingRequest) this.#options.log.warn('shutdown waits for a scrub, because damage was found');
    while (this.scrubber.hasPendingRequest) await sleep(pollMs);
    let reported: Promise<void> | undefined;
    await this.selfRepair.waitUntilSafe(async () => {
      // The cluster does not need the state of a removed member, and cannot trust one that waits for a snapshot.
      const { needsSnapshot, isHalted } = this.#options.node.raft;
      if (member.isRemoved || needsSnapshot) return true;
      // No peer has the writes of a diverged history.
      if (isHalted) return false;
      // A peer may have undetected damage too. This makes each peer scrub its files, and report an error until it has
      // finished.
      reported ??= this.#options.peers.reportDiskDamage();
      await reported;
      return this.#hasHealthyPeer(member);
    });
  }

  /** Stops scrubbing and repairs, so that storage can be closed. */
  async stop(): Promise<void> {
    await Promise.all([this.scrubber.stop(), this.selfRepair.stop()]);
  }

  /** Errors for the status report, so that a stopping peer does not rely on data that is still being checked. */
  get statusErrors(): readonly string[] {
    return this.scrubber.hasPendingRequest ? ['leasehold: this member is verifying its data directory'] : [];
  }

  /** Whether another voter has all committed entries and reports no error. */
  async #hasHealthyPeer(member: Member): Promise<boolean> {
    const { id: self, commit, configuration } = this.#options.node.raft;
    const reports = await Promise.all(
      configuration.voters.filter((id) => id !== self).map((id) => fetchPeerReport(member, id)),
    );
    return reports.some((report) => report?.errors.length === 0 && toNumber(report.commitIndex) >= commit);
  }
}
