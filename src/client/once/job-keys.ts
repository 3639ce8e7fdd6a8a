/**
 * Builds the transactions that read and write the keys of one job, and parses their responses. ../listing/jobs.ts
 * describes the keys: a record, a schedule and an archive. The record holds only the latest named occurrences, and the
 * archive has a key for each earlier one. This file sends nothing; record.ts does.
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import { invalidArgument, type LeaseError } from '../errors.ts';
import { type Guard, keyHas } from '../kv/guard.ts';
import {
  clusterTimeMs,
  decodeJobRecord,
  decodeScheduleValue,
  encodeJobRecord,
  encodeScheduleValue,
  type JobRecord,
  jobArchivePrefix,
  jobLockName,
  jobRecordKey,
  jobScheduleKey,
  type NamedOccurrence,
  noSchedule,
  type ScheduleValue,
} from '../listing/jobs.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { isCandidate, queueRange, toRangeOp } from '../lock/queue-txns.ts';
import { toBytes, type WireRange, wireKey, wireRange } from '../values.ts';
import { getHeader, type RequestOf, type ResponseOf } from '../wire/codec.ts';
import { identityOf } from './occurrences.ts';

/** A job's keys at one revision. */
export interface JobState extends ScheduleValue {
  readonly revision: bigint;
  readonly record: JobRecord | undefined;
  /** Of the record; 0 if there is none. */
  readonly modRevision: bigint;
  /** What the archive has for the occurrence that was read: at most one entry for each of two spellings. */
  readonly archived: readonly NamedOccurrence[];
  /** The mod revision of the schedule's key, or 0. */
  readonly scheduleRevision: bigint;
  readonly isLocked: boolean;
  /**
   * When the cluster's latest recovery began, if the job's keys existed before it; otherwise 0. A recovery, such as a
   * restore from a backup, loses history, so the keys may lack runs from before this time.
   */
  readonly recoveredMs: number;
  /** Identifies the cluster's latest recovery, whether or not it concerns the job; 0 if there was none. */
  readonly recoveryRevision: bigint;
  /** The members' Unix times during the read. etcd reports none. */
  readonly clocksMs: readonly number[];
}

/** A transaction, or a part of one. */
export interface Change extends Guard {
  readonly success: NonNullable<RequestOf<'txn'>['success']>;
}

/**
 * A recovery that lies further ahead was timed by a wrong clock. It would stop the job until then, so it is ignored.
 */
const recoveryAheadMsMax = 300_000;

export class JobKeys {
  /** Like the other keys here, it includes the namespace. */
  readonly record: Uint8Array;
  readonly schedule: Uint8Array;
  /** The keys of the job's lock. */
  readonly queue: WireRange;
  readonly #name: string;
  readonly #namespace: Uint8Array;

  constructor(name: string, namespace: Uint8Array) {
    this.record = wireKey(jobRecordKey(name), namespace);
    this.schedule = wireKey(jobScheduleKey(name), namespace);
    this.queue = queueRange(jobLockName(name), namespace);
    this.#name = name;
    this.#namespace = namespace;
  }

  get archive(): WireRange {
    return wireRange({ prefix: jobArchivePrefix(this.#name) }, this.#namespace);
  }

  archiveKey(occurrence: string): Uint8Array {
    return wireKey(occurrence, this.archive.key);
  }

  /** Reads the job's keys at one revision, including the archive's entry for `occurrence`. */
  readTxn(occurrence?: string): RequestOf<'txn'> {
    // A name that is a time has several spellings. It is archived under one of them, `identityOf`, but release 0.6.0
    // stored the caller's. So both keys are read.
    const names = occurrence === undefined ? [] : [...new Set([occurrence, identityOf(occurrence)])];
    const archiveKeys = names.map((name) => ({ key: this.archiveKey(name) }));
    const ranges = [{ key: this.record }, this.queue, { key: this.schedule }, ...archiveKeys];
    return { success: ranges.map(toRangeOp), withClocks: true };
  }

  /**
   * Parses the response to `readTxn`. `wallMs` is the reader's own time. A key may hold a value that is not a job's,
   * which must not be overwritten, so this then throws `invalid_argument`.
   */
  parseState(response: ResponseOf<'txn'>, wallMs: number): JobState {
    const [[recordKv] = [], queueKvs = [], [scheduleKv] = [], ...archiveKvs] = response.responses.map(
      ({ responseRange }) => responseRange?.kvs ?? [],
    );
    const lockTokens = queueKvs.filter((each) => isCandidate(this.queue, each)).map((each) => each.createRevision);
    // A run that is recorded as running, but whose token no longer has the lock, is decoded as lost.
    const record = recordKv && decodeJobRecord(recordKv.value, lockTokens);
    if (recordKv !== undefined && record === undefined) throw noRecordError(this.record);
    const value = scheduleKv === undefined ? noSchedule : decodeScheduleValue(scheduleKv.value);
    if (value === undefined) throw noRecordError(this.schedule);
    const { recoveryRevision } = response;
    const [clocksMs, recoveryMs] = [response.clocksMs.map(Number), Number(response.recoveryTimeMs)];
    const wasRecovered =
      [recordKv, scheduleKv].some((each) => each !== undefined && each.createRevision <= recoveryRevision) &&
      recoveryMs <= clusterTimeMs(clocksMs, wallMs) + recoveryAheadMsMax;
    return {
      scheduled: value.scheduled,
      pauses: value.pauses,
      request: value.request,
      revision: getHeader(response).revision,
      record,
      scheduleRevision: scheduleKv?.modRevision ?? 0n,
      modRevision: recordKv?.modRevision ?? 0n,
      archived: archiveKvs.flat().map((each) => this.parseArchived(each)),
      isLocked: lockTokens.length > 0,
      recoveredMs: wasRecovered ? recoveryMs : 0,
      recoveryRevision,
      clocksMs,
    };
  }

  /** `atMs` is when it was archived. Throws `invalid_argument`. */
  parseArchived({ key, value }: KeyValue): NamedOccurrence & { readonly atMs: number } {
    try {
      const { attempt, succeeded, atMs } = JSON.parse(decodeUtf8(value));
      const occurrence = decodeUtf8(key.subarray(this.archive.key.length));
      if ([attempt, atMs].every(Number.isFinite)) return { occurrence, attempt, succeeded: succeeded === true, atMs };
    } catch {}
    throw noRecordError(key);
  }

  /** Replaces the record if it has this mod revision. */
  recordChange(record: JobRecord, modRevision: bigint): Change {
    const key = this.record;
    return {
      compare: [keyHas(key, 'modRevision', modRevision)],
      success: [{ requestPut: { key, value: toBytes(encodeJobRecord(record)) } }],
    };
  }

  /**
   * Requires the schedule's key to be as in the state, and stores `value`, if given. A value with neither an expression
   * nor a pause deletes the key.
   */
  scheduleChange(value: ScheduleValue | undefined, { scheduleRevision }: JobState): Change {
    const key = this.schedule;
    const compare = [keyHas(key, 'modRevision', scheduleRevision)];
    if (value === undefined) return { compare, success: [] };
    if (value.scheduled === undefined && value.pauses.length === 0) {
      return { compare, success: [{ requestDeleteRange: { key } }] };
    }
    return { compare, success: [{ requestPut: { key, value: toBytes(encodeScheduleValue(value)) } }] };
  }

  archiveChange({ occurrence, ...state }: NamedOccurrence, atMs: number): Change {
    const [key, value] = [this.archiveKey(identityOf(occurrence)), toBytes(JSON.stringify({ ...state, atMs }))];
    return { compare: [], success: [{ requestPut: { key, value } }] };
  }
}

/** One transaction that makes all the changes, if all their conditions hold. */
export function combine(...changes: readonly Change[]): Change {
  return { compare: changes.flatMap(({ compare }) => compare), success: changes.flatMap(({ success }) => success) };
}

function noRecordError(key: Uint8Array): LeaseError {
  const quoted = JSON.stringify(decodeUtf8(key));
  return invalidArgument(`the key ${quoted} is not the record of a job; delete it, or give the job another name`);
}
