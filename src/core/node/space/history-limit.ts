/**
 * Compacts the oldest history before it would make the cluster reject writes. *Live data* is what remains after a
 * compaction at the current revision, and *history* is the rest of the state. The leader begins when history fills 90 %
 * of the room that live data leaves, and compacts in small steps until it fills 80 %. Invariants: S12 (history never
 * stops writes).
 */

import { sweepChangesMax } from '../../../base/limits.ts';
import { type ActiveTime, addMs, TIME_ZERO } from '../../lessor/primary/time.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Compact } from '../../store/commands/command.ts';
import type { Ports } from '../ports.ts';

const mebibyte = 1024 * 1024;
const beginRatio = 0.9;
const endRatio = 0.8;
/** History may always take this share of the quota, so that watchers keep working when live data nearly fills it. */
const quotaRatioMin = 0.05;
/** Less history than this is not the cause of a shortage of disk space or memory. */
const capacityRoomBytesMin = 16 * mebibyte;
/** Free space varies by this much under a steady load, as WAL segments are created and removed. */
const capacityMarginBytes = 32 * mebibyte;
/**
 * A capacity counts once it has not been exceeded for this long. Memory use has brief peaks, and freed space is
 * measured late.
 */
const capacityPeriodMs = 5_000;
const changesPerCompactionMax = 4 * sweepChangesMax;

export interface HistoryBounds {
  readonly quotaBytes: number;
  /** The state size that the disks and the memory can hold. */
  readonly capacityBytes: number;
  /** Whether a shortage already stops writes. */
  readonly isStopped: boolean;
}

export class HistoryLimit {
  readonly #ports: Pick<Ports, 'report'>;
  #quotaBytes = Number.POSITIVE_INFINITY;
  #capacityBytes = Number.POSITIVE_INFINITY;
  #isStopped = false;
  #period: { endMs: ActiveTime; capacityBytes: number } = { endMs: TIME_ZERO, capacityBytes: Number.POSITIVE_INFINITY };
  /** Set while history is being reduced. Above `sizeBytesMax`, clients' commands wait for that. */
  #run: { readonly sizeBytesMax: number } | undefined;
  #isCommandInFlight = false;
  #isReported = false;

  constructor(ports: Pick<Ports, 'report'>) {
    this.#ports = ports;
  }

  /** Call on every Raft tick. Without that, nothing is compacted. */
  setBounds({ quotaBytes, capacityBytes, isStopped }: HistoryBounds, nowMs: ActiveTime): void {
    this.#quotaBytes = quotaBytes;
    this.#isStopped = isStopped;
    this.#capacityBytes = Math.max(this.#capacityBytes, capacityBytes);
    this.#period.capacityBytes = Math.max(this.#period.capacityBytes, capacityBytes);
    if (this.#run !== undefined) this.#period.endMs = addMs(nowMs, capacityPeriodMs);
    if (nowMs < this.#period.endMs) return;
    this.#capacityBytes = this.#period.capacityBytes;
    this.#period = { endMs: addMs(nowMs, capacityPeriodMs), capacityBytes };
  }

  /** Whether clients write faster than history is removed, so that their commands must wait. */
  isBehind(machine: StateMachine): boolean {
    return this.#run !== undefined && machine.sizeBytes > this.#run.sizeBytesMax;
  }

  /** Returns the command that the leader should propose now, if any. */
  decide(machine: StateMachine): Compact | undefined {
    const { sizeBytes, liveBytes, compaction, compactRevision } = machine;
    const historyBytes = sizeBytes - liveBytes;
    const roomBytes = this.#roomBytes(liveBytes);
    // etcd's procedure for a full quota compacts at the current revision, and fails if that is already compacted.
    const revisionMax = this.#isStopped ? machine.revision : machine.revision - 1;
    const isSweeping = compaction.position !== undefined;
    const isNeeded = historyBytes > (this.#run === undefined ? beginRatio : endRatio) * roomBytes;
    if (!isNeeded || (!isSweeping && compactRevision >= revisionMax) || machine.alarms.has('corrupt')) {
      this.#run = undefined;
      return undefined;
    }
    this.#run ??= { sizeBytesMax: Math.max(sizeBytes, liveBytes + roomBytes) };
    if (isSweeping || this.#isCommandInFlight) return undefined;
    if (!this.#isReported) this.#ports.report({ type: 'historyLimit', liveBytes, historyBytes });
    this.#isReported = true;
    this.#isCommandInFlight = true;
    const revision = compaction.revisionThatFrees(historyBytes - endRatio * roomBytes, changesPerCompactionMax);
    return { type: 'compact', revision: Math.min(revisionMax, revision) };
  }

  /** Call when a `compact` was applied, rejected, or could not be proposed. A repeated or late one does no harm. */
  onCommandEnded(): void {
    this.#isCommandInFlight = false;
  }

  /** Call when leadership is lost. */
  reset(): void {
    this.#isCommandInFlight = false;
    this.#run = undefined;
  }

  #roomBytes(liveBytes: number): number {
    return Math.min(
      Math.max(this.#quotaBytes - liveBytes, quotaRatioMin * this.#quotaBytes),
      Math.max(this.#capacityBytes - capacityMarginBytes - liveBytes, capacityRoomBytesMin),
    );
  }
}
