/** Reads and writes the record of one job, and the keys of the named occurrences that have left it. */

import type { KeyValue } from '../../proto/generated/messages.ts';
import { elapsedMs, readClocks } from '../clock.ts';
import type { Core } from '../core.ts';
import { invalidArgument, type LeaseError } from '../errors.ts';
import { type Guard, keyHas } from '../kv/guard.ts';
import { sortFields } from '../kv/operations.ts';
import {
  decodeJobRecord,
  encodeJobRecord,
  type JobRecord,
  jobArchivePrefix,
  jobLockName,
  jobRecordKey,
  type NamedOccurrence,
  type StartedOccurrence,
} from '../listing/jobs.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { firstKv, isCandidate, queueRange, toRangeOp } from '../lock/queue-txns.ts';
import type { CallSettings } from '../transport/calls.ts';
import { toBytes, type WireRange, wireKey, wireRange } from '../values.ts';
import { getHeader, type RequestOf } from '../wire/codec.ts';

/** A job's keys at one revision. */
export interface JobState {
  readonly record: JobRecord | undefined;
  /** Of the record; 0 if there is none. */
  readonly modRevision: bigint;
  /** The state of the caller's named occurrence when it left the record, if it has. */
  readonly archived: StartedOccurrence | undefined;
  readonly isLocked: boolean;
  /** The members' Unix times during the read. etcd reports none. */
  readonly clocksMs: readonly number[];
  /** How long the read took. */
  readonly readMs: number;
}

type Ops = NonNullable<RequestOf<'txn'>['success']>;

/** How long an occurrence is remembered after it has left the record. */
const archiveMs = 400 * 86_400_000;

export class RecordStore {
  readonly #core: Core;
  readonly #key: Uint8Array;
  readonly #queue: WireRange;
  readonly #archive: WireRange;

  constructor(core: Core, name: string) {
    this.#core = core;
    this.#key = wireKey(jobRecordKey(name), core.namespace);
    this.#queue = queueRange(jobLockName(name), core.namespace);
    this.#archive = wireRange({ prefix: jobArchivePrefix(name) }, core.namespace);
  }

  /** The record's key with the client's namespace, for messages. */
  get keyText(): string {
    return decodeUtf8(this.#key);
  }

  /** The start of all the job's keys, for messages. */
  get prefixText(): string {
    return JSON.stringify(decodeUtf8(this.#queue.key.subarray(0, -1)));
  }

  /** Rejects with `invalid_argument` if the key has another value than a record, which must not be overwritten. */
  async read(occurrence: string | undefined, settings: CallSettings): Promise<JobState> {
    const { calls, clock } = this.#core;
    const archiveKey = occurrence === undefined ? [] : [{ key: this.#archiveKey(occurrence) }];
    const success = [{ key: this.#key }, this.#queue, ...archiveKey].map(toRangeOp);
    const sent = readClocks(clock);
    const response = await calls.call('txn', { success, withClocks: true }, { kind: 'read' }, settings);
    const [kv, archived] = [firstKv(response, 0), firstKv(response, 2)];
    const candidates = response.responses[1]?.responseRange?.kvs.filter((each) => isCandidate(this.#queue, each)) ?? [];
    const lockTokens = candidates.map(({ createRevision }) => createRevision);
    const record = kv && decodeJobRecord(kv.value, lockTokens);
    if (kv !== undefined && record === undefined) throw noRecordError(kv.key);
    return {
      record,
      modRevision: kv?.modRevision ?? 0n,
      archived: archived && this.#decodeArchived(archived),
      isLocked: lockTokens.length > 0,
      clocksMs: response.clocksMs.map(Number),
      readMs: elapsedMs(clock, sent),
    };
  }

  /**
   * Replaces the record and applies `ops`, if the record has this mod revision and `guard` holds. Resolves to the new
   * mod revision, or to undefined if another value is stored.
   */
  async write(
    record: JobRecord,
    modRevision: bigint,
    guard: Guard | undefined,
    ops: Ops = [],
  ): Promise<bigint | undefined> {
    const [key, text] = [this.#key, encodeJobRecord(record)];
    const request = {
      compare: [keyHas(key, 'modRevision', modRevision), ...(guard?.compare ?? [])],
      success: [{ requestPut: { key, value: toBytes(text) } }, ...ops],
      failure: [{ requestRange: { key } }],
    };
    const response = await this.#core.calls.call('txn', request, { kind: 'repeatable' });
    if (response.succeeded) return getHeader(response).revision;
    // An earlier attempt of this call may have succeeded.
    const kv = firstKv(response, 0);
    return kv !== undefined && decodeUtf8(kv.value) === text ? kv.modRevision : undefined;
  }

  /** Returns the operations that give an occurrence its own key, and delete the oldest such key if its time is over. */
  async archiveOps({ occurrence, ...state }: NamedOccurrence, settings: CallSettings): Promise<Ops> {
    const oldestFirst = sortFields({ by: 'createRevision', order: 'ascending' });
    const success = [toRangeOp({ ...oldestFirst, ...this.#archive, limit: 1n })];
    const response = await this.#core.calls.call('txn', { success, withClocks: true }, { kind: 'read' }, settings);
    const { clocksMs } = response;
    const atMs = clusterTimeMs(clocksMs.map(Number), this.#core.clock.wallMs());
    const value = JSON.stringify({ ...state, atMs });
    const key = this.#archiveKey(occurrence);
    const oldest = firstKv(response, 0);
    const isOver =
      oldest !== undefined &&
      Buffer.compare(oldest.key, key) !== 0 &&
      this.#decodeArchived(oldest).atMs + archiveMs < atMs;
    return [
      { requestPut: { key, value: toBytes(value) } },
      ...(isOver ? [{ requestDeleteRange: { key: oldest.key } }] : []),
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

/** The median of the members' clocks. The caller's decides between the middle two, or stands in if there are none. */
export function clusterTimeMs(clocksMs: readonly number[], ownMs: number): number {
  const all = clocksMs.length % 2 === 0 ? [...clocksMs, ownMs] : clocksMs;
  return all.toSorted((a, b) => a - b)[all.length >> 1] as number;
}

function noRecordError(key: Uint8Array): LeaseError {
  const quoted = JSON.stringify(decodeUtf8(key));
  return invalidArgument(`the key ${quoted} is not the record of a job; delete it, or give the job another name`);
}
