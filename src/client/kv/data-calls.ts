/**
 * Makes the calls on keys, for the library and for `leasectl`. Their ranges leave out the keys of locks and elections,
 * unless they are marked `withLocks`.
 * Invariants: F13 (a name means only itself).
 */
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  RangeRequest,
  RangeResponse,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../proto/generated/messages.ts';
import type { ClientContext } from '../context.ts';
import { Deadline } from '../deadline.ts';
import { LeaseError } from '../errors.ts';
import type { CallPlan, CallSettings } from '../transport/calls.ts';
import { getHeader, type Sparse } from '../wire/codec.ts';
import { commitAroundLocks, deleteAroundLocks, type Writer } from './around-locks.ts';
import { dropLockKeys, findLockKeys, isLockKey, leavesOutLocks, needsValue } from './lock-keys.ts';
import type { RangeOptions } from './operations.ts';
import { readerOf, restartIfCompacted } from './pages.ts';

/** One call. Its requests share the timeout. */
export class DataCall {
  readonly #context: ClientContext;
  readonly #plan: CallPlan;
  readonly #settings: CallSettings;
  readonly #server: Writer;

  constructor(context: ClientContext, plan: CallPlan, settings: CallSettings) {
    this.#context = context;
    this.#plan = plan;
    this.#settings = { deadline: Deadline.of(context, settings) };
    this.#server = {
      ...readerOf(context, this.#settings),
      commit: (request) => context.calls.call('txn', request, plan, this.#settings),
    };
  }

  range(request: Sparse<RangeRequest> & RangeOptions): Promise<RangeResponse> {
    const send = (): Promise<RangeResponse> => this.#context.calls.call('range', request, this.#plan, this.#settings);
    if (!leavesOutLocks(request)) return send();
    const read = async (): Promise<RangeResponse> => this.correct(request, await send());
    return request.revision ? read() : restartIfCompacted(read);
  }

  deleteRange(request: Sparse<DeleteRangeRequest> & RangeOptions): Promise<DeleteRangeResponse> {
    if (leavesOutLocks(request)) return deleteAroundLocks(this.#server, request);
    return this.#context.calls.call('deleteRange', request, this.#plan, this.#settings);
  }

  async txn(request: Sparse<TxnRequest>): Promise<TxnResponse> {
    const response = await commitAroundLocks(this.#server, request);
    return this.#correctTxn(request, response, getHeader(response).revision);
  }

  /** Takes the locks out of the response to `request`, which has read at `current` unless it names a revision. */
  async correct(
    request: Sparse<RangeRequest> & RangeOptions,
    response: RangeResponse,
    current = getHeader(response).revision,
  ): Promise<RangeResponse> {
    if (!leavesOutLocks(request) || response.count === 0n) return response;
    const query = { ...request, revision: request.revision || current };
    const kvs = await dropLockKeys(this.#server, query, response.kvs);
    if (BigInt(response.kvs.length) === response.count) return { ...response, kvs, count: BigInt(kvs.length) };
    const locks = BigInt((await findLockKeys(this.#server, query)).keys.length);
    const count = response.count > locks ? response.count - locks : 0n;
    // A txn that writes may have read a state that no revision has, so its read cannot be repeated.
    if (!response.more || locks === 0n || this.#plan.kind !== 'read') return { ...response, kvs, count };
    const limit = request.limit ?? 0n;
    const wider = await this.#server.range({ ...query, limit: limit + locks });
    const all = await dropLockKeys(this.#server, query, wider.kvs);
    return { ...response, kvs: all.slice(0, Number(limit)), more: wider.more || all.length > limit, count };
  }

  async #correctTxn(request: Sparse<TxnRequest>, response: TxnResponse, revision: bigint): Promise<TxnResponse> {
    const ops = response.succeeded ? request.success : request.failure;
    const responses: ResponseOp[] = [];
    for (const [index, result] of response.responses.entries()) {
      const { requestRange: range, requestTxn: txn } = ops?.[index] ?? {};
      if (range && result.responseRange) {
        responses.push({ ...result, responseRange: await this.#correctInTxn(range, result.responseRange, revision) });
      } else if (txn && result.responseTxn) {
        responses.push({ ...result, responseTxn: await this.#correctTxn(txn, result.responseTxn, revision) });
      } else responses.push(result);
    }
    return { ...response, responses };
  }

  async #correctInTxn(
    request: Sparse<RangeRequest>,
    response: RangeResponse,
    revision: bigint,
  ): Promise<RangeResponse> {
    try {
      return await this.correct(request, response, revision);
    } catch (error) {
      // An error would hide that the writes have been applied. The count keeps the locks instead.
      if (this.#plan.kind === 'read' || !(error instanceof LeaseError)) throw error;
      const kvs = response.kvs.filter((kv) => (request.keysOnly === true && needsValue(kv)) || !isLockKey(kv));
      return { ...response, kvs };
    }
  }
}
