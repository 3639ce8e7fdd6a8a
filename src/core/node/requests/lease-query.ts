/**
 * A client's renewal or time-to-live query, and batches of them. Callers subclass the query to add their own state, so
 * that a renewal allocates only one object.
 */

import { type ActiveTime, TIME_ZERO } from '../../lessor/primary/time.ts';
import type { Term } from '../../raft/entry.ts';
import type { LeaseId } from '../../store/commands/command.ts';
import type { PeerQuery } from '../peer-message.ts';
import type { ClientLeaseResponse } from './response.ts';

export interface QuerySource {
  /** Called once per query, from inside the Raft loop. It may only store the response for later processing. */
  onResponse(query: ClientLeaseQuery, response: ClientLeaseResponse): void;
}

export class ClientLeaseQuery implements PeerQuery {
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  readonly source: QuerySource;
  /** The fields from here on belong to `LeaseQueries`. */
  seq = 0;
  /** When the request times out. This is not the lease's deadline. */
  deadlineMs: ActiveTime = TIME_ZERO;
  /** The term of the leader that the query was sent to, or 0 if it is unsent. */
  sentTerm: Term = 0;
  /** When the query was last queued or sent. The waits for a leader and for a response count from this time. */
  sinceMs: ActiveTime = TIME_ZERO;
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
  /** Set once the node has taken the batch, so that later queries need a new one. */
  taken = false;

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  get count(): number {
    return this.#queries.length;
  }

  add(query: ClientLeaseQuery): void {
    this.#queries.push(query);
  }

  take(): readonly ClientLeaseQuery[] {
    this.taken = true;
    return this.#queries;
  }
}
