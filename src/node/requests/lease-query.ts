/**
 * A client's renewal or time-to-live query, and batches of them. Callers subclass the query to add their own state, so that a renewal
 * allocates only one object.
 */
import { append } from '../../base/collections/append.ts';
import type { LeaseId } from '../../state/commands/command.ts';
import type { Term } from '../../storage/format/entry.ts';
import type { PeerQuery } from '../peer-message.ts';
import type { ClientLeaseResponse } from './response.ts';

export interface QuerySource {
  /** Called once per query, from inside the node loop. It may only store the response for later processing. */
  onResponse(query: ClientLeaseQuery, response: ClientLeaseResponse): void;
}

export class ClientLeaseQuery implements PeerQuery {
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  readonly source: QuerySource;
  /** The fields from here on belong to `LeaseQueries`. */
  seq = 0;
  deadlineMs = 0;
  /** The term of the leader that the query was sent to, or 0 if it is unsent. */
  sentTerm: Term = 0;
  sinceMs = 0;
  isDone = false;

  constructor(kind: 'keepAlive' | 'timeToLive', id: LeaseId, source: QuerySource) {
    this.kind = kind;
    this.id = id;
    this.source = source;
  }
}

/** An `Input` with queries that share a timeout. Queries can be added until the node takes the batch. */
export class LeaseQueryBatch {
  readonly type = 'leaseQueries';
  readonly timeoutMs: number;
  readonly #queries: ClientLeaseQuery[] = [];
  #taken = false;

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  /** Whether the node has taken the batch, so that later queries need a new one. */
  get taken(): boolean {
    return this.#taken;
  }

  get count(): number {
    return this.#queries.length;
  }

  add(query: ClientLeaseQuery): void {
    append(this.#queries, query);
  }

  take(): readonly ClientLeaseQuery[] {
    this.#taken = true;
    return this.#queries;
  }
}
