/**
 * Counts the jobs of `client.schedule` and `client.once` by status, so that an alert fires even if all their instances
 * are down. A job has up to two keys, its *schedule* and its *record* of what has run (client/listing/jobs.ts).
 *
 * These keys can be under any prefix, and no index is kept, which would slow down writes. So a *pass* reads all keys in
 * order. Each scrape continues the pass by a bounded amount of work, and reports the counts of the last complete pass.
 * With 250,000 short keys, for example, a pass takes three scrapes. `PartitionMetrics` counts the partitions of
 * `client.partitions` in the same pass, because their keys can be anywhere too.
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
 * The most *work* in one scrape. Reading a short key is one unit of work.
 *
 *     Any key             1, and 1 more for each `keyBytesPerWork` of its length
 *     A job's key adds    `jobKeyWork`, and that again for each `valueBytesPerJobKeyWork` of the values read for it
 *     A partition's adds  what `PartitionMetrics.visit` returns for reading its value
 */
export const workPerScrapeMax = 100_000;
const keyBytesPerWork = 256;
const jobKeyWork = 20;
const valueBytesPerJobKeyWork = 2_048;
/** The keys that are read at once. */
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
  /** Further metrics from the same pass, which the registry renders after this one. */
  readonly related = [
    this.#partitions.gauge,
    new NamedGauge(
      'leasehold_job_problems',
      'Jobs that are overdue, missed or failed.',
      () => this.#completePass?.problems ?? [],
    ),
  ];
  readonly #deps: JobMetricsDeps;
  /** The current pass continues after this key. */
  #lastKey: Uint8Array = emptyBytes;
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
    const help = `Jobs by status: ${jobStatuses.join(', ')}. A scrape looks at up to ${workPerScrapeMax} keys, and the counts change once all keys have been read.`;
    const values = Object.entries(this.#completePass?.counts ?? {}).map(([status, value]) => ({
      labels: { status },
      value,
    }));
    return { name: this.name, help, type: 'gauge', values };
  }

  /** Continues the pass until it is complete, or has done the work of one scrape. */
  *#scan(): Generator<void, void, undefined> {
    const nowMs = clusterTimeMs(this.#deps.clocksMs(), Date.now());
    let work = 0;
    for (;;) {
      yield;
      const keys = this.#read(Buffer.concat([this.#lastKey, zero]), zero, keysPerStep);
      for (const { key } of keys) {
        const valueWork = this.#partitions.visit(key) + this.#visitJob(key, nowMs);
        this.#lastKey = key;
        work += 1 + Math.floor(key.length / keyBytesPerWork) + valueWork;
        if (work >= workPerScrapeMax) return;
        // Most keys are neither a job's nor a partition's, and too cheap to yield after each.
        if (valueWork > 0) yield;
      }
      if (keys.length < keysPerStep) return this.#endPass();
    }
  }

  #endPass(): void {
    this.#completePass = this.#currentPass;
    this.#currentPass = newPass();
    this.#lastKey = emptyBytes;
    this.#partitions.endPass();
  }

  /** Counts the job that the key belongs to, and returns the work that this took. Returns 0 for any other key. */
  #visitJob(key: Uint8Array, nowMs: number): number {
    // One character for each byte, so that the related keys can be derived from any key.
    const job = parseJobKey(byteString(key));
    if (job === undefined) return 0;
    const { status, bytes } = this.#judge(job, nowMs);
    if (status !== undefined) this.#count(job, key, status);
    return jobKeyWork * (1 + Math.floor(bytes / valueBytesPerJobKeyWork));
  }

  #count({ namespace, name }: JobKey, key: Uint8Array, status: JobStatus): void {
    const { counts, problems } = this.#currentPass;
    counts[status]++;
    if (!needsAttention(status) || problems.length >= problemsMax) return;
    // The name has one character for each byte of the key. Decode those bytes as UTF-8.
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
    const isCountedAtThisKey = isSchedule ? schedule !== undefined : schedule === undefined;
    if (!isCountedAtThisKey) return { bytes: scheduleValue.length };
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
    const job = toJobInfo({ namespace, name }, record, schedule ?? noSchedule);
    return job.isRemoved ? { bytes } : { status: jobStatus(job, nowMs), bytes };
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
