/** A member's admission state, shared by its client ports: the fair queues, the shared limits and the active clients (decision 0050). */
import { lockWaitersMax, pendingRequestBytesMax, watchersMax } from '../../base/limits.ts';
import { SharedLimit } from '../../base/shared-limit.ts';
import type { ClientMetrics } from '../../ops/client-metrics.ts';
import type { CallContext } from '../../wire/transport.ts';
import type { Member } from '../member.ts';
import { Client, type Resource } from './client.ts';
import { FairQueue } from './fair-queue.ts';
import { heaviestClients } from './heaviest.ts';

const sampleIntervalMs = 5_000;
const writeWindow = { minUs: 500, initialUs: 5_000, maxUs: 200_000 };
/** Renewals have a known cost, and must keep their throughput while other work makes the member slow. */
const renewalWindow = { minUs: 25_000, initialUs: 50_000, maxUs: 100_000 };

/** Tests set small ones. */
export type Capacities = Partial<Record<Resource, number>>;

export class Admission {
  readonly writes: FairQueue;
  readonly renewals: FairQueue;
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
    const limit = (resource: Resource, capacity: number): SharedLimit =>
      new SharedLimit(capacities[resource] ?? capacity, (client) => metrics.refused(resource, client));
    this.#limits = {
      request_bytes: limit('request_bytes', pendingRequestBytesMax),
      watchers: limit('watchers', watchersMax),
      lock_waiters: limit('lock_waiters', lockWaitersMax),
    };
    metrics.queued = () => this.writes.waitingCount + this.renewals.waitingCount;
  }

  /** Call it after authentication. An idle client is forgotten at the next sample. */
  clientOf(ctx: CallContext): Client {
    const user = ctx.caller?.user ?? '';
    // Connections on a Unix socket have the same address.
    const connection = ctx.connection?.line ?? ctx.peer;
    return this.#clients.get(user)?.get(connection) ?? this.#add(user, connection, ctx.peer);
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
