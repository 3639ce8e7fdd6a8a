/**
 * A `Node` that calls `onResponse` whenever it responds to a request.
 *
 * A response may settle a promise, whose callbacks must run before virtual time advances. `Driver` lets them run by
 * yielding to the event loop, which is slow. `TestMember` uses `onResponse` to find the turns
 * that sent no response and applied no log entry. After those turns, `Driver` need not yield.
 */

import type { Input } from '../core/node/input.ts';
import { Node } from '../core/node/node.ts';
import { ClientLeaseQuery, LeaseQueryBatch } from '../core/node/requests/lease-query.ts';
import type { ClientLeaseResponse } from '../core/node/requests/response.ts';

/** Wraps a batch of lease queries, such as renewals, to report each response. */
class ObservedQueries extends LeaseQueryBatch {
  readonly #inner: LeaseQueryBatch;
  readonly #onResponse: () => void;

  constructor(inner: LeaseQueryBatch, onResponse: () => void) {
    super(inner.timeoutMs);
    this.#inner = inner;
    this.#onResponse = onResponse;
  }

  override get count(): number {
    return this.#inner.count;
  }

  override take(): readonly ClientLeaseQuery[] {
    return this.#inner.take().map((query) => {
      const forward = (_wrapper: ClientLeaseQuery, response: ClientLeaseResponse): void => {
        this.#onResponse();
        query.source.onResponse(query, response);
      };
      return new ClientLeaseQuery(query.kind, query.id, { onResponse: forward });
    });
  }
}

export class ObservedNode extends Node {
  readonly #onResponse: () => void;

  constructor(onResponse: () => void, ...args: ConstructorParameters<typeof Node>) {
    super(...args);
    this.#onResponse = onResponse;
  }

  override enqueue(input: Input): void {
    if (input.type === 'leaseQueries') super.enqueue(new ObservedQueries(input, this.#onResponse));
    else super.enqueue('reply' in input ? this.#wrapReply(input) : input);
  }

  #wrapReply(input: Input & { readonly reply: unknown }): Input {
    const reply = input.reply as (response: unknown) => void;
    const wrappedReply = (response?: unknown): void => {
      this.#onResponse();
      reply(response);
    };
    return { ...input, reply: wrappedReply } as Input;
  }
}
