/**
 * Reads and writes keys. Reads are retried until their timeout. Writes are retried only if they are known not to have
 * been applied; otherwise the error has `mayHaveApplied`.
 */
import type { ClientContext } from '../context.ts';
import { hasCode, invalidArgument } from '../errors.ts';
import type { LeasedTxns } from '../lease/leased-txn.ts';
import type { CallPlan, CallSettings } from '../transport/calls.ts';
import { checkNonNegativeInt64, type Duration, type KeyLike, type KeyRange, type ValueLike } from '../values.ts';
import { DataCall } from './data-calls.ts';
import {
  type DeleteOptions,
  type ListOptions,
  Operations,
  type PutOptions,
  type RangeOptions,
  type ReadOptions,
} from './operations.ts';
import { listPages, type ScanOptions } from './pages.ts';
import type { Deleted, KeyValue, Listing, Written } from './results.ts';

export interface CompactOptions extends CallSettings {
  /** Wait until the space is freed too. */
  readonly physical?: boolean | undefined;
}

export interface PutSettings extends CallSettings {
  /**
   * The key expires after this time unless it is put again. It is not renewed; use `claim` or `register` for that. The
   * minimum is 100 ms with leasehold; etcd supports whole seconds, from 2 s.
   */
  readonly ttl?: Duration | undefined;
}

export class Kv {
  readonly #context: ClientContext;
  readonly #operations: Operations;
  /** Runs puts with `ttl`, which need a new lease. */
  readonly #leasedTxns: LeasedTxns;

  constructor(context: ClientContext, leasedTxns: LeasedTxns) {
    this.#context = context;
    this.#leasedTxns = leasedTxns;
    this.#operations = new Operations(context.namespace);
  }

  async get<T>(key: KeyLike, options: ReadOptions<T> & CallSettings): Promise<KeyValue<T> | undefined> {
    const { request, read } = this.#operations.get(key, options);
    return read(await this.#context.calls.call('range', request, readPlan(options), options));
  }

  async list<T>(range: KeyRange, options: ListOptions<T> & CallSettings): Promise<Listing<T>> {
    const { request, read } = this.#operations.list(range, options);
    return read(await new DataCall(this.#context, readPlan(options), options).range(request));
  }

  async count(range: KeyRange, options: ReadOptions & RangeOptions & CallSettings): Promise<number> {
    const { request, read } = this.#operations.count(range, options);
    return read(await new DataCall(this.#context, readPlan(options), options).range(request));
  }

  async *scan<T>(range: KeyRange, options: ScanOptions<T>): AsyncGenerator<KeyValue<T>, void, undefined> {
    const withLocks = options.withLocks === true;
    for await (const page of listPages(this.#context, range, { ...options, withLocks })) yield* page.items;
  }

  async put<T>(key: KeyLike, value: T | ValueLike, options: PutOptions<T> & PutSettings): Promise<Written<T>> {
    const { request, read } = this.#operations.put(key, value, options);
    const { ttl } = options;
    if (ttl !== undefined) {
      if (options.lease !== undefined || options.ignoreLease === true) {
        throw invalidArgument('ttl cannot be combined with lease or ignoreLease');
      }
      const buildTxn = (lease: bigint) => ({ success: [{ requestPut: { ...request, lease } }] });
      const { response } = await this.#leasedTxns.run(ttl, buildTxn, options);
      const putResponse = response.responses[0]?.responsePut;
      return read({ header: response.header, prevKv: putResponse?.prevKv ?? null });
    }
    return read(await this.#context.calls.call('put', request, { kind: 'once' }, options));
  }

  async delete<T>(range: KeyRange, options: DeleteOptions<T> & CallSettings): Promise<Deleted<T>> {
    const { request, read } = this.#operations.delete(range, options);
    return read(await new DataCall(this.#context, { kind: 'once' }, options).deleteRange(request));
  }

  /** Ignores `compacted` on a retry, since an earlier attempt may have succeeded. */
  async compact(revision: bigint, { physical = false, ...settings }: CompactOptions): Promise<void> {
    let attempts = 0;
    const plan = { kind: 'repeatable', onAttempt: () => attempts++ } as const;
    try {
      const request = { revision: checkNonNegativeInt64(revision, 'revision'), physical };
      await this.#context.calls.call('compact', request, plan, settings);
    } catch (error) {
      if (!hasCode(error, 'compacted') || attempts < 2) throw error;
    }
  }
}

function readPlan({ serializable = false }: ReadOptions<unknown>): CallPlan {
  return { kind: 'read', withoutLeader: serializable };
}
