/**
 * Clients for a chaos run, with npm's unmodified etcd3: leases kept alive, leases without renewal, and a stream of
 * puts. All times are from this host's monotonic clock, read before sending.
 */
import { EventEmitter } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { Etcd3, type IOptions, type Lease } from 'etcd3';
import { nowMs } from './now.ts';

/** Leases with one key each, renewed by etcd3's own timers. None may ever expire. */
export class RenewedLeases {
  readonly keys: string[] = [];
  readonly losses: string[] = [];
  renewals = 0;
  readonly #leases: Lease[] = [];

  async start(client: Etcd3, count: number, ttlSeconds: number): Promise<void> {
    await inParallel(count, 50, async (i) => {
      // etcd3 does not repeat a failed grant, so each attempt needs a new lease.
      const lease = await withRetries(async () => {
        const attempt = client.lease(ttlSeconds, { autoKeepAlive: true });
        await attempt.grant();
        return attempt;
      });
      const key = `leased/kept/${i}`;
      lease.on('keepaliveSucceeded', () => this.renewals++);
      lease.on('lost', (error) => this.losses.push(`${key} at ${nowMs().toFixed(0)}: ${error.message}`));
      await withRetries(() => lease.put(key).value('x').exec());
      this.#leases.push(lease);
      this.keys.push(key);
    });
  }

  release(): void {
    for (const lease of this.#leases) lease.release();
  }
}

/** A lease without automatic renewal. */
export interface ExpiringLease {
  readonly key: string;
  readonly id: string;
  readonly ttlSeconds: number;
  readonly sentMs: number;
  /** When the grant and the put had completed. Every later read sees the key until the lease expires. */
  readonly visibleMs: number;
  earliestExpiryMs: number;
  /** When the latest renewal, or else the grant, was acknowledged. */
  renewedMs: number;
  /** When the latest request that found the lease was sent. */
  lastSeenMs: number;
  /** When the first response without the key arrived. */
  expiredMs: number | undefined;
}

/** Unrenewed leases with one key each. Expired ones are replaced, so that their number is the same for every fault. */
export class ExpiringLeases {
  readonly leases: ExpiringLease[] = [];
  /** The number of successful renewals through partitioned members. */
  renewals = 0;
  readonly #client: Etcd3;
  readonly #count: number;
  readonly #nextTtlSeconds: () => number;
  #granted = 0;
  #running = true;
  #loop: Promise<void> = Promise.resolve();

  constructor(client: Etcd3, count: number, nextTtlSeconds: () => number) {
    this.#client = client;
    this.#count = count;
    this.#nextTtlSeconds = nextTtlSeconds;
  }

  /** Resolves when all leases exist for the first time. */
  async start(): Promise<void> {
    await this.add(this.#count);
    this.#loop = this.#replace();
  }

  /** Grants no further leases. */
  async stop(): Promise<void> {
    this.#running = false;
    await this.#loop;
  }

  /** Grants `count` leases, however many exist. */
  async add(count: number): Promise<void> {
    await inParallel(count, 50, () => withRetries(() => this.#grant()));
  }

  get live(): ExpiringLease[] {
    return this.leases.filter((lease) => lease.expiredMs === undefined);
  }

  async #replace(): Promise<void> {
    while (this.#running) {
      const missing = Math.min(this.#count - this.live.length, 50);
      // Without a leader, a grant or its put fails: that lease does not count, and the next round grants another.
      await inParallel(Math.max(0, missing), 10, () => this.#grant().catch(() => undefined));
      await pause(50);
    }
  }

  async #grant(): Promise<void> {
    const key = `leased/silent/${this.#granted++}`;
    const ttlSeconds = this.#nextTtlSeconds();
    const sentMs = nowMs();
    const id = await this.#client.lease(ttlSeconds, { autoKeepAlive: false }).grant();
    const grantedMs = nowMs();
    await this.#client.put(key).value('x').lease(id).exec();
    const earliestExpiryMs = sentMs + 1_000 * ttlSeconds;
    const visibleMs = nowMs();
    this.leases.push({
      key,
      id,
      ttlSeconds,
      sentMs,
      visibleMs,
      earliestExpiryMs,
      renewedMs: grantedMs,
      lastSeenMs: grantedMs,
      expiredMs: undefined,
    });
  }
}

/** Puts below one prefix. Acknowledged ones must exist. */
export interface PutBatch {
  readonly prefix: string;
  readonly acknowledged: readonly string[];
}

/** Puts unique keys from several concurrent workers. Each key is also its value. */
export class PutStream extends EventEmitter<{ acknowledged: [atMs: number, latencyMs: number] }> {
  readonly prefix = 'put/';
  /** The acknowledged keys that `nextBatch` has not returned yet. */
  acknowledged: string[] = [];
  /** The total number of acknowledged puts. */
  count = 0;
  unknown = 0;
  #batch = 0;
  /** The batch number of each worker's current put. */
  readonly #inFlightBatches: number[] = [];
  #lastMs = nowMs();
  #longestMs = 0;
  #markMs = Number.POSITIVE_INFINITY;
  #afterMark: number | undefined;
  #running = true;
  #workers: Promise<void>[] = [];

  /** Starts a new batch, and returns the previous one once none of its puts is in flight. */
  async nextBatch(): Promise<PutBatch> {
    const prefix = `${this.prefix}${this.#batch++}/`;
    while (this.#inFlightBatches.some((batch) => batch < this.#batch)) await pause(5);
    const acknowledged = this.acknowledged.filter((key) => key.startsWith(prefix));
    this.acknowledged = this.acknowledged.filter((key) => !key.startsWith(prefix));
    return { prefix, acknowledged };
  }

  /** Marks the current time for `afterMark`, and returns it. */
  mark(): number {
    this.#markMs = nowMs();
    this.#afterMark = undefined;
    return this.#markMs;
  }

  /**
   * Resolves with the time at which the first put *sent* after `mark` was acknowledged. A put that was already in
   * flight proves nothing.
   */
  async afterMark(timeoutMs = 60_000): Promise<number> {
    const endMs = nowMs() + timeoutMs;
    while (this.#afterMark === undefined) {
      if (nowMs() > endMs) throw new Error(`no write succeeded for ${timeoutMs} ms`);
      await pause(5);
    }
    return this.#afterMark;
  }

  /** The longest time without an acknowledgement while `step` runs. */
  async longestPause(step: () => Promise<void>): Promise<number> {
    this.#lastMs = nowMs();
    this.#longestMs = 0;
    await step();
    return Math.max(this.#longestMs, nowMs() - this.#lastMs);
  }

  /** Each worker waits for `intervalMs` after a put. */
  start(client: Etcd3, concurrency: number, intervalMs = 0): void {
    for (let worker = 0; worker < concurrency; worker++) this.#workers.push(this.#run(client, worker, intervalMs));
  }

  async stop(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#workers);
  }

  async #run(client: Etcd3, worker: number, intervalMs: number): Promise<void> {
    for (let n = 0; this.#running; n++) {
      this.#inFlightBatches[worker] = this.#batch;
      const key = `${this.prefix}${this.#batch}/${worker}/${n}`;
      const sentMs = nowMs();
      try {
        await client.put(key).value(key);
        this.acknowledged.push(key);
        this.count++;
        this.#longestMs = Math.max(this.#longestMs, nowMs() - this.#lastMs);
        this.#lastMs = nowMs();
        this.emit('acknowledged', this.#lastMs, this.#lastMs - sentMs);
        if (sentMs > this.#markMs) this.#afterMark ??= nowMs();
        if (intervalMs > 0) await pause(intervalMs);
      } catch {
        this.unknown++;
        await pause(20);
      }
    }
    this.#inFlightBatches[worker] = Number.POSITIVE_INFINITY;
  }
}

type Read = [keys: ReadonlySet<string>, sentMs: number, receivedMs: number, term: number];

/**
 * Polls all keys under a prefix with linearizable reads. A missing key was deleted before the response arrived, and a
 * returned key was not yet deleted when the request was sent.
 */
export class KeyPoller extends EventEmitter<{ read: Read }> {
  readonly #client: Etcd3;
  readonly #prefix: string;
  #running = true;
  #loop: Promise<void> = Promise.resolve();

  constructor(client: Etcd3, prefix: string) {
    super();
    this.#client = client;
    this.#prefix = prefix;
  }

  start(): void {
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#running = false;
    await this.#loop;
  }

  async #run(): Promise<void> {
    while (this.#running) {
      const sentMs = nowMs();
      try {
        const { kvs, header } = await this.#client.getAll().prefix(this.#prefix).exec();
        this.emit('read', new Set(kvs.map(({ key }) => key.toString())), sentMs, nowMs(), Number(header.raft_term));
      } catch {
        // A failed read proves nothing; the next one follows.
      }
      await pause(50);
    }
  }
}

/** What etcd3 applies to each call at one endpoint; by default a circuit breaker. */
export type HostPolicy = ReturnType<NonNullable<NonNullable<IOptions['faultHandling']>['host']>>;

/** Creates a client that quickly fails over from an unresponsive member. */
export function createEtcd3Client(endpoints: readonly string[], options: Partial<IOptions> = {}): Etcd3 {
  return new Etcd3({
    hosts: [...endpoints],
    dialTimeout: 2_000,
    defaultCallOptions: ({ isStream }) => (isStream ? {} : { deadline: Date.now() + 8_000 }),
    ...options,
    // A batch of puts is read at once, and can exceed the default of 4 MiB.
    grpcOptions: { 'grpc.max_receive_message_length': -1, ...options.grpcOptions },
  });
}

/** Retries a setup step until it succeeds, a limited number of times. */
export async function withRetries<T>(step: () => PromiseLike<T>, attempts = 150): Promise<T> {
  const errors = new Set<string>();
  for (let attemptsLeft = attempts; ; attemptsLeft--) {
    try {
      return await step();
    } catch (error) {
      errors.add(String(error));
      if (attemptsLeft <= 1) throw new Error(`gave up after ${attempts} tries: ${[...errors].join(' | ')}`);
      await pause(100);
    }
  }
}

async function inParallel(count: number, concurrency: number, step: (i: number) => Promise<void>): Promise<void> {
  let next = 0;
  await Promise.all(
    Array.from({ length: Math.min(concurrency, count) }, async () => {
      while (next < count) await step(next++);
    }),
  );
}
