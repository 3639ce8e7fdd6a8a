/**
 * Counts the jobs of `client.schedule` and `client.once` by status, so that an alert fires even if all their instances
 * are down. A job has up to two keys, its *schedule* and its *record* of what has run (client/listing/jobs.ts).
 *
 * These keys can be under any prefix, and no index is kept, which would slow down writes. So a *pass* reads all keys in
 * order. Each scrape continues the pass by a bounded amount of work, and reports the counts of the last complete pass.
 * `PartitionMetrics` is shown the same keys.
 */
import { byteString, emptyBytes, toBytes } from '../../base/bytes.ts';
import { type JobStatus, jobStatus, jobStatuses, needsAttention, toJobInfo } from '../../client/listing/job-status.ts';
import {
  clusterTimeMs,
  decodeJobRecord,
  decodeScheduleValue,
  type JobKey,
  jobRecordKey,
  jobScheduleKey,
  noSchedule,
  parseJobKey,
} from '../../client/listing/jobs.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { KeyValue } from '../../core/store/commands/outcome.ts';
import { defaultRange } from '../../core/store/mvcc/range.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { NamedGauge, type NamedSeries } from '../metrics/named-gauge.ts';
import { PartitionMetrics } from './partition-metrics.ts';

export interface JobMetricsDeps {
  /** Installing a snapshot replaces it. */
  readonly machine: () => StateMachine;
  /** The members' wall clocks. Jobs are judged by their median. */
  readonly clocksMs: () => readonly number[];
  readonly scheduler: Scheduler;
  readonly monotonicMs: () => number;
}

/** The findings of one pass. */
interface Pass {
  readonly counts: Record<JobStatus, number>;
  readonly problems: NamedSeries[];
}

/**
 * The work of one scrape, in short keys. A key counts once more for each 256 bytes of its length. A job's key adds
 * `jobKeyCost`, and that again for each 2 KiB of the values that are read for it.
 */
export const keysPerScrapeMax = 100_000;
const jobKeyCost = 20;
const keysPerStep = 256;
/** Scrapes that come sooner after another do no work. */
export const scanIntervalMsMin = 5_000;
/** A longer value is not a job's. The client's records are shorter, even with all their texts escaped. */
const valueBytesMax = 128 * 1_024;
/** The most holders and waiters that are read from a job's lock. */
const lockKeysMax = 64;
/** Further problems are only counted. */
const problemsMax = 10_000;
/** A problem's key and name are cut to this length. */
const keyBytesMax = 1_024;
/** The smallest key. As the end of a range it means no end, and appended to a key it gives the next possible one. */
const zero = Uint8Array.of(0);

export class JobMetrics {
  readonly name = 'leasehold_jobs';
  readonly #partitions = new PartitionMetrics((key, bytesMax) => this.#value(key, bytesMax));
  readonly related = [
    this.#partitions.gauge,
    new NamedGauge(
      'leasehold_job_problems',
      'Jobs that are overdue, missed or failed.',
      () => this.#completePass?.problems ?? [],
    ),
  ];
  readonly #deps: JobMetricsDeps;
  /** Where the current pass continues. */
  #from: Uint8Array = zero;
  #currentPass = newPass();
  #completePass: Pass | undefined;
  /** The earliest time of the next scan. It is infinite during a scan, so that no second one starts. */
  #scanAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: JobMetricsDeps) {
    this.#deps = deps;
  }

  async get(): Promise<{ name: string; help: string; type: string; values: readonly object[] }> {
    const { scheduler, monotonicMs } = this.#deps;
    if (monotonicMs() >= this.#scanAtMs) {
      this.#scanAtMs = Number.POSITIVE_INFINITY;
      try {
        await scheduler.runSteps('background', this.#scan());
      } finally {
        this.#scanAtMs = monotonicMs() + scanIntervalMsMin;
      }
    }
    const help = `Jobs by status: ${jobStatuses.join(', ')}. A scrape looks at up to ${keysPerScrapeMax} keys, and the counts change after all.`;
    const values = Object.entries(this.#completePass?.counts ?? {}).map(([status, value]) => ({
      labels: { status },
      value,
    }));
    return { name: this.name, help, type: 'gauge', values };
  }

  /** Continues the pass until it is complete, or has done the work of one scrape. */
  *#scan(): Generator<void, void, undefined> {
    const nowMs = clusterTimeMs(this.#deps.clocksMs(), Date.now());
    for (let work = 0; work < keysPerScrapeMax;) {
      yield;
      const keys = this.#read(this.#from, zero, keysPerStep);
      for (const { key } of keys) {
        work += 1 + Math.floor(key.length / 256);
        this.#from = key;
        // A partition's value may be large, and count as many keys. So the limits of a scrape and a step are checked.
        const partitionWork = this.#partitions.visit(key);
        work += partitionWork;
        if (partitionWork > 0 && work >= keysPerScrapeMax) break;
        if (partitionWork > keysPerStep) yield;
        // One character for each byte, so that the related keys can be derived from any key.
        const job = parseJobKey(byteString(key));
        if (job === undefined) continue;
        const { status, bytes } = this.#judge(job, nowMs);
        if (status !== undefined) this.#count(job, key, status);
        work += jobKeyCost * (1 + Math.floor(bytes / 2_048));
        if (work >= keysPerScrapeMax) break;
        yield;
      }
      this.#from = Buffer.concat([this.#from, zero]);
      // The pass is complete if there are no more keys, and the loop above has seen them all.
      if (keys.length < keysPerStep && work < keysPerScrapeMax) {
        [this.#completePass, this.#currentPass, this.#from] = [this.#currentPass, newPass(), zero];
        this.#partitions.endPass();
        return;
      }
    }
  }

  #count({ namespace, name }: JobKey, key: Uint8Array, status: JobStatus): void {
    const { counts, problems } = this.#currentPass;
    counts[status]++;
    if (!needsAttention(status) || problems.length >= problemsMax) return;
    const text = Buffer.from((namespace + name).slice(0, keyBytesMax), 'latin1').toString();
    problems.push({ key: Uint8Array.from(key.subarray(0, keyBytesMax)), name: text, labels: { status }, value: 1 });
  }

  /**
   * Returns the job's status, and the size of what was read. The pass meets both keys of a job, but must count it once.
   * So there is a status only for its schedule key or, if it has no schedule, for its record key.
   */
  #judge({ namespace, name, lock, isSchedule }: JobKey, nowMs: number): { status?: JobStatus; bytes: number } {
    const scheduleValue = this.#value(namespace + jobScheduleKey(name));
    const schedule = decodeScheduleValue(scheduleValue);
    if (isSchedule !== (schedule !== undefined)) return { bytes: scheduleValue.length };
    const recordValue = this.#value(namespace + jobRecordKey(name));
    const bytes = scheduleValue.length + recordValue.length;
    // A run that is recorded as running has crashed, unless its token is still in the queue of the job's lock.
    // The queue is all keys under `lock/`, and `0` is the character after `/`. A key's token is its create revision.
    const lockKeys = this.#read(toBytes(`${lock}/`), toBytes(`${lock}0`), lockKeysMax);
    const record = decodeJobRecord(
      recordValue,
      lockKeys.map(({ createRevision }) => BigInt(createRevision)),
    );
    if (record === undefined && schedule === undefined) return { bytes };
    return {
      status: jobStatus(toJobInfo({ namespace, name }, record, schedule ?? noSchedule), nowMs),
      bytes,
    };
  }

  /** Empty if the key does not exist, or has a value that is too long. */
  #value(key: string, bytesMax = valueBytesMax): Uint8Array {
    const [machine, range] = [this.#deps.machine(), defaultRange(toBytes(key))];
    const found = machine.findKey(range);
    if ('reason' in found || (found.versions.at(0)?.valueLength ?? 0) > bytesMax) return emptyBytes;
    const result = machine.range(range);
    return 'reason' in result ? emptyBytes : (result.kvs[0]?.value ?? emptyBytes);
  }

  /** Without values. */
  #read(from: Uint8Array, to: Uint8Array, limit: number): readonly KeyValue[] {
    const result = this.#deps.machine().range({ ...defaultRange(from, to), limit, keysOnly: true });
    return 'reason' in result ? [] : result.kvs;
  }
}

function newPass(): Pass {
  return { counts: { ok: 0, paused: 0, overdue: 0, missed: 0, failed: 0 }, problems: [] };
}
