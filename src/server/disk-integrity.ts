/** Connects scrubbing and self-repair to a running member: its state, its peers, its metrics and its shutdown. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { BootedRest } from '../disk/boot.ts';
import type { Node } from '../node/node.ts';
import type { IntegrityFigures } from '../ops/disk-metrics.ts';
import type { Log } from '../ops/log.ts';
import type { Peers } from '../peer/peers.ts';
import { otherReport } from '../services/look.ts';
import { NO_MEMBER } from '../store/entry.ts';
import { numberOf } from '../wire/int64.ts';
import { Scrubber } from './scrubber.ts';
import { SelfRepair } from './self-repair.ts';
import type { ServedMember } from './served-member.ts';

const pollMs = 20;

export interface DiskIntegrityParts {
  readonly booted: Pick<BootedRest, 'disks' | 'repair'>;
  readonly node: Node;
  readonly peers: Peers;
  readonly log: Log;
  readonly scrubIntervalMs: number;
}

export class DiskIntegrity {
  readonly repair: SelfRepair;
  readonly scrubber: Scrubber;
  readonly #parts: DiskIntegrityParts;

  constructor(parts: DiskIntegrityParts) {
    const { booted, node, peers, log } = parts;
    const { disks, repair: disk } = booted;
    this.#parts = parts;
    this.repair = new SelfRepair(disk, log);
    this.scrubber = new Scrubber({
      intervalMs: parts.scrubIntervalMs,
      log,
      scrub: (throttle) => disk.scrub(throttle),
      sizeBytes: () => node.machine.sizeBytes + disks.current.wal.sizeBytes,
      isUrgent: () => !disks.hasSpareSpace,
    });
    disk.host = {
      state: () => (node.agreement.withheld === undefined ? node.machine : undefined),
      onDamage: (what) => {
        this.repair.found(what);
        this.scrubber.request();
        void peers.reportDiskDamage();
      },
      onMemoryDamage: () => {
        node.agreement.imageDamaged();
        // V4: it has no intact state to send to a follower.
        node.enqueue({ type: 'transfer', target: NO_MEMBER, reply: () => undefined });
      },
    };
    peers.onDiskDamage = (member) => {
      log.warn('another member found damage on its disk', { member });
      this.scrubber.request();
    };
  }

  figures(): IntegrityFigures {
    const { status, repairs, failures } = this.repair;
    const { scrubIntervalMs } = this.#parts;
    return {
      isDamaged: status !== undefined,
      repairs,
      failures,
      scrubbedAtMs: this.scrubber.completedAtMs,
      scrubIntervalMs,
    };
  }

  /** Resolves when the member may exit without losing the only intact copy of its data. */
  async untilSafeToStop(member: ServedMember): Promise<void> {
    if (this.scrubber.hasOpenRequest) this.#parts.log.warn('shutdown waits for a scrub, because damage was found');
    while (this.scrubber.hasOpenRequest) await sleep(pollMs);
    let reported: Promise<void> | undefined;
    await this.repair.untilSafe(async () => {
      if (member.isRemoved || member.withheld !== undefined) return true;
      // Makes each peer verify its files before it counts as healthy.
      reported ??= this.#parts.peers.reportDiskDamage();
      await reported;
      return this.#hasHealthyPeer(member);
    });
  }

  /** Ends scrubbing and repairs, so that the disks can be closed. */
  async stop(): Promise<void> {
    await Promise.all([this.scrubber.stop(), this.repair.stop()]);
  }

  /** Further errors for this member's report to its peers. */
  get reportErrors(): readonly string[] {
    return this.scrubber.hasOpenRequest ? ['leasehold: this member is verifying its data directory'] : [];
  }

  /** Whether another member has all that is committed, and reports no error. */
  async #hasHealthyPeer(member: ServedMember): Promise<boolean> {
    const { id: self, commit, configuration } = this.#parts.node.raft;
    const reports = await Promise.all(
      configuration.voters.filter((id) => id !== self).map((id) => otherReport(member, id)),
    );
    return reports.some((report) => report?.errors.length === 0 && numberOf(report.commitIndex) >= commit);
  }
}
