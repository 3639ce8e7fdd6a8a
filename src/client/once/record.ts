/**
 * Reads and writes the keys of one job, which ../listing/jobs.ts describes: its record, its schedule and its archive.
 * The record holds only the latest named occurrences, and the archive has a key for each earlier one.
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import { elapsedMs, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { invalidArgument, LeaseError, withdrawnText } from '../errors.ts';
import { type Guard, keyHas } from '../kv/guard.ts';
import { sortFields } from '../kv/operations.ts';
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
  type StartedOccurrence,
} from '../listing/jobs.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { firstKv, isCandidate, queueRange, toRangeOp } from '../lock/queue-txns.ts';
import type { CallPlan, CallSettings } from '../transport/calls.ts';
import { toBytes, type WireRange, wireKey, wireRange } from '../values.ts';
import { getHeader, type RequestOf } from '../wire/codec.ts';
import { identityOf } from './occurrences.ts';

/** A job's keys at one revision. */
export interface JobState extends ScheduleValue {
  readonly revision: bigint;
  readonly record: JobRecord | undefined;
  /** Of the record; 0 if there is none. */
  readonly modRevision: bigint;
  /** What the archive has for the occurrence that was passed to `read`: at most one entry for each of two spellings. */
  readonly archived: readonly StartedOccurrence[];
  /** The mod revision of the schedule's key, or 0. */
  readonly scheduleRevision: bigint;
  readonly isLocked: boolean;
  /**
   * When the cluster's latest recovery began, if the job's keys existed before it; otherwise 0. A recovery, such as a
   * restore from a backup, loses history, so the keys may lack runs from before this time.
   */
  readonly recoveredMs: number;
  /** The members' Unix times during the read. etcd reports none. */
  readonly clocksMs: readonly number[];
  /** How long the read took. `clocksMs` may be that old, so a caller that needs the time repeats a slow read. */
  readonly readMs: number;
}

type Ops = NonNullable<RequestOf<'txn'>['success']>;

/** Further conditions and operations of a write. */
type Change = Pick<RequestOf<'txn'>, 'compare' | 'success'>;

/** The members learn each other's clocks only this precisely. */
export const clockPrecisionMs = 1_000;
/**
 * A recovery that lies further ahead was timed by a wrong clock. It would stop the job until then, so it is ignored.
 */
const recoveryAheadMsMax = 300_000;
/** How long an occurrence is kept in the archive, at least. */
const archiveMs = 400 * 86_400_000;

export class RecordStore {
  readonly #context: ClientContext;
  readonly #key: Uint8Array;
  readonly #scheduleKey: Uint8Array;
  /** The keys of the job's lock. */
  readonly #queue: WireRange;
  readonly #archive: WireRange;

  constructor(context: ClientContext, name: string) {
    this.#context = context;
    this.#key = wireKey(jobRecordKey(name), context.namespace);
    this.#scheduleKey = wireKey(jobScheduleKey(name), context.namespace);
    this.#queue = queueRange(jobLockName(name), context.namespace);
    this.#archive = wireRange({ prefix: jobArchivePrefix(name) }, context.namespace);
  }

  /** The record's key with the client's namespace, for messages. */
  get keyText(): string {
    return decodeUtf8(this.#key);
  }

  get scheduleKeyText(): string {
    return decodeUtf8(this.#scheduleKey);
  }

  /** Adds the remedy to `permission_denied`. */
  explain<E>(subject: string, error: E): E | LeaseError {
    if (!(error instanceof LeaseError && error.code === 'permission_denied')) return error;
    if (error.message.includes(withdrawnText)) return error;
    const prefix = JSON.stringify(decodeUtf8(this.#queue.key.subarray(0, -1)));
    const remedy = `grant the user access to the prefix ${prefix}, or use a namespace that it may write`;
    return new LeaseError(error.code, `${subject}: ${error.message}; ${remedy}`, { cause: error });
  }

  /**
   * Reads the job's keys at one revision, including the archive's entry for `occurrence`. A key may hold a value that
   * is not a job's, which must not be overwritten, so this then rejects with `invalid_argument`.
   */
  async read(settings: CallSettings, occurrence?: string): Promise<JobState> {
    const { calls, clock } = this.#context;
    // A name that is a time has several spellings. It is archived under one of them, `identityOf`, but release 0.6.0
    // used the caller's. So both keys are read.
    const names = occurrence === undefined ? [] : [...new Set([occurrence, identityOf(occurrence)])];
    const archiveKeys = names.map((name) => ({ key: this.#archiveKey(name) }));
    const success = [{ key: this.#key }, this.#queue, { key: this.#scheduleKey }, ...archiveKeys].map(toRangeOp);
    const sent = readClocks(clock);
    const response = await calls.call('txn', { success, withClocks: true }, { kind: 'read' }, settings);
    const [[recordKv] = [], queueKvs = [], [scheduleKv] = [], ...archiveKvs] = response.responses.map(
      ({ responseRange }) => responseRange?.kvs ?? [],
    );
    const lockTokens = queueKvs.filter((each) => isCandidate(this.#queue, each)).map((each) => each.createRevision);
    // A run that is recorded as running, but whose token no longer has the lock, is decoded as lost.
    const record = recordKv && decodeJobRecord(recordKv.value, lockTokens);
    if (recordKv !== undefined && record === undefined) throw noRecordError(recordKv.key);
    const value = scheduleKv === undefined ? noSchedule : decodeScheduleValue(scheduleKv.value);
    if (value === undefined) throw noRecordError(this.#scheduleKey);
    const [clocksMs, recoveryMs] = [response.clocksMs.map(Number), Number(response.recoveryTimeMs)];
    const wasRecovered =
      [recordKv, scheduleKv].some((each) => each !== undefined && each.createRevision <= response.recoveryRevision) &&
      recoveryMs <= clusterTimeMs(clocksMs, clock.wallMs()) + recoveryAheadMsMax;
    return {
      ...value,
      revision: getHeader(response).revision,
      record,
      scheduleRevision: scheduleKv?.modRevision ?? 0n,
      modRevision: recordKv?.modRevision ?? 0n,
      archived: archiveKvs.flat().map((each) => this.#decodeArchived(each)),
      isLocked: lockTokens.length > 0,
      recoveredMs: wasRecovered ? recoveryMs : 0,
      clocksMs,
      readMs: elapsedMs(clock, sent),
    };
  }

  /**
   * Replaces the record and applies `also`, if the record has this mod revision and `guard` holds. Resolves to the new
   * mod revision, or to undefined if another value is stored.
   */
  async write(
    record: JobRecord,
    modRevision: bigint,
    guard: Guard | undefined,
    also: Change = {},
  ): Promise<bigint | undefined> {
    const [key, text] = [this.#key, encodeJobRecord(record)];
    const request = {
      compare: [keyHas(key, 'modRevision', modRevision), ...(guard?.compare ?? []), ...(also.compare ?? [])],
      success: [{ requestPut: { key, value: toBytes(text) } }, ...(also.success ?? [])],
      failure: [{ requestRange: { key } }],
    };
    const response = await this.#context.calls.call('txn', request, { kind: 'repeatable' });
    if (response.succeeded) return getHeader(response).revision;
    // An earlier attempt of this call may have succeeded.
    const kv = firstKv(response, 0);
    return kv !== undefined && decodeUtf8(kv.value) === text ? kv.modRevision : undefined;
  }

  /**
   * Returns the parts of a transaction that require the schedule's key to be unchanged since the state was read, and
   * store `value`, if given. A value with neither an expression nor a pause deletes the key.
   */
  scheduleChange(
    value: ScheduleValue | undefined,
    { scheduleRevision }: JobState,
  ): { compare: Guard['compare']; success: Ops } {
    const key = this.#scheduleKey;
    const compare = [keyHas(key, 'modRevision', scheduleRevision)];
    if (value === undefined) return { compare, success: [] };
    if (value.scheduled === undefined && value.pauses.length === 0) {
      return { compare, success: [{ requestDeleteRange: { key } }] };
    }
    return { compare, success: [{ requestPut: { key, value: toBytes(encodeScheduleValue(value)) } }] };
  }

  /** Resolves to whether the schedule now has this value. It is replaced only if it is as in `state`. */
  async writeSchedule(
    value: ScheduleValue,
    state: JobState,
    settings: CallSettings,
    metadata?: CallPlan['metadata'],
  ): Promise<boolean> {
    const request = { ...this.scheduleChange(value, state), failure: [{ requestRange: { key: this.#scheduleKey } }] };
    const response = await this.#context.calls.call('txn', request, { kind: 'repeatable', metadata }, settings);
    if (response.succeeded) return true;
    // An earlier attempt of this call may have succeeded.
    const kv = firstKv(response, 0);
    return (kv === undefined ? encodeScheduleValue(noSchedule) : decodeUtf8(kv.value)) === encodeScheduleValue(value);
  }

  /** Resolves to whether the key existed. */
  async deleteSchedule(settings: CallSettings, metadata: CallPlan['metadata']): Promise<boolean> {
    // A retry after a lost response would find no key, and report that none existed.
    const plan = { kind: 'once', metadata } as const;
    return (await this.#context.calls.call('deleteRange', { key: this.#scheduleKey }, plan, settings)).deleted > 0n;
  }

  /**
   * Returns the operations that add an occurrence to the archive. They also delete the archive's oldest key, if that is
   * older than `archiveMs` and is not the key being put.
   */
  async archiveOps({ occurrence, ...state }: NamedOccurrence, settings: CallSettings): Promise<Ops> {
    const oldestFirst = sortFields({ by: 'createRevision', order: 'ascending' });
    const success = [toRangeOp({ ...oldestFirst, ...this.#archive, limit: 1n })];
    const response = await this.#context.calls.call('txn', { success, withClocks: true }, { kind: 'read' }, settings);
    const { clocksMs } = response;
    const atMs = clusterTimeMs(clocksMs.map(Number), this.#context.clock.wallMs());
    const value = JSON.stringify({ ...state, atMs });
    const key = this.#archiveKey(identityOf(occurrence));
    const oldest = firstKv(response, 0);
    const hasExpired =
      oldest !== undefined &&
      Buffer.compare(oldest.key, key) !== 0 &&
      this.#decodeArchived(oldest).atMs + archiveMs < atMs;
    return [
      { requestPut: { key, value: toBytes(value) } },
      ...(hasExpired ? [{ requestDeleteRange: { key: oldest.key } }] : []),
    ];
  }

  #archiveKey(occurrence: string): Uint8Array {
    return wireKey(occurrence, this.#archive.key);
  }

  #decodeArchived({ key, value }: KeyValue): StartedOccurrence & { readonly atMs: number } {
    try {
      const { attempt, succeeded, atMs } = JSON.parse(decodeUtf8(value));
      if (Number.isFinite(attempt) && Number.isFinite(atMs)) return { attempt, succeeded: succeeded === true, atMs };
    } catch {}
    throw noRecordError(key);
  }
}

function noRecordError(key: Uint8Array): LeaseError {
  const quoted = JSON.stringify(decodeUtf8(key));
  return invalidArgument(`the key ${quoted} is not the record of a job; delete it, or give the job another name`);
}
