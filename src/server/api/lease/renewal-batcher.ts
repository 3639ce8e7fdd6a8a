/**
 * Passes the renewals of many keep-alive streams to the node as one batch per turn, and flushes their responses in one
 * microtask. Most streams renew one lease at a time, and a batch and a microtask for each would cost more than the
 * renewal. The node treats a renewal as a lease *query*, because it normally needs no log entry.
 */
import type { ClientLeaseQuery, LeaseQueryBatch } from '../../../core/node/requests/lease-query.ts';
import type { Member, RequestContext } from '../member.ts';

/** Batches are limited because the node processes each in a single turn. */
const batchSizeMax = 256;

const resolved = Promise.resolve();

export interface Flushable {
  flush(): void;
}

export class RenewalBatcher {
  readonly #member: Pick<Member, 'leaseQueries'>;
  #batch: LeaseQueryBatch | undefined;
  /** The timeout of all queries in the current batch. */
  #timeoutMs: number | undefined;
  #toFlush: Flushable[] = [];

  constructor(member: Pick<Member, 'leaseQueries'>) {
    this.#member = member;
  }

  /** Adds a query to the newest batch, so that queries reach the node in order. */
  submit(query: ClientLeaseQuery, ctx: RequestContext): void {
    let batch = this.#batch;
    if (batch === undefined || batch.taken || batch.count >= batchSizeMax || ctx.timeoutMs !== this.#timeoutMs) {
      batch = this.#member.leaseQueries(ctx);
      this.#batch = batch;
      this.#timeoutMs = ctx.timeoutMs;
    }
    batch.add(query);
  }

  /** Flushes the stream in a microtask. Safe to call from the Raft loop. */
  flushSoon(stream: Flushable): void {
    if (this.#toFlush.push(stream) === 1) void resolved.then(this.#flushAll);
  }

  readonly #flushAll = (): void => {
    const streams = this.#toFlush;
    this.#toFlush = [];
    // A finished batch would otherwise retain its streams until the next renewal.
    if (this.#batch?.taken === true) this.#batch = undefined;
    for (const stream of streams) stream.flush();
  };
}
