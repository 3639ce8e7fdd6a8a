/**
 * Lease queries of this member's clients, until the primary answers them. They change no replicated state, so retries are always safe: a
 * query whose leader or term is gone is sent again, dated by its new arrival. `primary/primary.ts` has the rule for a reply. Keeps V3.
 */
import { append } from '../base/append.ts';
import { AscendingMap } from '../base/ascending-map.ts';
import { unreachable } from '../base/assert.ts';
import { waitingRequestsMax } from '../base/limits.ts';
import type { LeaseId } from '../state/command.ts';
import type { Term } from '../store/entry.ts';
import type { ClientLeaseReply, Refusing } from './answer.ts';
import { ClientLeaseQuery, type LeaseQueryBatch } from './lease-query.ts';
import type { PeerQuery, PeerReply } from './peer-message.ts';

/** With more open queries, a late response is more likely due to load than to loss. */
const fewQueries = 256;

export class LeaseQueries {
  readonly #holdMs: number;
  readonly #open = new AscendingMap<ClientLeaseQuery>();
  #held: ClientLeaseQuery[] = [];
  /**
   * Refused by a member that does not lead; retried at the next tick or with the next leader. Immediate retries could bounce between two
   * members without end.
   */
  #refused: ClientLeaseQuery[] = [];
  #seq = 0;

  constructor(holdMs: number) {
    this.#holdMs = holdMs;
  }

  get count(): number {
    return this.#open.size;
  }

  get heldCount(): number {
    return this.#held.length;
  }

  submit(
    kind: 'keepAlive' | 'timeToLive',
    id: LeaseId,
    timeoutMs: number,
    reply: (answer: ClientLeaseReply) => void,
    nowMs: number,
  ): void {
    this.#take(
      new ClientLeaseQuery(kind, id, { answered: (_query, answer) => reply(answer) }),
      nowMs + timeoutMs,
      nowMs,
    );
  }

  /** Takes a batch of queries. `refusing`: the reason to refuse all clients. */
  take(leaseQueries: LeaseQueryBatch, refusing: Refusing | undefined, nowMs: number): void {
    const deadlineMs = nowMs + leaseQueries.timeoutMs;
    for (const query of leaseQueries.take()) {
      if (refusing !== undefined) query.asker.answered(query, { type: 'unavailable', why: refusing });
      else this.#take(query, deadlineMs, nowMs);
    }
  }

  #take(query: ClientLeaseQuery, deadlineMs: number, nowMs: number): void {
    if (this.#open.size >= waitingRequestsMax) {
      query.asker.answered(query, { type: 'unavailable', why: 'overloaded' });
      return;
    }
    query.seq = ++this.#seq;
    query.deadlineMs = deadlineMs;
    query.sinceMs = nowMs;
    this.#open.add(query.seq, query);
    append(this.#held, query);
  }

  /** Takes all held queries, in arrival order, for the leader of `term`. */
  aim(term: Term, nowMs: number): readonly PeerQuery[] {
    const held = this.#held;
    this.#held = [];
    let ended = false;
    for (const query of held) {
      query.aimedAt = term;
      query.sinceMs = nowMs;
      ended ||= query.over;
    }
    return ended ? held.filter((query) => !query.over) : held;
  }

  /** Handles a reply from a leader (perhaps this member). Ignores late and repeated ones. */
  answered(answer: PeerReply, nowMs: number): void {
    switch (answer.type) {
      case 'unavailable':
        this.unavailable(answer.seq, nowMs);
        return;
      case 'gone':
        this.settle(answer.seq, { type: 'gone' });
        return;
      case 'alive': {
        const { type, grantedMs, remainingMs } = answer;
        this.settle(answer.seq, { type, grantedMs, remainingMs });
        return;
      }
      default:
        unreachable(answer);
    }
  }

  /** Ends the query of this number with the primary's reply. */
  settle(seq: number, answer: Exclude<ClientLeaseReply, { type: 'unavailable' }>): void {
    const query = this.#open.get(seq);
    if (query === undefined) return;
    this.#end(query, answer);
  }

  /** The member asked does not lead in that term. */
  unavailable(seq: number, nowMs: number): void {
    const query = this.#open.get(seq);
    if (query === undefined || query.aimedAt === 0) return;
    query.aimedAt = 0;
    query.sinceMs = nowMs;
    this.#refused.push(query);
  }

  /** Leader or term changed: holds queries sent to another term, to send them again. */
  reaim(term: Term, nowMs: number): void {
    this.#held.push(...this.#refused.splice(0));
    for (const query of this.#open.values())
      if (query.aimedAt !== 0 && query.aimedAt !== term) this.#hold(query, nowMs);
    this.#held.sort((a, b) => a.seq - b.seq);
  }

  /**
   * Ends queries that waited too long. If messages may be lost (`lossy`: the primary is another member), repeats those unanswered for a
   * quarter of an election timeout, or a whole one under load.
   */
  expire(nowMs: number, led: boolean, lossy: boolean): void {
    const resendMs = this.#open.size <= fewQueries ? this.#holdMs / 4 : this.#holdMs;
    let settled = true;
    for (const query of this.#open.values()) {
      const waitedMs = nowMs - query.sinceMs;
      const held = query.aimedAt === 0;
      if (held && !led && waitedMs >= this.#holdMs) this.#fail(query, 'noLeader');
      else if (nowMs >= query.deadlineMs) this.#fail(query, 'timedOut');
      else if (lossy && !held && waitedMs >= resendMs) this.#hold(query, nowMs);
      else continue;
      settled = false;
    }
    // Usually nothing has changed, and 100,000 may wait.
    if (settled && this.#refused.length === 0) return;
    this.#held.push(...this.#refused.splice(0));
    this.#held = this.#held.filter((query) => !query.over);
    this.#held.sort((a, b) => a.seq - b.seq);
  }

  /**
   * This member is cut off: fails the queries that get no prompt response, so that their clients try another member (V13). Like etcd, it
   * tells renewals "no leader" only after three election timeouts, as that ends the sessions of Go clients that require a leader.
   */
  abandon(cutOffMs: number, nowMs: number): void {
    const why = cutOffMs < 3 * this.#holdMs ? 'timedOut' : 'noLeader';
    for (const query of this.#open.values())
      if (nowMs - query.sinceMs >= this.#holdMs / 10) this.#fail(query, query.kind === 'keepAlive' ? why : 'noLeader');
    this.#held = this.#held.filter((query) => !query.over);
  }

  /** Extends the timeouts. Lost queries are still resent on time. */
  postpone(ms: number): void {
    for (const query of this.#open.values()) query.deadlineMs += ms;
  }

  end(why: Refusing): void {
    for (const query of this.#open.values()) this.#fail(query, why);
    this.#held = [];
    this.#refused = [];
  }

  #hold(query: ClientLeaseQuery, nowMs: number): void {
    query.aimedAt = 0;
    query.sinceMs = nowMs;
    this.#held.push(query);
  }

  #fail(query: ClientLeaseQuery, why: 'noLeader' | 'timedOut' | 'stopped' | 'corrupt'): void {
    this.#end(query, { type: 'unavailable', why });
  }

  #end(query: ClientLeaseQuery, answer: ClientLeaseReply): void {
    query.over = true;
    this.#open.delete(query.seq);
    query.asker.answered(query, answer);
  }
}
