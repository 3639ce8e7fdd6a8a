/** Sends the reads and writes of one job's keys (job-keys.ts). */

import { elapsedMs, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { LeaseError, withdrawnText } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import { sortFields } from '../kv/operations.ts';
import {
  clusterTimeMs,
  encodeScheduleValue,
  type NamedOccurrence,
  noSchedule,
  type ScheduleValue,
} from '../listing/jobs.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { firstKv, toRangeOp } from '../lock/queue-txns.ts';
import type { CallPlan, CallSettings } from '../transport/calls.ts';
import { getHeader } from '../wire/codec.ts';
import { type Change, JobKeys, type JobState } from './job-keys.ts';

export interface TimedState extends JobState {
  /** How long the read took. `clocksMs` may be that old, so a caller that needs the time repeats a slow read. */
  readonly readMs: number;
}

/** The job's two keys that have a value of their own. */
export type ValueKey = 'record' | 'schedule';

export interface Stored {
  readonly value: Uint8Array;
  readonly modRevision: bigint;
}

/** If a condition has failed, `found` is what the key holds. An earlier attempt of the same call may have put that. */
type WriteResult = { readonly revision: bigint } | { readonly found: Stored | undefined };

/** The members learn each other's clocks only this precisely. */
export const clockPrecisionMs = 1_000;
/** How long an occurrence is kept in the archive, at least. */
const archiveMs = 400 * 86_400_000;

export class RecordStore {
  readonly keys: JobKeys;
  readonly #context: ClientContext;
  readonly #onStored: ((key: ValueKey, stored: Stored) => void) | undefined;

  /** `onStored` receives each value that a write has put or found. */
  constructor(context: ClientContext, name: string, onStored?: (key: ValueKey, stored: Stored) => void) {
    this.keys = new JobKeys(name, context.namespace);
    this.#context = context;
    this.#onStored = onStored;
  }

  /** The record's key with the client's namespace, for messages. */
  get keyText(): string {
    return decodeUtf8(this.keys.record);
  }

  get scheduleKeyText(): string {
    return decodeUtf8(this.keys.schedule);
  }

  /** Adds the remedy to `permission_denied`. */
  explain<E>(subject: string, error: E): E | LeaseError {
    if (!(error instanceof LeaseError && error.code === 'permission_denied')) return error;
    if (error.message.includes(withdrawnText)) return error;
    const prefix = JSON.stringify(decodeUtf8(this.keys.queue.key.subarray(0, -1)));
    const remedy = `grant the user access to the prefix ${prefix}, or use a namespace that it may write`;
    return new LeaseError(error.code, `${subject}: ${error.message}; ${remedy}`, { cause: error });
  }

  /** See `JobKeys.readTxn`. */
  async read(settings: CallSettings, occurrence?: string): Promise<TimedState> {
    const { calls, clock } = this.#context;
    let sent = readClocks(clock);
    // The wait behind other calls of a burst does not make the clocks in the response older.
    const onAttempt = (): void => {
      sent = readClocks(clock);
    };
    const response = await calls.call('txn', this.keys.readTxn(occurrence), { kind: 'read', onAttempt }, settings);
    return Object.assign(this.keys.parseState(response, clock.wallMs()), { readMs: elapsedMs(clock, sent) });
  }

  /** Sends a change, and reads `key` if one of its conditions fails. */
  async write(
    change: Change,
    key: ValueKey,
    settings: CallSettings,
    plan: Pick<CallPlan, 'metadata' | 'onAttempt'> = {},
  ): Promise<WriteResult> {
    const request = { ...change, failure: [toRangeOp({ key: this.keys[key] })] };
    const response = await this.#context.calls.call('txn', request, { ...plan, kind: 'repeatable' }, settings);
    if (!response.succeeded) {
      const found = firstKv(response, 0);
      if (found !== undefined) this.#onStored?.(key, found);
      return { found };
    }
    const { revision } = getHeader(response);
    for (const each of ['record', 'schedule'] as const) {
      const value = change.success.find(({ requestPut }) => requestPut?.key === this.keys[each])?.requestPut?.value;
      if (value !== undefined) this.#onStored?.(each, { value, modRevision: revision });
    }
    return { revision };
  }

  /** Resolves to whether the schedule now has this value. It is replaced only if it is as in `state`. */
  async writeSchedule(
    value: ScheduleValue,
    state: JobState,
    settings: CallSettings,
    metadata?: CallPlan['metadata'],
  ): Promise<boolean> {
    const result = await this.write(this.keys.scheduleChange(value, state), 'schedule', settings, { metadata });
    if ('revision' in result) return true;
    const text = result.found === undefined ? encodeScheduleValue(noSchedule) : decodeUtf8(result.found.value);
    return text === encodeScheduleValue(value);
  }

  /** The archived occurrences whose names sort from `first` to `last`. */
  async readArchive(first: string, last: string, settings: CallSettings): Promise<readonly NamedOccurrence[]> {
    const success = [toRangeOp({ key: this.keys.archiveKey(first), rangeEnd: this.keys.archiveKey(`${last}\0`) })];
    const response = await this.#context.calls.call('txn', { success }, { kind: 'read' }, settings);
    return (response.responses[0]?.responseRange?.kvs ?? []).map((kv) => this.keys.parseArchived(kv));
  }

  /** Deletes the archive's oldest key, if that is older than `archiveMs`. */
  async pruneArchive(settings: CallSettings): Promise<void> {
    const { calls, clock } = this.#context;
    const oldestFirst = sortFields({ by: 'createRevision', order: 'ascending' });
    const read = { success: [toRangeOp({ ...oldestFirst, ...this.keys.archive, limit: 1n })], withClocks: true };
    const response = await calls.call('txn', read, { kind: 'read' }, settings);
    const nowMs = clusterTimeMs(response.clocksMs.map(Number), clock.wallMs());
    const oldest = firstKv(response, 0);
    if (oldest === undefined || this.keys.parseArchived(oldest).atMs + archiveMs >= nowMs) return;
    const { key, modRevision } = oldest;
    const deletion = { compare: [keyHas(key, 'modRevision', modRevision)], success: [{ requestDeleteRange: { key } }] };
    await calls.call('txn', deletion, { kind: 'repeatable' }, settings);
  }
}
