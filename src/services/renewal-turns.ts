/**
 * What the keep-alive streams of one method share in a turn: one batch of queries, and one microtask for their answers. Most streams renew
 * one lease at a time, and a batch and a microtask for each would cost more than the renewal.
 */
import { append } from '../base/append.ts';
import type { ClientLeaseQuery, LeaseQueryBatch } from '../node/lease-query.ts';
import type { Member, Patience } from './member.ts';

/** A turn takes a batch whole. */
const sharedQueriesMax = 256;

const now = Promise.resolve();

export interface Flushed {
  flush(): void;
}

export class RenewalTurns {
  readonly #member: Pick<Member, 'leaseQueries'>;
  #batch: LeaseQueryBatch | undefined;
  /** That of its callers. */
  #timeoutMs: number | undefined;
  #due: Flushed[] = [];

  constructor(member: Pick<Member, 'leaseQueries'>) {
    this.#member = member;
  }

  /** Adds a query to the newest batch, so that queries reach the node in their order. */
  ask(query: ClientLeaseQuery, patience: Patience): void {
    let batch = this.#batch;
    if (
      batch === undefined ||
      batch.taken ||
      batch.count >= sharedQueriesMax ||
      patience.timeoutMs !== this.#timeoutMs
    ) {
      batch = this.#member.leaseQueries(patience);
      this.#batch = batch;
      this.#timeoutMs = patience.timeoutMs;
    }
    batch.add(query);
  }

  /** May be called inside a turn: flushes the stream after it. */
  flushSoon(stream: Flushed): void {
    if (append(this.#due, stream) === 1) void now.then(this.#flushAll);
  }

  readonly #flushAll = (): void => {
    const streams = this.#due;
    this.#due = [];
    // It would keep its streams for as long as nobody renews.
    if (this.#batch?.taken === true) this.#batch = undefined;
    for (const stream of streams) stream.flush();
  };
}
