/**
 * Implements `client.partitions`, which divides numbered partitions among the running *instances* of a program: the
 * *group* (docs/decisions/0076). This file has the life of one instance:
 *
 * 1. It joins, by putting a key under a new session, which is a lease that the client keeps alive.
 * 2. It takes part: membership.ts follows the group's keys to learn this instance's *share* of the partitions, and
 *    workers.ts runs the callback for each of them under a lock.
 * 3. It leaves, on `close` or when it cannot continue, as after the loss of its lease. Unless closed, it joins again.
 *
 * Invariants: V19 (all partitions are owned, in equal shares).
 */
import { inspect } from 'node:util';
import { onAbort, withAnySignal } from '../abort.ts';
import { retryBackoffMs } from '../backoff.ts';
import { closedError, hasCode, withFlags, wrapError } from '../errors.ts';
import type { LeaseParts } from '../lease/lease.ts';
import { encodeInstance } from '../listing/partition-keys.ts';
import type { Locks } from '../lock/locks.ts';
import { leaveTxn } from '../lock/queue-txns.ts';
import { openSession, type Session } from '../lock/session.ts';
import { Wait, type WaitOptions, waitToOpen } from '../lock/wait.ts';
import { repeatInBackground } from '../repeat.ts';
import { warn } from '../warnings.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Health } from './health.ts';
import { countConflictError, deniedError, instanceKey, joinTxn } from './layout.ts';
import { type InstanceParts, Membership, type ShareListener } from './membership.ts';
import { Newcomers } from './newcomers.ts';
import type { PartitionCallback, PartitionsRequest } from './options.ts';
import { noPlan, Planner } from './plan.ts';
import { Workers } from './workers.ts';

export interface PartitionsParts extends LeaseParts {
  readonly watchPool: WatchStreamPool;
  readonly locks: Locks;
}

/** This instance's part in a group of partitions. Created by `client.partitions`. */
export class Partitions implements AsyncDisposable {
  readonly #parts: PartitionsParts;
  readonly #request: PartitionsRequest;
  readonly #instance: InstanceParts;
  readonly #workers: Workers;
  readonly #closed = new AbortController();
  /** What `close` waits for: `#run`, and each `#leave` whose callbacks have not ended. None rejects. */
  readonly #tasks = new Set<Promise<void>>();

  private constructor(parts: PartitionsParts, request: PartitionsRequest, callback: PartitionCallback) {
    const { context, watchPool, locks } = parts;
    const planner = new Planner(request.count, request.rebalanceDelayMs);
    const report = (error: unknown, partition: number): void => this.#report(error, partition);
    const health = new Health(context.clock, locks.identify(request.options), request.ttlMs);
    const newcomers = new Newcomers(request.ttlMs);
    this.#parts = parts;
    this.#request = request;
    this.#instance = { context, watchPool, request, health, newcomers, planner, plan: noPlan };
    this.#workers = new Workers({ context, locks, request, callback, health, report });
  }

  /** @internal Use `client.partitions`. */
  static async open(
    parts: PartitionsParts,
    request: PartitionsRequest,
    callback: PartitionCallback,
  ): Promise<Partitions> {
    const partitions = new Partitions(parts, request, callback);
    const session = await partitions.#join(undefined, waitToOpen(parts.context, request));
    partitions.#instance.health.onJoined();
    partitions.#track(partitions.#run(session));
    return partitions;
  }

  /**
   * Aborts the signals of all callbacks, and resolves when they have ended. Each partition passes on as soon as its own
   * callback has. Called from a callback, it does not wait. Never rejects: if no member can be reached, the partitions
   * pass on after the TTL.
   */
  async close(): Promise<void> {
    this.#closed.abort(closedError('this instance'));
    // The tasks wait for the callbacks, so a callback would wait for itself.
    if (this.#workers.isInCallback) return;
    while (this.#tasks.size > 0) await Promise.all(this.#tasks);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #track(task: Promise<void>): void {
    const tracked = task.then(() => void this.#tasks.delete(tracked));
    this.#tasks.add(tracked);
  }

  /** Takes part under the first session, and under a new one after each loss, until the instance is closed. */
  async #run(first: Session): Promise<void> {
    const { clock, closed: clientClosed } = this.#parts.context;
    const { signal } = this.#closed;
    const unsubscribes = [clientClosed, this.#request.options.signal].map((each) =>
      onAbort(each, () => void this.close()),
    );
    let lastLease = first.id;
    let lastMessage: string | undefined;
    const report = (error: unknown): void => {
      lastMessage = wrapError(error).message;
      if (!signal.aborted) this.#report(error, undefined);
    };
    const joinAndTakePart = async (): Promise<'failed'> => {
      try {
        const session = await this.#join(lastLease, { signal });
        lastLease = session.id;
        await this.#takePart(session).catch(report);
      } catch (joinError) {
        // An error that prevents joining recurs at every attempt, and is reported only the first time.
        if (wrapError(joinError).message !== lastMessage) report(joinError);
      }
      return 'failed';
    };
    // This runs even after `close`, because the instance must leave the group.
    await this.#takePart(first).catch(report);
    // Taking part never ends by itself. So every end, also the first, counts as a failure, and a back-off follows.
    await repeatInBackground(clock, { signal, backoffMs: retryBackoffMs, failures: 1 }, joinAndTakePart);
    for (const unsubscribe of unsubscribes) unsubscribe();
  }

  /**
   * Puts the instance's key under a new session, and deletes the key that it had under `lastLease`. Rejects with
   * `invalid_argument` if the group has another number of partitions.
   */
  #join(lastLease: bigint | undefined, options: Omit<WaitOptions, 'subject'>): Promise<Session> {
    const { context } = this.#parts;
    const request = this.#request;
    const tryJoin = async (signal: AbortSignal): Promise<Session> => {
      const session = await openSession(this.#parts, { ttl: request.ttlMs, signal });
      try {
        const value = encodeInstance(this.#instance.health.state());
        const txn = joinTxn(request, context.namespace, session.id, lastLease, value);
        const response = await context.calls.call('txn', txn, { kind: 'repeatable' }, { signal });
        if (!response.succeeded) throw countConflictError(request, context.namespace, response);
        return session;
      } catch (error) {
        void session.close();
        if (hasCode(error, 'permission_denied')) throw deniedError(request, context.namespace, error);
        // The next attempt has a new lease, so it may succeed although this one has already ended.
        throw hasCode(error, 'lease_not_found') ? withFlags(error, { retryable: true }) : error;
      }
    };
    // Like a campaign in an election, a join keeps retrying while the cluster has an alarm.
    const waitOptions = { ...options, subject: request.subject, isCampaign: true };
    return Wait.run(context, waitOptions, (wait) => wait.retry(() => tryJoin(wait.signal)));
  }

  /** Works on the instance's share until it is closed or cannot continue, and then rejects with the reason. */
  #takePart(session: Session): Promise<never> {
    return withAnySignal([this.#closed.signal, session.signal], async (signal) => {
      const onShare: ShareListener = (share, failures) => this.#workers.assign(share, failures, session);
      // `follow` rejects only once its pending request has been cancelled. The callbacks must stop without that delay.
      const unsubscribe = onAbort(signal, () => void this.#workers.stopAll(signal.reason));
      try {
        return await new Membership(this.#instance, session, signal, onShare).follow();
      } catch (error) {
        const reason = signal.aborted ? signal.reason : error;
        // A callback may be slow to end, so the next join does not wait for this.
        this.#track(this.#leave(session, reason));
        throw reason;
      } finally {
        unsubscribe();
      }
    });
  }

  /**
   * Deletes the instance's key at once, so that the partitions get new owners, who queue for their locks. Those locks
   * are under the session, so it is closed only after the callbacks have ended.
   */
  async #leave(session: Session, reason: unknown): Promise<void> {
    const { calls, namespace } = this.#parts.context;
    const txn = leaveTxn(instanceKey(this.#request, namespace, session.id), /* token */ undefined);
    await Promise.allSettled([
      this.#workers.stopAll(reason),
      calls.call('txn', txn, { kind: 'repeatable', isUrgent: true }, {}),
    ]);
    await session.close();
  }

  #report(error: unknown, partition: number | undefined): void {
    const { subject, options } = this.#request;
    const source = partition === undefined ? `this instance joins ${subject} again` : `${subject}, number ${partition}`;
    const warnOfError = (): void => warn(`${source}: ${describe(error)}`);
    Promise.try(options.onError ?? warnOfError, error, { partition }).catch((thrown) =>
      warn(`${source}: ${describe(error)}; onError threw ${describe(thrown)}`),
    );
  }
}

function describe(error: unknown): string {
  return Error.isError(error) ? error.message : inspect(error);
}
