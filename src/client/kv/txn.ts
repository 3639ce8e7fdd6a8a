/**
 * The transaction builder. A transaction evaluates its conditions and runs one of two branches, atomically. One that
 * writes is sent once; a read-only one is retried like any read.
 */

import type { Compare, RequestOp, ResponseOp, TxnRequest, TxnResponse } from '../../proto/generated/messages.ts';
import { checkMethods, usageError } from '../arguments/check.ts';
import type { ClientContext } from '../context.ts';
import { invalidArgument, LeaseError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Codec, KeyLike, KeyRange, ValueLike } from '../values.ts';
import { getHeader, type Sparse } from '../wire/codec.ts';
import { Compares } from './compare.ts';
import { DataCall } from './data-calls.ts';
import type { Guard } from './guard.ts';
import {
  type DeleteOptions,
  type ListOptions,
  listOptions,
  type Operation,
  Operations,
  type PutOptions,
  type RangeOperation,
  type RangeOptions,
  type ReadOptions,
} from './operations.ts';
import type { Deleted, KeyValue, Listing, Written } from './results.ts';

/** A transaction operation with a result of type `R`. Created by `TxnOperations`. */
export interface TxnOperation<R> {
  /** Carries the type of the result for the compiler, and is never set. */
  readonly resultType?: R;
  /** @internal */
  readonly request: Sparse<RequestOp>;
  /** @internal */
  readonly readOnly: boolean;
  /** @internal */
  read(response: ResponseOp | undefined): R;
}

/** Operations of a branch, with results of any type. */
export type AnyOperations = readonly TxnOperation<unknown>[];

/** The results of a branch's operations, in order. */
export type Results<Ops extends AnyOperations> = {
  readonly [I in keyof Ops]: Ops[I] extends TxnOperation<infer R> ? R : never;
};

/** The branch taken, and the results of its operations, in order. */
export type TxnResult<S extends AnyOperations, F extends AnyOperations> =
  | { readonly succeeded: true; readonly revision: bigint; readonly responses: Results<S> }
  | { readonly succeeded: false; readonly revision: bigint; readonly responses: Results<F> };

/** A guard, or a function that builds guards from comparisons. */
export type Condition = Guard | ((compares: Compares) => Guard | readonly Guard[]);

/** A branch: one operation, or several in order. The empty tuple makes the compiler infer tuples, not arrays. */
export type Made = TxnOperation<unknown> | AnyOperations | readonly [];
/** Builds the operations of a branch. */
export type Branch<M extends Made> = (operations: TxnOperations) => M;
/** The operations of a branch, in order. */
export type OperationsOf<M extends Made> = M extends AnyOperations
  ? Readonly<M>
  : M extends TxnOperation<unknown>
    ? readonly [M]
    : never;

export interface CompiledTxn<S extends AnyOperations, F extends AnyOperations>
  extends Operation<Sparse<TxnRequest>, TxnResponse, TxnResult<S, F>> {
  readonly readOnly: boolean;
}

interface Clauses {
  readonly compare: readonly Sparse<Compare>[];
  readonly success: AnyOperations | undefined;
  readonly failure: AnyOperations | undefined;
}

/**
 * A transaction. Each step returns a new `Txn`; `commit` sends it, once.
 * @example
 * const result = await client
 *   .txn()
 *   .if((c) => c.key('lock').missing())
 *   .then((t) => [t.put('lock', 'me', { lease }), t.count({ prefix: 'queue/' })])
 *   .else((t) => t.get('lock'))
 *   .commit();
 * if (result.succeeded) result.responses[1]; // number
 * else result.responses[0]?.text; // the holder
 */
export class Txn<S extends AnyOperations = readonly [], F extends AnyOperations = readonly []> {
  readonly #context: ClientContext;
  readonly #clauses: Clauses;
  #committed = false;

  /** @internal */
  constructor(context: ClientContext, clauses: Clauses = { compare: [], success: undefined, failure: undefined }) {
    this.#context = context;
    this.#clauses = clauses;
  }

  /** Adds conditions. All conditions from every call of `if` must hold. Without conditions, the `then` branch runs. */
  if(...conditions: readonly Condition[]): Txn<S, F> {
    const compares = new Compares(this.#context.namespace);
    const guards = conditions.flatMap((condition) =>
      typeof condition === 'function' ? condition(compares) : condition,
    );
    if (!guards.every((guard) => Array.isArray(guard?.compare))) {
      throw usageError(
        'a condition must be a guard, or a function that returns comparisons',
        'txn.if(held.guard, (c) => c.key(key).missing())',
      );
    }
    const compare = [...this.#clauses.compare, ...guards.flatMap((guard) => guard.compare)];
    return new Txn(this.#context, { ...this.#clauses, compare });
  }

  /** Operations to run if the conditions hold. */
  // biome-ignore lint/suspicious/noThenProperty: etcd's name; awaiting a txn by accident is detected below.
  then<const M extends Made>(build: Branch<M>): Txn<OperationsOf<M>, F>;
  // biome-ignore lint/suspicious/noThenProperty: as above.
  then(build: Branch<Made>, reject?: unknown): Txn<AnyOperations, F> {
    // `await txn` calls `then(resolve, reject)`.
    if (typeof reject === 'function') {
      reject(invalidArgument('a txn is not a promise: await its commit()'));
      return this;
    }
    if (this.#clauses.success !== undefined) throw invalidArgument('then was already called');
    return new Txn(this.#context, { ...this.#clauses, success: this.#buildBranch(build) });
  }

  /** Operations to run if a condition does not hold. */
  else<const M extends Made>(build: Branch<M>): Txn<S, OperationsOf<M>>;
  else(build: Branch<Made>, secondBuild?: unknown): Txn<S, AnyOperations> {
    if (typeof secondBuild === 'function') {
      throw usageError('a branch is a single function', 'txn.else((t) => [t.get(a), t.get(b)])');
    }
    if (this.#clauses.failure !== undefined) throw invalidArgument('else was already called');
    return new Txn(this.#context, { ...this.#clauses, failure: this.#buildBranch(build) });
  }

  /**
   * Sends the transaction. Rejects with a `LeaseError`, whose `mayHaveApplied` indicates whether its writes may still
   * have taken effect.
   */
  async commit(settings: CallSettings = {}): Promise<TxnResult<S, F>> {
    if (this.#committed) throw invalidArgument('the txn was already committed; build a new one');
    this.#committed = true;
    const { request, readOnly, read } = this.compiled();
    return read(await new DataCall(this.#context, { kind: readOnly ? 'read' : 'once' }, settings).txn(request));
  }

  /** @internal Returns the request and its response reader. Also used for nested transactions. */
  compiled(): CompiledTxn<S, F> {
    const { compare, success = [], failure = [] } = this.#clauses;
    return {
      request: {
        compare,
        success: success.map(({ request }) => request),
        failure: failure.map(({ request }) => request),
      },
      readOnly: [...success, ...failure].every(({ readOnly }) => readOnly),
      read: (response) => {
        const branch = response.succeeded ? success : failure;
        const responses = branch.map((operation, i) => operation.read(response.responses[i]));
        return { succeeded: response.succeeded, revision: getHeader(response).revision, responses } as TxnResult<S, F>;
      },
    };
  }

  #buildBranch(build: Branch<Made>): AnyOperations {
    if (typeof build === 'function') {
      const operations = [build(new TxnOperations(this.#context))].flat();
      if (operations.every((operation) => operation?.request !== undefined)) return operations;
    }
    throw usageError(
      'a branch must be a function that returns operations, and is not async',
      'txn.then((t) => [t.put(key, value), t.get(key)])',
    );
  }
}

checkMethods(Txn.prototype, ['await txn.commit({ timeout, signal }?)']);

/** Builds operations for a txn's `then` and `else`. The options are those of the client's methods of the same names. */
export class TxnOperations {
  readonly #context: ClientContext;
  readonly #operations: Operations;

  /** @internal */
  constructor(context: ClientContext) {
    this.#context = context;
    this.#operations = new Operations(context.namespace);
  }

  /** See `client.get`. */
  get<T = Uint8Array>(key: KeyLike, options: ReadOptions<T> = {}): TxnOperation<KeyValue<T> | undefined> {
    return rangeOperation(this.#operations.get(key, options));
  }

  /** See `client.list`. */
  list<T = Uint8Array>(range: KeyRange, options: ListOptions<T> = {}): TxnOperation<Listing<T>> {
    return rangeOperation(this.#operations.list(range, options));
  }

  /** See `client.count`. */
  count(range: KeyRange, options: ReadOptions & RangeOptions = {}): TxnOperation<number> {
    return rangeOperation(this.#operations.count(range, options));
  }

  /** See `client.put`. */
  put(key: KeyLike, value: ValueLike, options?: PutOptions): TxnOperation<Written>;
  put<T>(key: KeyLike, value: T, options: PutOptions<T> & { readonly codec: Codec<T> }): TxnOperation<Written<T>>;
  put<T>(key: KeyLike, value: T | ValueLike, options: PutOptions<T> = {}): TxnOperation<Written<T>> {
    const { request, read } = this.#operations.put(key, value, options);
    return {
      request: { requestPut: request },
      readOnly: false,
      read: (response) => read(requireResponse(response?.responsePut)),
    };
  }

  /** See `client.delete`. */
  delete<T = Uint8Array>(range: KeyRange, options: DeleteOptions<T> = {}): TxnOperation<Deleted<T>> {
    const { request, read } = this.#operations.delete(range, options);
    return {
      request: { requestDeleteRange: request },
      readOnly: false,
      read: (response) => read(requireResponse(response?.responseDeleteRange)),
    };
  }

  /**
   * A nested txn: `t.txn((inner) => inner.if(…).then(…))`. Its conditions see the keys as they were before the whole
   * txn; its operations see the effects of earlier operations.
   */
  txn<S extends AnyOperations, F extends AnyOperations>(
    build: (inner: Txn) => Txn<S, F>,
  ): TxnOperation<TxnResult<S, F>> {
    const { request, readOnly, read } = build(new Txn(this.#context)).compiled();
    return {
      request: { requestTxn: request },
      readOnly,
      read: (response) => read(requireResponse(response?.responseTxn)),
    };
  }
}

checkMethods(TxnOperations.prototype, [
  't.get(key, { codec, revision, serializable }?)',
  `t.list(range, { ${listOptions} }?)`,
  't.count(range, { revision, serializable, withLocks, codec }?)',
  't.put(key, value, { codec, lease, prevKv, ignoreValue, ignoreLease }?)',
  't.delete(range, { codec, prevKv, withLocks }?)',
  't.txn(callback)',
]);

function rangeOperation<R>({ request, read }: RangeOperation<R>): TxnOperation<R> {
  return {
    request: { requestRange: request },
    readOnly: true,
    read: (response) => read(requireResponse(response?.responseRange)),
  };
}

/** Servers return a response for each operation of a transaction. Throws if this one is missing. */
function requireResponse<A>(response: A | null | undefined): A {
  if (response !== null && response !== undefined) return response;
  throw new LeaseError('internal', 'the txn response does not match its operations', { mayHaveApplied: true });
}
