/**
 * Leases, locks, elections, a service registry and watches for Node.js. Start with {@link Client}.
 *
 * @privateRemarks Invariants: V10 (closed clients leave nothing running).
 * @module leasehold/client
 */

import { checkMethods } from './arguments/check.ts';
import { type CompactOptions, Kv, type PutSettings } from './kv/kv.ts';
import type { DeleteOptions, ListOptions, PutOptions, RangeOptions, ReadOptions } from './kv/operations.ts';
import { listOptions } from './kv/operations.ts';
import type { ScanOptions } from './kv/pages.ts';
import type { Deleted, KeyValue, Listing, Written } from './kv/results.ts';
import { Txn } from './kv/txn.ts';
import { LeaseClient } from './lease/lease-client.ts';
import { startThread } from './lease/thread/start.ts';
import { Limiter } from './limiter.ts';
import { formatIdentity } from './listing/identity.ts';
import type { PartitionGroup } from './listing/partitions.ts';
import type { LockHolder, LockInfo } from './listing/read.ts';
import { BlockerChecks } from './lock/blocker-checks.ts';
import { Cleanup, deleteKeys } from './lock/cleanup.ts';
import { Election, type ElectionOptions } from './lock/election.ts';
import type { Held } from './lock/held.ts';
import type { HeldFor } from './lock/held-locks.ts';
import { ImplicitSessions } from './lock/implicit-sessions.ts';
import {
  type LockCall,
  type LockCallback,
  type LockOptions,
  Locks,
  type LocksCallback,
  type SemaphoreOptions,
} from './lock/locks.ts';
import { OwnLockWaits } from './lock/own-lock-waits.ts';
import type { QueueParts } from './lock/queue.ts';
import { QueueMonitors } from './lock/queue-monitor.ts';
import { type ScanLocksOptions, scanLocks } from './lock/scan.ts';
import { openSession, type Session, type SessionOptions } from './lock/session.ts';
import { type UnlockOptions, unlock, unlockUsage } from './lock/unlock.ts';
import { RecentTime } from './once/cluster-time.ts';
import { JobControl } from './once/control.ts';
import { type JobSummary, type ListJobsOptions, listSummaries } from './once/details.ts';
import { JobWatches } from './once/job-watches.ts';
import { OnceCall } from './once/once.ts';
import {
  type Job,
  type OnceOptions,
  onceUsage,
  parseOnceRequest,
  parseScheduleRequest,
  type ScheduleOptions,
  scheduleUsage,
} from './once/options.ts';
import type { OnceResult } from './once/result.ts';
import { Schedule, type ScheduleParts } from './once/schedule.ts';
import { Turns } from './once/turns.ts';
import { type ClientOptions, type ClusterFileOptions, resolveOptions } from './options.ts';
import { type ListPartitionsOptions, listPartitions } from './partitions/list.ts';
import {
  type PartitionCallback,
  type PartitionsOptions,
  parsePartitionsRequest,
  partitionsUsage,
} from './partitions/options.ts';
import { Partitions } from './partitions/partitions.ts';
import type { RegistrationParts } from './registry/registrar.ts';
import { type RegisterSettings, Registration } from './registry/registration.ts';
import { Registry, type RegistryOptions } from './registry/registry.ts';
import { Balancer } from './transport/balancer.ts';
import { type CallSettings, Calls } from './transport/calls.ts';
import type { Connection } from './transport/connection.ts';
import { preferLeader } from './transport/leader-hint.ts';
import { discover, listMembers, type MemberInfo } from './transport/member-list.ts';
import { Streams } from './transport/streams.ts';
import { Tokens } from './transport/tokens.ts';
import { type Codec, encodeValue, type KeyLike, type KeyRange, type ValueLike } from './values.ts';
import { WatchStreamPool } from './watch/stream-pool.ts';
import type { WatchOptions } from './watch/subscription.ts';
import { View } from './watch/view.ts';
import { Watch } from './watch/watch.ts';

export type { Instant } from './clock.ts';
export type {
  ElectionTraceMessage,
  JobRunMessage,
  JobSkipMessage,
  JobTraceMessage,
  LockHoldMessage,
  LockLossMessage,
  LockMessage,
  LockTraceMessage,
  LockWaitMessage,
  PartitionTraceMessage,
  TraceMessage,
} from './diagnostics.ts';
export { type ErrorCode, LeaseError, type LeaseErrorOptions } from './errors.ts';
export type { Comparable, Comparables, Compares } from './kv/compare.ts';
export type { Guard } from './kv/guard.ts';
export type { CompactOptions, PutSettings } from './kv/kv.ts';
export type {
  DeleteOptions,
  LeaseLike,
  ListOptions,
  PutOptions,
  RangeOptions,
  ReadOptions,
  SortTarget,
} from './kv/operations.ts';
export type { ScanOptions } from './kv/pages.ts';
export type { Deleted, KeyValue, Listing, Written } from './kv/results.ts';
export type {
  AnyOperations,
  Branch,
  Condition,
  Made,
  OperationsOf,
  Results,
  Txn,
  TxnOperation,
  TxnOperations,
  TxnResult,
} from './kv/txn.ts';
export type { ClaimOptions } from './lease/claim.ts';
export type { LeaseExplanation } from './lease/explain.ts';
export type { Lease, LeaseLostEvent, LeaseOptions } from './lease/lease.ts';
export type { Granted, GrantOptions, TimeToLive } from './lease/lease-calls.ts';
export type { LeaseInfo, ScanLeasesOptions } from './lease/scan.ts';
export type { LostReason, Renewed } from './lease/tracked-lease.ts';
export type { JobStatus } from './listing/job-status.ts';
export type { JobRun } from './listing/jobs.ts';
export type { PartitionGroup, PartitionInstance } from './listing/partitions.ts';
export type { LockParticipant, LockQueue } from './listing/queues.ts';
export type { LockHolder, LockInfo } from './listing/read.ts';
export type { CampaignOptions, Election, ElectionOptions, TermCallback } from './lock/election.ts';
export type { Held } from './lock/held.ts';
export type { HeldFor, HeldLocks } from './lock/held-locks.ts';
export type { LockCallback, LockOptions, LocksCallback, SemaphoreOptions } from './lock/locks.ts';
export type { Leader } from './lock/observe.ts';
export type { ScanLocksOptions } from './lock/scan.ts';
export type { Session, SessionOptions } from './lock/session.ts';
export type { Term } from './lock/term.ts';
export type { UnlockOptions } from './lock/unlock.ts';
export type { JobControl, PauseOptions, RunOptions } from './once/control.ts';
export type { JobDetails, JobSummary, ListJobsOptions } from './once/details.ts';
export { type NextTimesOptions, nextTimes } from './once/next-times.ts';
export type { Job, JobContext, OnceOptions, OnceSettings, ScheduleFailure, ScheduleOptions } from './once/options.ts';
export type { RequestedRun } from './once/requested-run.ts';
export type { OnceResult, Skipped } from './once/result.ts';
export type { CloseOptions, Schedule } from './once/schedule.ts';
export type { ClientOptions, ClusterFileOptions } from './options.ts';
export { partitionOf } from './partitions/hash.ts';
export type { ListPartitionsOptions } from './partitions/list.ts';
export type { PartitionCallback, PartitionContext, PartitionsOptions } from './partitions/options.ts';
export type { Partitions } from './partitions/partitions.ts';
export type { RegisteredEvent, RegistrationLostEvent, RegistrationLostReason } from './registry/events.ts';
export { type GrpcResolverOptions, type HasRegistry, registerGrpcResolver } from './registry/grpc-resolver.ts';
export type { Instance, InstanceInput, Layout, LayoutName, Read } from './registry/layout.ts';
export type { RegisterSettings, Registration } from './registry/registration.ts';
export type { FollowOptions, Registry, RegistryOptions } from './registry/registry.ts';
export type { Stoppable } from './stoppable.ts';
export type { CallSettings } from './transport/calls.ts';
export type { ConnectedEvent, Connection, DisconnectedEvent } from './transport/connection.ts';
export type { TlsOptions } from './transport/grpc-channel.ts';
export type { MemberInfo } from './transport/member-list.ts';
export type { Credentials } from './transport/tokens.ts';
export type { Codec, Duration, KeyLike, KeyRange, LeaseIdLike, ValueLike } from './values.ts';
export { json } from './values.ts';
export type { DeletionCause } from './watch/causes.ts';
export type { Change } from './watch/changes.ts';
export type { DeleteEvent, ProgressEvent, PutEvent, ResyncEvent, WatchEvent } from './watch/events.ts';
export type { WatchOptions } from './watch/subscription.ts';
export type { View } from './watch/view.ts';
export type { Watch } from './watch/watch.ts';

type LockArguments = readonly [options?: LockOptions, callback?: (held: unknown) => unknown];

/** How long `close` tries to delete the keys of waiters. */
const closeMsMax = 1_000;
/**
 * Locks spread their watches over up to this many streams. With one, contended hand-offs in a busy process take ten
 * times as long.
 */
const lockStreamsMax = 32;
/** How many registrations may be starting at once. The others wait. */
const startingRegistrationsMax = 128;

// `checkMethods`, at the end of this file, wraps the public methods with checks of their arguments.
/** A client for one cluster, configured with `ClientOptions`. Close it after use, or create it with `await using`. */
export class Client extends LeaseClient implements AsyncDisposable {
  /** Reports when the cluster becomes unavailable to this client, and when it is available again. */
  readonly connection: Connection;
  readonly #kv: Kv;
  readonly #queueParts: QueueParts;
  readonly #sessions: ImplicitSessions;
  readonly #locks: Locks;
  readonly #jobParts: ScheduleParts;
  readonly #startingRegistrations: Limiter;
  readonly #balancer: Balancer;
  readonly #closed: AbortController;
  /** Sends the requests that `close` itself makes. */
  readonly #closingCalls: Calls;
  #closing: Promise<void> | undefined;

  /** Creates a client from a cluster file, by default the one in `LEASEHOLD_CLUSTER_FILE`. */
  constructor(options?: ClusterFileOptions);
  /**
   * Creates a client, which connects on its first call. Throws a `LeaseError` (`invalid_argument`) that names any
   * invalid option.
   */
  constructor(options: ClientOptions);
  constructor(options?: ClusterFileOptions) {
    const { endpoints, connect, clock, auth, timeoutMs, connectMs, namespace, ...routing } = resolveOptions(options);
    const balancer = new Balancer(endpoints, connect, clock, connectMs);
    const tokens = auth === undefined ? undefined : new Tokens(balancer, auth, clock);
    const closed = new AbortController();
    const calls = new Calls(balancer, clock, tokens, timeoutMs, closed.signal);
    const streams = new Streams(balancer, calls);
    if (routing.prefer === 'leader') preferLeader(clock, balancer, calls);
    routing.endpointsFile?.addEndpointsTo(balancer, clock);
    if (routing.discover) discover(clock, balancer, calls, endpoints, routing.secure);
    super({
      calls,
      streams,
      clock,
      namespace,
      team: routing.team,
      timeoutMs,
      closed: closed.signal,
      explain: (message) => balancer.explain(message),
    });
    this.connection = balancer.connection;
    this.#balancer = balancer;
    this.#startingRegistrations = new Limiter(clock, startingRegistrationsMax);
    this.#closed = closed;
    this.#closingCalls = new Calls(balancer, clock, tokens, closeMsMax);
    this.#kv = new Kv(this.clientContext, this.leasedTxns);
    const cleanup = new Cleanup(this.clientContext);
    const lockWatchPool = new WatchStreamPool(this.clientContext, lockStreamsMax);
    const blockerChecks = new BlockerChecks(this.clientContext);
    this.#queueParts = {
      context: this.clientContext,
      renewer: this.leaseParts.renewer,
      watchPool: lockWatchPool,
      cleanup,
      monitors: new QueueMonitors({ context: this.clientContext, watchPool: lockWatchPool, blockerChecks }),
      ownLockWaits: new OwnLockWaits(this.clientContext),
    };
    this.#sessions = new ImplicitSessions(this.leaseParts);
    this.#locks = new Locks(this.#queueParts, this.#sessions, options?.label);
    this.#jobParts = {
      ...this.leaseParts,
      locks: this.#locks,
      leaseTimings: new Map(),
      turns: new Turns(clock),
      watchPool: this.watchPool,
      watches: new JobWatches(this.watchPool),
      recentTime: new RecentTime(clock),
    };
    if (routing.thread !== undefined) startThread(this.leaseParts, routing.thread);
  }

  /** Reads one key. Returns undefined if it does not exist. */
  get<T = Uint8Array>(key: KeyLike, options: ReadOptions<T> & CallSettings = {}): Promise<KeyValue<T> | undefined> {
    return this.#kv.get(key, options);
  }

  /** Lists the keys of a range at once, without those of locks. Use `scan` to read large ranges page by page. */
  list<T = Uint8Array>(range: KeyRange, options: ListOptions<T> & CallSettings = {}): Promise<Listing<T>> {
    return this.#kv.list(range, options);
  }

  /** Counts the keys of a range, without those of locks. */
  count(range: KeyRange, options: ReadOptions & RangeOptions & CallSettings = {}): Promise<number> {
    return this.#kv.count(range, options);
  }

  /** Reads a range page by page in key order, all at one revision. Throws `compacted` if a compaction removes it. */
  scan<T = Uint8Array>(range: KeyRange, options: ScanOptions<T> = {}): AsyncGenerator<KeyValue<T>, void, undefined> {
    return this.#kv.scan(range, options);
  }

  /** Writes one key. Never retried if it may have been applied: the error then has `mayHaveApplied`. */
  put(key: KeyLike, value: ValueLike, options?: PutOptions & PutSettings): Promise<Written>;
  put<T>(key: KeyLike, value: T, options: PutOptions<T> & PutSettings & { codec: Codec<T> }): Promise<Written<T>>;
  put<T>(key: KeyLike, value: T | ValueLike, options: PutOptions<T> & PutSettings = {}): Promise<Written<T>> {
    return this.#kv.put(key, value, options);
  }

  /** Deletes a key, or a range without the keys of locks. Never retried if it may have been applied. */
  delete<T = Uint8Array>(range: KeyRange, options: DeleteOptions<T> & CallSettings = {}): Promise<Deleted<T>> {
    return this.#kv.delete(range, options);
  }

  /** Discards the history before a revision: older revisions can neither be read nor watched. */
  compact(revision: bigint, options: CompactOptions = {}): Promise<void> {
    return this.#kv.compact(revision, options);
  }

  /** Starts a transaction: `client.txn().if(…).then(…).else(…).commit()`. */
  txn(): Txn {
    return new Txn(this.clientContext);
  }

  /**
   * Watches a key or a range, from now or from a given revision. Each event arrives once and in order, even if members
   * fail. The watch starts at once. If events were compacted, a `resync` event lists all current keys instead. The loop
   * throws if the client is closed or a member returns a permanent error; it never ends silently. Close a watch that
   * you do not read to its end.
   * @example
   * for await (const event of client.watch({ prefix: 'workers/' }, { signal })) {
   *   if (event.type === 'put') add(event.keyText, event.kv.text);
   *   else if (event.type === 'delete') remove(event.keyText);
   *   else if (event.type === 'resync') replaceAll(event.items);
   * }
   */
  watch<T = Uint8Array>(range: KeyRange, options: WatchOptions<T> = {}): Watch<T> {
    return new Watch(this.watchPool, range, options);
  }

  /** Creates a local map that mirrors a range until it is closed. Resolves once the map holds all current keys. */
  view<T = Uint8Array>(
    range: KeyRange,
    codec?: Codec<T>,
    settings: RangeOptions & CallSettings = {},
  ): Promise<View<T>> {
    return View.open(this.watchPool, range, codec, settings);
  }

  /** Lists the members of the cluster. */
  members(settings?: CallSettings): Promise<readonly MemberInfo[]> {
    return listMembers(this.clientContext.calls, settings);
  }

  /** Creates a session: a lease that locks, elections and registrations can share, kept alive until closed or lost. */
  session(options: SessionOptions = {}): Promise<Session> {
    return openSession(this.leaseParts, options);
  }

  /**
   * Waits for an exclusive lock, first come, first served, even across outages. Locks are not reentrant. Rejects with
   * `cancelled`, `timeout` or `lease_lost` if the wait ends early, which leaves no key behind. Without a timeout or
   * signal, it also rejects if the client has never reached the cluster.
   *
   * Without a callback, returns the lock for you to release. With one, runs it, releases the lock and returns its
   * result, even if the release fails. If the lock was lost before the callback finished, rejects with `lease_lost` or
   * `not_held`, and `mayHaveApplied`.
   * @example
   * await client.lock('invoice/42', { ttl: '15s', signal: request.signal }, async (held) => {
   *   await db.query('update invoices set paid = true, fence = $1 where id = 42 and fence <= $1', [held.token]);
   * });
   * await using held = await client.lock('report');
   */
  lock<T>(name: KeyLike, callback: LockCallback<T>): Promise<T>;
  lock<T>(name: KeyLike, options: LockOptions, callback: LockCallback<T>): Promise<T>;
  lock(name: KeyLike, options?: LockOptions): Promise<Held>;
  /**
   * Waits for the exclusive locks of several names. Calls cannot deadlock, in whatever order they list the names. A
   * call that fails releases what it has acquired.
   * @example
   * await client.lock(['account/1', 'account/2'], ({ tokens }) => transfer(tokens['account/1'], tokens['account/2']));
   */
  lock<T, Names extends readonly Name[], Name extends string>(
    names: Names,
    callback: LocksCallback<T, Names>,
  ): Promise<T>;
  lock<T, Names extends readonly Name[], Name extends string>(
    names: Names,
    options: LockOptions,
    callback: LocksCallback<T, Names>,
  ): Promise<T>;
  lock<Names extends readonly Name[], Name extends string>(
    names: Names,
    options?: LockOptions,
  ): Promise<HeldFor<Names>>;
  lock(name: KeyLike | readonly string[], ...args: readonly unknown[]): Promise<unknown> {
    return this.#lock({ kind: 'lock', isTry: false }, name, args);
  }

  /** Like `lock`, but if the lock is not free, returns undefined without waiting or running the callback. */
  tryLock<T>(name: KeyLike, callback: LockCallback<T>): Promise<T | undefined>;
  tryLock<T>(name: KeyLike, options: LockOptions, callback: LockCallback<T>): Promise<T | undefined>;
  tryLock(name: KeyLike, options?: LockOptions): Promise<Held | undefined>;
  /** Like `lock` with several names, but returns undefined, and holds none, if any of them is not free. */
  tryLock<T, Names extends readonly Name[], Name extends string>(
    names: Names,
    callback: LocksCallback<T, Names>,
  ): Promise<T | undefined>;
  tryLock<T, Names extends readonly Name[], Name extends string>(
    names: Names,
    options: LockOptions,
    callback: LocksCallback<T, Names>,
  ): Promise<T | undefined>;
  tryLock<Names extends readonly Name[], Name extends string>(
    names: Names,
    options?: LockOptions,
  ): Promise<HeldFor<Names> | undefined>;
  tryLock(name: KeyLike | readonly string[], ...args: readonly unknown[]): Promise<unknown> {
    return this.#lock({ kind: 'lock', isTry: true }, name, args);
  }

  /**
   * Like `lock`, but shared with other readers; `lock` on the same name is the write side. A reader waits for all
   * earlier writers, even those that are still waiting, so writers do not starve.
   */
  readLock<T>(name: KeyLike, callback: LockCallback<T>): Promise<T>;
  readLock<T>(name: KeyLike, options: LockOptions, callback: LockCallback<T>): Promise<T>;
  readLock(name: KeyLike, options?: LockOptions): Promise<Held>;
  readLock(name: KeyLike, ...args: readonly unknown[]): Promise<unknown> {
    return this.#lock({ kind: 'read lock', isTry: false }, name, args);
  }

  /** Like `readLock`, but returns undefined if a writer holds the lock or waits for it. */
  tryReadLock<T>(name: KeyLike, callback: LockCallback<T>): Promise<T | undefined>;
  tryReadLock<T>(name: KeyLike, options: LockOptions, callback: LockCallback<T>): Promise<T | undefined>;
  tryReadLock(name: KeyLike, options?: LockOptions): Promise<Held | undefined>;
  tryReadLock(name: KeyLike, ...args: readonly unknown[]): Promise<unknown> {
    return this.#lock({ kind: 'read lock', isTry: true }, name, args);
  }

  /**
   * Like `lock`, but allows up to `limit` holders at a time. Rejects with `invalid_argument` if the name is in use with
   * another limit.
   * @example
   * await client.semaphore('exports', { limit: 3 }, ({ signal }) => runExport({ signal }));
   */
  semaphore<T>(name: KeyLike, options: SemaphoreOptions, callback: LockCallback<T>): Promise<T>;
  semaphore(name: KeyLike, options: SemaphoreOptions): Promise<Held>;
  semaphore(name: KeyLike, ...args: readonly unknown[]): Promise<unknown> {
    return this.#lock({ kind: 'semaphore', isTry: false }, name, args);
  }

  /** Like `semaphore`, but returns undefined if no slot is free. */
  trySemaphore<T>(name: KeyLike, options: SemaphoreOptions, callback: LockCallback<T>): Promise<T | undefined>;
  trySemaphore(name: KeyLike, options: SemaphoreOptions): Promise<Held | undefined>;
  trySemaphore(name: KeyLike, ...args: readonly unknown[]): Promise<unknown> {
    return this.#lock({ kind: 'semaphore', isTry: true }, name, args);
  }

  /**
   * Releases a lock that another process holds, and returns the holders that it released: all, or the one with `token`.
   * Their signals abort, but the next holder does not wait for them to stop. Without `token`, rejects if a holder's key
   * may be data.
   */
  unlock(name: KeyLike, options: UnlockOptions = {}): Promise<readonly LockHolder[]> {
    const caller = formatIdentity(this.#locks.identify({}));
    return unlock({ ...this.leaseParts, cleanup: this.#queueParts.cleanup, caller }, name, options);
  }

  /**
   * Runs `job` at each time of a cron expression, on one of the instances that call this. Runs do not overlap, and one
   * that was missed is made up. An error of the job goes to `onError`, and does not end the schedule.
   *
   * Resolves once the cluster expects the job. Rejects if the client has never reached the cluster.
   * @example
   * await using job = await client.schedule('nightly', { cron: '30 2 * * *', timeZone: 'Europe/Berlin' }, sendReport);
   */
  async schedule(name: string, options: ScheduleOptions, job: Job<unknown>): Promise<Schedule> {
    return await Schedule.open(this.#jobParts, parseScheduleRequest(name, options), job);
  }

  /**
   * Runs `job` once per occurrence, however many processes call this. Use it if you have a scheduler of your own. Runs
   * of one job do not overlap. By default an occurrence starts at most once, even if its run fails; see `retry`.
   *
   * Resolves to the job's result, or to the reason why it did not run here. Rejects as `lock` with a callback does.
   * @example
   * const result = await client.once('report', { every: '1h' }, ({ signal }) => sendReport({ signal }));
   * if (!result.ran) log.info(result.message);
   */
  async once<T>(name: string, options: OnceOptions, job: Job<T>): Promise<OnceResult<T>> {
    return await new OnceCall(this.#jobParts, parseOnceRequest(name, options)).run(job);
  }

  /**
   * Returns the controls of a job of `schedule` or `once`, which may run in other processes.
   * @example
   * await client.job('nightly').pause({ for: '2h', why: 'migration' });
   */
  job(name: string): JobControl {
    return new JobControl(this.clientContext, name, formatIdentity(this.#locks.identify({})));
  }

  /**
   * Lists the jobs of `schedule` and `once` in the client's namespace, sorted by name, except those that were
   * unscheduled.
   * @example
   * const failed = (await client.listJobs({ prefix: 'tenant/' })).filter(({ status }) => status === 'failed');
   */
  listJobs(options: ListJobsOptions = {}): Promise<readonly JobSummary[]> {
    return listSummaries(this.clientContext, options);
  }

  /**
   * Divides `count` partitions evenly among the instances that call this with the same name, and runs `callback` for
   * each that this instance owns, until its signal aborts. A callback that fails is started again. Resolves when the
   * instance has joined. Rejects with `invalid_argument` if the name is in use with another count.
   * @example
   * await using tenants = await client.partitions('tenants', { count: 64 }, ({ partition, token, signal }) =>
   *   serveTenants(partition, { fence: token, signal }));
   */
  async partitions(name: string, options: PartitionsOptions, callback: PartitionCallback): Promise<Partitions> {
    const parts = { ...this.leaseParts, watchPool: this.watchPool, locks: this.#locks };
    return await Partitions.open(parts, parsePartitionsRequest(name, options), callback);
  }

  /**
   * Lists the groups of partitions in the client's namespace, with their instances and what is unowned or failing.
   * @example
   * const [tenants] = await client.listPartitions({ group: 'tenants' });
   * tenants?.instances.find(({ partitions }) => partitions.includes(12))?.host;
   */
  listPartitions(options: ListPartitionsOptions = {}): Promise<readonly PartitionGroup[]> {
    return listPartitions(this.clientContext, options);
  }

  /**
   * Iterates over the locks, semaphores and elections in use, including those of etcd's clients. It reads page by page
   * at one revision, and throws `compacted` if that revision is compacted meanwhile.
   * @example
   * for await (const { name, holders, waiters } of client.scanLocks({ prefix: 'invoice/' }))
   *   log.info(`${name}: held on ${holders[0]?.host}, ${waiters.length} waiting`);
   */
  scanLocks(options: ScanLocksOptions = {}): AsyncGenerator<LockInfo, void, undefined> {
    return scanLocks(this.leaseParts, options);
  }

  /**
   * Returns the election with this name, to campaign in or to observe. etcd's clients take every key under `<name>/`
   * for a candidate, so keep other keys elsewhere if they take part.
   */
  election(name: KeyLike, options: ElectionOptions = {}): Election {
    return new Election(this.#queueParts, this.#sessions, name, options);
  }

  /**
   * Puts a key that exists as long as this process is alive, and puts it again whenever it is lost. Resolves after the
   * first put. See `Registration`.
   */
  register(key: KeyLike, value: ValueLike, options?: RegisterSettings): Promise<Registration<ValueLike>>;
  register<T>(key: KeyLike, value: T, options: RegisterSettings & { codec: Codec<T> }): Promise<Registration<T>>;
  register<T>(
    key: KeyLike,
    value: T,
    { codec, ...settings }: RegisterSettings & { codec?: Codec<T> } = {},
  ): Promise<Registration<T>> {
    const spec = { keyOf: () => key, encode: (next: T) => encodeValue(next, codec), value };
    return Registration.open(this.#registrationParts(), spec, settings);
  }

  /** Returns a service registry, in which services register their instances and discover others. See `Registry`. */
  registry(options: RegistryOptions = {}): Registry {
    return new Registry(this.#registrationParts(), options);
  }

  /**
   * Closes the client; pending calls fail with `closed`. Removes its waiters from their queues and revokes its idle
   * sessions, which takes at most a second. Leases, and locks that are still held, remain until their TTL expires,
   * because the work under them may still be running.
   */
  async close(): Promise<void> {
    if (!this.#closed.signal.aborted) this.#closing = this.#close();
    await this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** `args` are the options and the callback, both optional, which `checkMethods` has checked. */
  #lock(
    method: Omit<LockCall, 'options'>,
    name: KeyLike | readonly string[],
    args: readonly unknown[],
  ): Promise<unknown> {
    const [options = {}, callback] = (typeof args[0] === 'function' ? [{}, args[0]] : args) as LockArguments;
    return this.#locks.run({ ...method, options }, name, callback);
  }

  async #close(): Promise<void> {
    const keys = this.#queueParts.cleanup.tracked;
    const { idleLeases } = this.#sessions;
    this.#closed.abort();
    if (keys.length > 0 || idleLeases.length > 0) {
      const calls = this.#closingCalls;
      const revokes = idleLeases.map((ID) => calls.call('leaseRevoke', { ID }, { kind: 'once', isUrgent: true }));
      const cleaned = Promise.allSettled([deleteKeys(calls, keys, closeMsMax), ...revokes]).then(() => {});
      // The simulated clock of a `TestCluster` must be advanced, or these calls would never end.
      await (this.clientContext.clock.advanceUntil?.(cleaned, closeMsMax) ?? cleaned);
    }
    this.#balancer.close();
  }

  #registrationParts(): RegistrationParts {
    return { ...this.leaseParts, watchPool: this.watchPool, starting: this.#startingRegistrations };
  }
}

checkMethods(Client.prototype, [
  'await client.get(key, { codec, revision, serializable, timeout, signal }?)',
  `await client.list(range, { ${listOptions}, timeout, signal }?)`,
  'await client.count(range, { revision, serializable, withLocks, codec, timeout, signal }?)',
  'for await (const kv of client.scan(range, { codec, pageSize, keysOnly, revision, withLocks, timeout, signal }?))',
  'await client.put(key, value, { codec, lease, ttl, prevKv, ignoreValue, ignoreLease, timeout, signal }?)',
  'await client.delete(range, { codec, prevKv, withLocks, timeout, signal }?)',
  'await client.compact(revision, { physical, timeout, signal }?)',
  'client.txn().if(…).then(…).commit()',
  'for await (const event of client.watch(range, { codec, from, only, prevKv, progress, signal }?))',
  'await client.view(range, codec?, { pageSize, withLocks, timeout, signal }?)',
  'await client.members({ timeout, signal }?)',
  'await client.session({ ttl, exact, id, label, timeout, signal }?)',
  'for await (const lock of client.scanLocks({ prefix, pageSize, timeout, signal }?))',
  'client.election(name, { session, ttl }?)',
  'await client.register(key, value, { codec, session, ttl, timeout, signal }?)',
  'client.registry({ format, prefix, ttl }?)',
  'client.job(job)',
  'await client.listJobs({ prefix, timeout, signal }?)',
  unlockUsage,
  onceUsage,
  partitionsUsage,
  'await client.listPartitions({ group, timeout, signal }?)',
  scheduleUsage,
  ...['lock(names', 'tryLock(names', 'readLock(name', 'tryReadLock(name'].flatMap((start) => [
    `await client.${start}, { ttl, timeout, signal, session, label, maxHold }?, callback?)`,
    `await client.${start}, callback)`,
  ]),
  ...['semaphore', 'trySemaphore'].map(
    (method) =>
      `await client.${method}(name, { limit, slot, ttl, timeout, signal, session, label, maxHold }, callback?)`,
  ),
]);
