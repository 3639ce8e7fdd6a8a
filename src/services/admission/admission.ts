/** A member's admission state, shared by its client ports: the fair queues, the shared limits and the active clients (decision 0050). */
import { lockWaitersMax, pendingRequestBytesMax, watchersMax } from '../../base/limits.ts';
import { SharedLimit } from '../../base/shared-limit.ts';
import type { ClientMetrics } from '../../ops/client-metrics.ts';
import { isOver, onceOver } from '../../wire/call-end.ts';
import { rpcError } from '../../wire/errors.ts';
import type { CallContext } from '../../wire/transport.ts';
import type { Member } from '../member.ts';
import { Client, type Resource } from './client.ts';
import { renewalCostUs } from './costs.ts';
import { FairQueue, type Ticket } from './fair-queue.ts';
import { heaviestClients } from './heaviest.ts';

const sampleIntervalMs = 5_000;
const writeWindow = { minUs: 500, initialUs: 5_000, maxUs: 200_000 };
/** Renewals have a known cost, and must keep their throughput while other work makes the member slow. */
const renewalWindow = { minUs: 25_000, initialUs: 50_000, maxUs: 100_000 };
/** Large reads are interleaved with other work, so their window only bounds memory: 16 of them, besides those that bypass it. */
const largeReadUs = 100;
const largeReadWindow = { minUs: 16 * largeReadUs, initialUs: 16 * largeReadUs, maxUs: 16 * largeReadUs };

/** Tests set small ones. */
export type Capacities = Partial<Record<Resource, number>>;

export class Admission {
  readonly writes: FairQueue;
  readonly renewals: FairQueue;
  readonly #largeReads: FairQueue;
  readonly #member: Member;
  readonly #metrics: ClientMetrics;
  readonly #limits: Readonly<Record<Resource, SharedLimit>>;
  /** By user, then by connection. */
  readonly #clients = new Map<string, Map<unknown, Client>>();
  #isSampling = false;

  constructor(member: Member, metrics: ClientMetrics, capacities: Capacities = {}) {
    this.#member = member;
    this.#metrics = metrics;
    const queue = {
      clock: member.clock,
      // etcd's request timeout.
      stallTimeoutMs: 5_000 + 2 * member.options.electionTimeoutMs,
      isApplying: () => !member.state.isWhole,
    };
    this.writes = new FairQueue({ ...queue, window: writeWindow });
    this.renewals = new FairQueue({ ...queue, window: renewalWindow });
    this.#largeReads = new FairQueue({ ...queue, window: largeReadWindow, stallTimeoutMs: Number.POSITIVE_INFINITY });
    const limit = (resource: Resource, capacity: number): SharedLimit =>
      new SharedLimit(capacities[resource] ?? capacity, (client) => metrics.refused(resource, client));
    this.#limits = {
      request_bytes: limit('request_bytes', pendingRequestBytesMax),
      watchers: limit('watchers', watchersMax),
      lock_waiters: limit('lock_waiters', lockWaitersMax),
    };
    metrics.queued = () => this.writes.waitingCount + this.renewals.waitingCount + this.#largeReads.waitingCount;
  }

  /** Call it after authentication. An idle client is forgotten at the next sample. */
  clientOf(ctx: CallContext): Client {
    const user = ctx.caller?.user ?? '';
    // Connections on a Unix socket have the same address.
    const connection = ctx.connection?.line ?? ctx.peer;
    return this.#clients.get(user)?.get(connection) ?? this.#add(user, connection, ctx.peer);
  }

  /** Admits many TTL queries of one request. They share the path to the leader with renewals, and so their queue. */
  leaseQueries<T>(ctx: CallContext, count: number, ask: () => Promise<T>): Promise<T> {
    return this.renewals.run(this.clientOf(ctx).renewals, Math.max(1, count) * renewalCostUs, ask);
  }

  /**
   * Admits a read until its call is over, since its result stays in memory while it is sent. Returns undefined if it need not wait. The
   * promise rejects if the read is no longer wanted or allowed.
   */
  largeRead(ctx: CallContext): Promise<void> | undefined {
    if (isOver(ctx)) return Promise.reject(rpcError('callOver'));
    let wake = (): void => undefined;
    const start = (ticket: Ticket): void => {
      if (isOver(ctx)) ticket.release(false);
      else onceOver(ctx, () => ticket.release(true));
      ctx.ticket = ticket;
      wake();
    };
    if (this.#largeReads.submit(this.clientOf(ctx).largeReads, largeReadUs, { start })) return undefined;
    return new Promise<void>((resolve) => (wake = resolve)).then(() => {
      const refusal = isOver(ctx) ? 'callOver' : this.#member.withheld;
      if (refusal !== undefined) throw rpcError(refusal);
    });
  }

  #add(user: string, connection: unknown, address: string): Client {
    const ofUser = this.#clients.get(user) ?? new Map<unknown, Client>();
    const client = new Client(user, address, this.#limits, user === '' ? undefined : ofUser);
    this.#clients.set(user, ofUser.set(connection, client));
    if (!this.#isSampling) this.#scheduleSample();
    return client;
  }

  #scheduleSample(): void {
    const { clock } = this.#member;
    const startedMs = clock.nowMs();
    this.#isSampling = true;
    clock.after(sampleIntervalMs, () => this.#sample(Math.max(sampleIntervalMs, clock.nowMs() - startedMs)));
  }

  #sample(intervalMs: number): void {
    const groups = [...this.#clients].flatMap(([user, ofUser]) =>
      user === '' ? Array.from(ofUser.values(), (client) => [client]) : [[...ofUser.values()]],
    );
    this.#metrics.sampled(heaviestClients(groups, intervalMs));
    for (const [user, ofUser] of this.#clients) {
      for (const [connection, client] of ofUser)
        if (client.isIdle) ofUser.delete(connection);
        else client.resetActivity();
      if (ofUser.size === 0) this.#clients.delete(user);
    }
    if (groups.length > 0) this.#scheduleSample();
    else this.#isSampling = false;
  }
}
