/**
 * This member's own disk space and memory, as the host measures them. It keeps a *reserve* of each for deletes, revokes
 * and expiry, and has a *shortage* when less than that is free. Invariants: S5 (growth stops before space runs out).
 */

import { shortageEndMs, walSegmentBytes } from '../../../base/limits.ts';
import type { ActiveTime } from '../../lessor/primary/time.ts';
import type { SpaceReport } from '../input.ts';
import type { Shortage } from '../peer-message.ts';

/** A shortage ends only with this share of the disk reserve to spare, so that the next write does not begin another. */
const marginRatio = 1 / 8;
/** The size of the WAL while no member lags. */
const walBytesMax = 4 * walSegmentBytes;

export class LocalSpace {
  shortage: Shortage | undefined;
  /** The state size at which a shortage would begin, if nothing else changed. */
  capacityBytes = Number.POSITIVE_INFINITY;
  /** Like `capacityBytes`, but leaves disk space for the second copy of the state that a snapshot or a repair needs. */
  safeCapacityBytes = Number.POSITIVE_INFINITY;
  /** The same for an otherwise empty disk. No other program can change it. */
  diskCapacityBytes = Number.POSITIVE_INFINITY;
  /** The disk reserve. */
  reserveBytes = 0;
  /** Whether the disk reserve is in use, and whether it is almost used up. */
  isDiskLow = false;
  isDiskExhausted = false;
  /** The shortage according to the last measurement alone. */
  #measured: Shortage | undefined;
  #hasMarginSinceMs: ActiveTime | undefined;

  onReport(report: SpaceReport, sizeBytes: number, nowMs: ActiveTime): void {
    const { freeBytes, reserveBytes, memoryLow = false, memorySpareBytes = Number.POSITIVE_INFINITY } = report;
    const spareBytes = Math.min(freeBytes - reserveBytes, memorySpareBytes);
    const marginBytes = marginRatio * reserveBytes;
    this.capacityBytes = Math.max(0, sizeBytes + spareBytes);
    this.safeCapacityBytes = Math.min(this.capacityBytes, Math.max(0, sizeBytes + freeBytes - reserveBytes) / 2);
    this.diskCapacityBytes = Math.max(0, (report.totalBytes ?? Infinity) - reserveBytes - walBytesMax) / 2;
    this.reserveBytes = reserveBytes;
    this.isDiskLow = freeBytes < reserveBytes;
    this.isDiskExhausted = freeBytes < marginBytes;
    this.#measured = this.isDiskLow ? 'disk' : memoryLow ? 'memory' : undefined;
    this.shortage = this.#measured ?? this.shortage;
    if (this.#measured === undefined && spareBytes >= marginBytes) this.#hasMarginSinceMs ??= nowMs;
    else this.#hasMarginSinceMs = undefined;
  }

  tick(nowMs: ActiveTime): void {
    if (nowMs - (this.#hasMarginSinceMs ?? nowMs) >= shortageEndMs) this.shortage = undefined;
  }

  /** Ends a shortage without the margin and the delay. */
  disarm(): void {
    this.shortage = this.#measured;
  }
}
