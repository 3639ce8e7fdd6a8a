/**
 * A client's lease query, renewal or time to live, from its RPC stream to its reply; and batches of them. Callers extend the class to keep
 * their own state, so that a renewal costs one object.
 */
import { append } from '../base/append.ts';
import type { LeaseId } from '../state/command.ts';
import type { Term } from '../store/entry.ts';
import type { ClientLeaseReply } from './answer.ts';
import type { PeerQuery } from './peer-message.ts';

/** Receives the replies. */
export interface QuerySource {
  /** Called once for each query, inside a turn: may only record the reply, and works on it later. */
  answered(query: ClientLeaseQuery, answer: ClientLeaseReply): void;
}

export class ClientLeaseQuery implements PeerQuery {
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  readonly asker: QuerySource;
  /** The fields from here on belong to `LeaseQueries`. */
  seq = 0;
  deadlineMs = 0;
  /** 0: held. */
  aimedAt: Term = 0;
  sinceMs = 0;
  over = false;

  constructor(kind: 'keepAlive' | 'timeToLive', id: LeaseId, asker: QuerySource) {
    this.kind = kind;
    this.id = id;
    this.asker = asker;
  }
}

/** Queries with one timeout: an `Input` that accepts more of them until its turn comes. */
export class LeaseQueryBatch {
  readonly type = 'leaseQueries';
  readonly timeoutMs: number;
  readonly #list: ClientLeaseQuery[] = [];
  #taken = false;

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  /** A turn has taken the batch: later queries need another one. */
  get taken(): boolean {
    return this.#taken;
  }

  get count(): number {
    return this.#list.length;
  }

  add(query: ClientLeaseQuery): void {
    append(this.#list, query);
  }

  take(): readonly ClientLeaseQuery[] {
    this.#taken = true;
    return this.#list;
  }
}
