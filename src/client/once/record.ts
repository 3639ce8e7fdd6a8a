/** Reads and writes the record of one job, and the lease that measures the time since its last period began. */

import { invalidArgument } from '../errors.ts';
import { type Guard, keyHas } from '../kv/guard.ts';
import type { LeaseContext } from '../lease/lease.ts';
import {
  decodeJobRecord,
  encodeJobRecord,
  type JobRecord,
  jobLockName,
  jobRecordKey,
  type PeriodRecord,
} from '../listing/jobs.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { firstKv, queueRange } from '../lock/queue-txns.ts';
import type { CallSettings } from '../transport/calls.ts';
import { toBytes, type WireRange, wireKey } from '../values.ts';
import { getHeader } from '../wire/codec.ts';

/** A job's keys at one revision. */
export interface JobState {
  readonly record: JobRecord | undefined;
  /** Both of the record; 0 if there is none. */
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly isLocked: boolean;
}

/** The lease lasts this many periods, within these bounds. The same client's next run revokes it. */
const leasePeriods = 100;
const leaseMsMin = 60_000;
const leaseMsMax = 1e12;

export class RecordStore {
  readonly #context: LeaseContext;
  readonly #key: Uint8Array;
  readonly #queue: WireRange;

  constructor(context: LeaseContext, name: string) {
    this.#context = context;
    this.#key = wireKey(jobRecordKey(name), context.core.namespace);
    this.#queue = queueRange(jobLockName(name), context.core.namespace);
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
  async read(settings: CallSettings): Promise<JobState> {
    const success = [{ requestRange: { key: this.#key } }, { requestRange: { ...this.#queue, keysOnly: true } }];
    const response = await this.#context.core.calls.call('txn', { success }, { kind: 'read' }, settings);
    const kv = firstKv(response, 0);
    const lockTokens = (response.responses[1]?.responseRange?.kvs ?? []).map(({ createRevision }) => createRevision);
    const record = kv && decodeJobRecord(kv.value, lockTokens);
    if (kv !== undefined && record === undefined) {
      const key = JSON.stringify(this.keyText);
      throw invalidArgument(`the key ${key} is not the record of a job; delete it, or give the job another name`);
    }
    const { createRevision = 0n, modRevision = 0n } = kv ?? {};
    return { record, createRevision, modRevision, isLocked: lockTokens.length > 0 };
  }

  /**
   * Replaces the record if it has this mod revision and `guard` holds. Resolves to the new mod revision, or to
   * undefined if another value is stored.
   */
  async write(record: JobRecord, modRevision: bigint, guard?: Guard): Promise<bigint | undefined> {
    const [key, text] = [this.#key, encodeJobRecord(record)];
    const request = {
      compare: [keyHas(key, 'modRevision', modRevision), ...(guard?.compare ?? [])],
      success: [{ requestPut: { key, value: toBytes(text) } }],
      failure: [{ requestRange: { key } }],
    };
    const response = await this.#context.core.calls.call('txn', request, { kind: 'repeatable' });
    if (response.succeeded) return getHeader(response).revision;
    // An earlier attempt of this call may have succeeded.
    const kv = firstKv(response, 0);
    return kv !== undefined && decodeUtf8(kv.value) === text ? kv.modRevision : undefined;
  }

  /** Returns a lower bound on the age of the period's lease; undefined if it does not exist. */
  async readElapsedMs(period: PeriodRecord, modRevision: bigint, settings: CallSettings): Promise<number | undefined> {
    const request = { ID: BigInt(period.lease) };
    const response = await this.#context.core.calls.call('leaseTimeToLive', request, { kind: 'read' }, settings);
    // The remaining TTL is rounded down, and a change of leader can only raise it.
    if (response.TTL >= 0n) return Math.max(0, Number(response.grantedTTL - response.TTL - 1n) * 1_000);
    // A member that has not applied the record may not know its lease either.
    return getHeader(response).revision < modRevision ? 0 : undefined;
  }

  async grantLease(everyMs: number): Promise<string> {
    const ttlMs = Math.min(leaseMsMax, Math.max(leaseMsMin, leasePeriods * everyMs));
    return String((await this.#context.calls.grant(ttlMs)).id);
  }

  /** Never rejects: the lease expires if this fails. */
  async revokeLease(lease: string): Promise<void> {
    await this.#context.calls.revoke(lease).catch(() => {});
  }
}
