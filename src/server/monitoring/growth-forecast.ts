/**
 * Forecasts when the quota will be full. The history of the state's size is kept as one minimum per time interval
 * (bucket), because compaction makes the size fluctuate. The growth rate compares the minimum of the history's last
 * quarter with that of the quarter before.
 */

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;

const bucketsMax = 48;
/** When there are too many buckets, pairs are merged and the bucket length doubles, until it reaches `bucketMsMax`. */
const bucketMsMin = minuteMs;
const bucketMsMax = 2 * hourMs;
/** A forecast is limited to this multiple of the history's length: one hour of history predicts about two days. */
const horizonFactor = 50;
/** Minimum history for a forecast, because applications often write a lot at startup. */
const historyMsMin = 10 * minuteMs;
/** One warning is logged as the forecast passes each of these. */
const warnAtMs = [7 * dayMs, 3 * dayMs, dayMs, 6 * hourMs, hourMs];
/** A threshold can cause another warning once the forecast has exceeded it by this factor. */
const rearmFactor = 2;

interface Bucket {
  readonly fromMs: number;
  minBytes: number;
}

export class GrowthForecast {
  #buckets: Bucket[] = [];
  #bucketMs = bucketMsMin;
  #sizeBytes = 0;
  readonly #historyMsMin: number;
  #warnedThresholdMs = Number.POSITIVE_INFINITY;

  /**
   * `retentionMs` is the minimum age at which revisions are compacted, or 0 if unknown. The size grows until the first
   * compaction even under a steady load, so forecasts wait for five such periods.
   */
  constructor(retentionMs = 0) {
    this.#historyMsMin = Math.max(historyMsMin, 5 * retentionMs);
  }

  /** Records the current size. May be called at any rate. */
  record(nowMs: number, sizeBytes: number): void {
    this.#sizeBytes = sizeBytes;
    const last = this.#buckets.at(-1);
    if (last !== undefined && nowMs - last.fromMs < this.#bucketMs) {
      last.minBytes = Math.min(last.minBytes, sizeBytes);
      return;
    }
    this.#buckets.push({ fromMs: nowMs, minBytes: sizeBytes });
    if (this.#buckets.length <= bucketsMax) return;
    if (this.#bucketMs >= bucketMsMax) this.#buckets.shift();
    else this.#mergeBuckets();
  }

  /** Milliseconds until `quotaBytes` are reached at the recent rate; infinite without growth or enough history. */
  fullInMs(quotaBytes: number): number {
    // The last bucket is incomplete: its minimum may still fall.
    const complete = this.#buckets.slice(0, -1);
    const quarter = Math.floor(complete.length / 4);
    const [first, last] = [complete[0], complete.at(-1)];
    if (quarter === 0 || first === undefined || last === undefined) return Number.POSITIVE_INFINITY;
    const historyMs = last.fromMs - first.fromMs;
    const grownBytes = minSize(complete.slice(-quarter)) - minSize(complete.slice(-2 * quarter, -quarter));
    if (grownBytes <= 0 || historyMs < this.#historyMsMin) return Number.POSITIVE_INFINITY;
    const fullMs = (Math.max(0, quotaBytes - this.#sizeBytes) / grownBytes) * quarter * this.#bucketMs;
    return fullMs <= historyMs * horizonFactor ? fullMs : Number.POSITIVE_INFINITY;
  }

  /** Returns `fullInMs` if a warning is due, and records that warning as given. */
  takeWarning(quotaBytes: number): number | undefined {
    const fullMs = this.fullInMs(quotaBytes);
    const threshold = warnAtMs.findLast((atMs) => fullMs <= atMs) ?? Number.POSITIVE_INFINITY;
    if (fullMs > this.#warnedThresholdMs * rearmFactor) this.#warnedThresholdMs = threshold;
    if (threshold >= this.#warnedThresholdMs) return undefined;
    this.#warnedThresholdMs = threshold;
    return fullMs;
  }

  #mergeBuckets(): void {
    const merged: Bucket[] = [];
    for (let i = 0; i < this.#buckets.length; i += 2) {
      const [one, next] = [this.#buckets[i] as Bucket, this.#buckets[i + 1]];
      merged.push({ fromMs: one.fromMs, minBytes: Math.min(one.minBytes, next?.minBytes ?? one.minBytes) });
    }
    this.#buckets = merged;
    this.#bucketMs *= 2;
  }
}

function minSize(buckets: readonly Bucket[]): number {
  return Math.min(...buckets.map(({ minBytes }) => minBytes));
}

/** "3 days", "5 hours", "20 minutes". */
export function formatRoughDuration(ms: number): string {
  const [size, unit] = ms >= 2 * dayMs ? [dayMs, 'days'] : ms >= 2 * hourMs ? [hourMs, 'hours'] : [minuteMs, 'minutes'];
  return `${Math.max(1, Math.round(ms / size))} ${unit}`;
}
