/**
 * Keeps one client from taking a member from the others (docs/internals/api.md#fair-admission). All client ports share
 * this state. It has two mechanisms:
 *
 * - A `FairQueue` each for writes, renewals and large reads. Only a *window* of their work is in flight. The rest
 *   waits, and clients take turns.
 * - A `SharedLimit` each for what clients hold: request bytes, watchers and lock waiters. It refuses heavy clients.
 *
 * Every `sampleIntervalMs`, it reports the heaviest clients to the metrics, tells `FileUses` which users have open
 * streams, and forgets idle clients.
 */
import { lockWaitersMax, pendingRequestBytesMax, waitingRequestsMax, watchersMax } from '../../../base/limits.ts';
import { SharedLimit } from '../../../base/shared-limit.ts';
import { scaleToHeap } from '../../../platform/memory.ts';
import { hasCallEnded, onCallEnd } from '../../../transport/rpc/service.ts';
import type { ClientMetrics } from '../../metrics/clients.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import { rpcError } from '../wire/errors.ts';
import { Client, type Resource } from './client.ts';
import { renewalCostUs } from './costs.ts';
import { FairQueue, type Permit } from './fair-queue.ts';
import { heaviestClients } from './heaviest-clients.ts';

const sampleIntervalMs = 5_000;
/** A queue's window limits its work in flight, in estimated microseconds of CPU time. */
const writeWindow = { minUs: 500, initialUs: 5_000, maxUs: 200_000 };
/** The minimum is high: renewals have a known cost and must keep their throughput when other work slows the member. */
const renewalWindow = { minUs: 25_000, initialUs: 50_000, maxUs: 100_000 };
/**
 * While the node applies a long command, TTL queries wait for it, as do the renewals of unknown and of some key-bound
 * leases. They can fill `renewalWindow`. The renewals behind them must still reach the leader, or their leases expire
 * (L12). So the window is larger meanwhile, but stays well below the number of requests that the node accepts.
 */
const renewalWindowWhileApplyingUs = (waitingRequestsMax / 2) * renewalCostUs;
/**
 * Large reads are interleaved with other work, so their window only bounds memory. Each is charged the same nominal
 * cost, and the window holds 16 of them. Beyond those, `FairQueue` lets each connection have one read in flight, or up
 * to ten while few connections are reading.
 */
const largeReadNominalUs = 100;
const largeReadWindowUs = 16 * largeReadNominalUs;
const largeReadWindow = { minUs: largeReadWindowUs, initialUs: largeReadWindowUs, maxUs: largeReadWindowUs };

/** Overrides the capacities of the shared limits, for tests. */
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
    const options = {
      clock: member.clock,
      // How long a request may be queued while none succeeds. This is etcd's request timeout.
      stallTimeoutMs: 5_000 + 2 * member.options.electionTimeoutMs,
      isApplying: () => !member.state.isBetweenEntries,
    };
    this.writes = new FairQueue({ ...options, window: writeWindow });
    this.renewals = new FairQueue({
      ...options,
      window: renewalWindow,
      windowWhileApplyingUs: renewalWindowWhileApplyingUs,
    });
    this.#largeReads = new FairQueue({ ...options, window: largeReadWindow, stallTimeoutMs: Number.POSITIVE_INFINITY });
    const limit = (resource: Resource, capacity: number): SharedLimit =>
      new SharedLimit(capacities[resource] ?? capacity, (client) => metrics.rejected(resource, client));
    const largestRequestsBytes = 2 * member.options.maxRequestBytes;
    this.#limits = {
      request_bytes: limit('request_bytes', Math.max(scaleToHeap(pendingRequestBytesMax), largestRequestsBytes)),
      watchers: limit('watchers', scaleToHeap(watchersMax)),
      lock_waiters: limit('lock_waiters', scaleToHeap(lockWaitersMax)),
    };
    metrics.queued = () => this.writes.waitingCount + this.renewals.waitingCount + this.#largeReads.waitingCount;
  }

  /** Returns the client that made the RPC, and registers it if it is new. Call it after authentication. */
  getClient(ctx: CallContext): Client {
    // A certificate sets `ctx.caller` even while authentication is disabled. Many clients may then have the same
    // certificate, and must not share one user's limits, so they count as having no user.
    const isAnonymous = ctx.certificateName !== undefined && !this.#member.state.users.enabled;
    const user = isAnonymous ? '' : (ctx.caller?.user ?? '');
    // Connections on a Unix socket have the same address, so the `liveness` object, which is unique to a connection,
    // identifies it.
    const connection = ctx.connection?.liveness ?? ctx.peer;
    return this.#clients.get(user)?.get(connection) ?? this.#add(user, connection, ctx.peer);
  }

  /** Admits the TTL queries of one request. They queue with renewals, because both take the same path to the leader. */
  admitLeaseQueries<T>(ctx: CallContext, count: number, query: () => Promise<T>): Promise<T> {
    return this.renewals.run(this.getClient(ctx).renewals, Math.max(1, count) * renewalCostUs, query);
  }

  /**
   * Admits a read, which keeps its permit until the RPC ends because the result stays in memory while it is sent.
   * Returns undefined if the read need not wait. The promise rejects if the RPC has ended or the member has stopped
   * serving its state (`Member.suspendReason`).
   */
  admitLargeRead(ctx: CallContext): Promise<void> | undefined {
    if (hasCallEnded(ctx)) return Promise.reject(rpcError('canceled'));
    // If there is room, `submit` calls `start` at once, and nobody needs waking. Otherwise `wake` is replaced below.
    let wake = (): void => undefined;
    const start = (permit: Permit): void => {
      if (hasCallEnded(ctx)) permit.release('unused');
      else onCallEnd(ctx, () => permit.release('succeeded'));
      // This tells the method that it has been admitted, and lets it release the permit early.
      ctx.permit = permit;
      wake();
    };
    const hasStarted = this.#largeReads.submit(this.getClient(ctx).largeReads, largeReadNominalUs, { start });
    if (hasStarted) return undefined;
    return new Promise<void>((resolve) => (wake = resolve)).then(() => {
      const error = hasCallEnded(ctx) ? 'canceled' : this.#member.suspendReason;
      if (error !== undefined) throw rpcError(error);
    });
  }

  #add(user: string, connection: unknown, address: string): Client {
    const userClients = this.#clients.get(user) ?? new Map<unknown, Client>();
    // Connections with the same owner get one share of each queue. The user's map is used as the owner's identity.
    const owner = user === '' ? undefined : userClients;
    const client = new Client(user, address, this.#limits, owner);
    this.#clients.set(user, userClients.set(connection, client));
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
    // The connections of one user are ranked together. Without a user, each connection is ranked alone.
    const groups: Client[][] = [];
    for (const [user, userClients] of this.#clients) {
      if (user !== '') groups.push([...userClients.values()]);
      else for (const client of userClients.values()) groups.push([client]);
    }
    this.#metrics.recordSample(heaviestClients(groups, intervalMs));
    for (const [user, userClients] of this.#clients) {
      for (const [connection, client] of userClients) {
        // Before operators withdraw a team's client file, they check when it was last used. An open stream counts as a
        // use, even if the client starts no new RPC.
        if (client.streams > 0) this.#member.fileUses.record(user, client.address, this.#member.clock.nowMs());
        if (client.isIdle) userClients.delete(connection);
        else client.resetActivity();
      }
      if (userClients.size === 0) this.#clients.delete(user);
    }
    if (groups.length > 0) this.#scheduleSample();
    else this.#isSampling = false;
  }
}
