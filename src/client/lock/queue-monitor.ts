/**
 * Tells the waiters of one client in one lock's queue when they hold the lock (docs/internals/client.md). Keys get
 * the lock in order, so only the client's oldest waiter determines what is read and watched. Its *blockers* are older
 * keys whose deletion it awaits. It is *near* the front if only a few keys wait ahead of it (`nearDistance`).
 *
 * If every waiting client watched the whole queue, each release would cost an event per client. If each watched only
 * the key ahead of it, every hand-off would need a further read. So the monitor works in *cycles*. Each begins with a
 * linearizable read of the front of the queue, and then waits in one of two ways:
 *
 * - Near the front, one watch on the whole queue keeps that list exact. The event that removes a waiter's last blocker
 *   hands the lock over to it, with no further call.
 * - Far from the front, it watches a few keys some places ahead. When one is deleted, the next cycle begins.
 *
 * Whenever the monitor may have missed something, it ends the cycle, and so reads again.
 * Invariants: F8 (semaphores respect their limit), F9 (lock modes exclude each other), V9 (lock waiters eventually
 * acquire), V14 (unused locks are granted).
 */
import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import type { ClientContext } from '../context.ts';
import { LeaseError } from '../errors.ts';
import { isTransient } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';
import { type KeyRange, keyId, type WireRange, withoutNamespace } from '../values.ts';
import type { WatchEvent } from '../watch/events.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Watch } from '../watch/watch.ts';
import type { BlockerChecks } from './blocker-checks.ts';
import { KnownKeys } from './known-keys.ts';
import { findBlockers, nearDistance } from './mode.ts';
import { type Front, type QueueView, readQueue } from './queue-reads.ts';
import type { QueueKey, Revisions } from './queue-txns.ts';

/** A request whose key is in the queue. */
export interface QueuedRequest extends QueueKey {
  /** The revision that created its key. */
  readonly token: bigint;
  /** Names the lock or election in warnings. */
  readonly subject: string;
}

interface Waiter extends QueuedRequest {
  readonly id: string;
  readonly resolve: (revisions: Revisions) => void;
  readonly reject: (error: unknown) => void;
  unsubscribe: () => void;
  /** Opened when no watch on the whole queue would show the deletion of its key. */
  ownWatch: Watch | undefined;
}

interface MonitorParts {
  readonly context: ClientContext;
  readonly watchPool: WatchStreamPool;
  readonly blockerChecks: BlockerChecks;
}

/** `stop` ends the read and the watches of the cycle. `revision` is that of its read. */
type Phase =
  | { readonly type: 'notStarted' | 'betweenCycles' }
  | { readonly type: 'reading'; readonly stop: AbortController }
  | { readonly type: 'near'; readonly stop: AbortController; readonly revision: bigint }
  | { readonly type: 'far'; readonly stop: AbortController; readonly revision: bigint; readonly waiter: Waiter };

const notStarted: Phase = { type: 'notStarted' };
const betweenCycles: Phase = { type: 'betweenCycles' };

/** The most waiters of the client that one read covers. */
const listedWaitersMax = 1_024;
/** The reason is not used, and the default one is expensive to create. */
const cycleEnded = 'the cycle has ended';

/** The monitors of one client. Each exists while it has waiters. */
export class QueueMonitors {
  readonly #parts: MonitorParts;
  readonly #monitors = new Map<string, QueueMonitor>();

  constructor(parts: MonitorParts) {
    this.#parts = parts;
  }

  hasWaiters(queue: WireRange): boolean {
    return this.#monitors.size > 0 && this.#monitors.has(keyId(queue.key));
  }

  /** Call `waitForLock` on the result at once. A monitor is removed only when its last waiter has gone. */
  of(queue: WireRange): QueueMonitor {
    const id = keyId(queue.key);
    const monitor = this.#monitors.get(id) ?? new QueueMonitor(this.#parts, queue, () => this.#monitors.delete(id));
    this.#monitors.set(id, monitor);
    return monitor;
  }
}

export class QueueMonitor {
  /** When a read last showed that the waiters are blocked, in monotonic ms. A `Candidate` gives up if that is old. */
  confirmedMs = Number.NEGATIVE_INFINITY;
  /** The error of the last read, if it failed. A waiter that times out reports it as the reason. */
  failure: LeaseError | undefined;
  readonly known: KnownKeys;
  readonly #parts: MonitorParts;
  readonly #queue: WireRange;
  readonly #onEmpty: () => void;
  /** By `KnownKeys.idOf`. */
  readonly #waiters = new Map<string, Waiter>();
  #phase = notStarted;
  /** After a waiter held the lock beyond the list, others may too. Reads are longer by this until one has to wait. */
  #extraLength = 0;

  constructor(parts: MonitorParts, queue: WireRange, onEmpty: () => void) {
    this.#parts = parts;
    this.#queue = queue;
    this.known = new KnownKeys(parts.context, queue);
    this.#onEmpty = onEmpty;
  }

  /** Rejects with the signal's reason, with `lease_lost` if the key is deleted, or with a permanent error. */
  waitForLock(request: QueuedRequest, signal: AbortSignal): Promise<Revisions> {
    return new Promise((resolve, reject) => {
      const id = this.known.idOf(request.key);
      const waiter: Waiter = { ...request, id, resolve, reject, unsubscribe: () => {}, ownWatch: undefined };
      this.#waiters.set(id, waiter);
      this.#onJoined(waiter);
      waiter.unsubscribe = onAbort(signal, () => this.#fail(waiter, signal.reason));
    });
  }

  /** Names the holders for a timeout's message, without a call. */
  describeHolders(): string {
    return this.known.describeHolders(this.#phase.type === 'near');
  }

  /** Runs one cycle after another while there are waiters. */
  async #run(): Promise<void> {
    this.#phase = betweenCycles;
    // One response often creates the keys of many waiters. They all join before the first read, and so share it.
    await undefined;
    while (this.#waiters.size > 0) {
      const stop = new AbortController();
      try {
        await this.#runCycle(stop);
      } catch (error) {
        // Outages are retried, so this error is permanent, such as a missing permission. It would strike every waiter.
        if (!stop.signal.aborted) for (const waiter of [...this.#waiters.values()]) this.#fail(waiter, error);
      }
      this.#endCycle();
    }
    this.#onEmpty();
  }

  /** Any return or throw ends the cycle, and `#run` then reads again for the waiters that remain. */
  async #runCycle(stop: AbortController): Promise<void> {
    this.#phase = { type: 'reading', stop };
    const oldest = this.#oldestWaiter();
    const view = await this.#read(oldest, stop.signal);
    if (stop.signal.aborted) return;
    const { kvs, revision } = view.front;
    this.known.reset(kvs);
    this.#failMissingWaiters(view.front);
    this.#handOverAtFront(revision);
    const nearWaiter = this.#findNearWaiter();
    if (nearWaiter !== undefined) await this.#waitNear(stop, nearWaiter, revision);
    else if (this.#isWaiting(oldest)) await this.#serveFarWaiter(stop, oldest, view);
  }

  /** No waiter is near the front. `view` also describes the place of `waiter`, the oldest when the read began. */
  async #serveFarWaiter(stop: AbortController, waiter: Waiter, view: QueueView): Promise<void> {
    if (view.own === undefined) return this.#fail(waiter, keyDeletedError());
    const blockers = findBlockers(waiter.mode, view);
    if (blockers === undefined) {
      // It holds the lock although its key lies beyond the list, as behind 1,000 read locks of other clients.
      this.#extraLength = 2 * view.front.kvs.length;
      return this.#handOver(waiter, view.own);
    }
    this.#extraLength = 0;
    // An older waiter may have joined during the read. Its turn comes first, and these blockers would not show it.
    if (this.#oldestWaiter() !== waiter) return;
    this.known.addFarWaiter(waiter.key, view);
    await this.#waitFar(stop, waiter, blockers, view.front.revision);
  }

  #endCycle(): void {
    const phase = this.#phase;
    this.#phase = betweenCycles;
    if ('stop' in phase) phase.stop.abort(cycleEnded);
  }

  #onJoined(waiter: Waiter): void {
    const phase = this.#phase;
    if (phase.type === 'notStarted') void inBackground(() => this.#run());
    // Until a cycle waits, `#runCycle` will still find this waiter among the others.
    if (phase.type !== 'near' && phase.type !== 'far') return;
    // The response that created this key can arrive after a read that has listed it. The key may have been first in
    // that list, in which case no deletion will follow to wake its waiter. So the queue is read again.
    if (wasCreatedBy(waiter, phase.revision)) this.#endCycle();
    // A newer key is behind the waiters of this cycle, so a later cycle serves it. Only its deletion matters now.
    else if (phase.type === 'far') this.#watchOwnKey(waiter);
  }

  #onFailed(waiter: Waiter): void {
    // A far cycle watches the blockers of one waiter only, so it must end with that waiter. A near one will see the
    // deletion of the waiter's key, and then examine the next.
    if (this.#waiters.size === 0 || (this.#phase.type === 'far' && this.#phase.waiter === waiter)) this.#endCycle();
  }

  #isWaiting(waiter: Waiter): boolean {
    return this.#waiters.get(waiter.id) === waiter;
  }

  /** There must be a waiter. */
  #oldestWaiter(): Waiter {
    return this.#waiters.values().reduce((oldest, waiter) => (waiter.token < oldest.token ? waiter : oldest));
  }

  async #read(oldest: Waiter, signal: AbortSignal): Promise<QueueView> {
    const { context } = this.#parts;
    // The number of a read lock's holders is unknown.
    const holderCount = Number.isFinite(oldest.mode.capacity) ? oldest.mode.capacity : 1;
    // The list covers the holders, the places that count as near, and this client's other waiters behind them.
    const length =
      holderCount + nearDistance(oldest.mode) + Math.min(this.#waiters.size, listedWaitersMax) + this.#extraLength;
    const shouldRetry = (error: unknown): error is LeaseError => {
      if (isTransient(error)) this.failure = error;
      return isTransient(error);
    };
    const view = await retryOutages(context, { subject: oldest.subject, signal, shouldRetry }, () =>
      readQueue(context, oldest, length, signal),
    );
    this.failure = undefined;
    this.confirmedMs = context.clock.monotonicMs();
    return view;
  }

  /** A waiter whose key is old enough to be in the list, and is not, has lost its key. */
  #failMissingWaiters({ completeThrough }: Front): void {
    for (const waiter of this.#waiters.values()) {
      const isListed = this.known.front.get(waiter.id)?.createRevision === waiter.token;
      if (wasCreatedBy(waiter, completeThrough) && !isListed) this.#fail(waiter, keyDeletedError());
    }
  }

  /** Hands the lock over to this client's waiters that are holders at `revision`. */
  #handOverAtFront(revision: bigint): void {
    let holdersLeft = this.known.countHolders();
    for (const [id, { createRevision, modRevision }] of this.known.front) {
      if (holdersLeft-- === 0) return;
      const waiter = this.#waiterOf(id, createRevision);
      if (waiter !== undefined) this.#handOver(waiter, { token: createRevision, modRevision, revision });
    }
  }

  /** Returns this client's first waiter in the list, if it is near the front. */
  #findNearWaiter(): Waiter | undefined {
    let aheadCount = 0;
    for (const [id, { createRevision }] of this.known.front) {
      const waiter = this.#waiterOf(id, createRevision);
      if (waiter !== undefined) {
        return aheadCount - this.known.countHolders() < nearDistance(waiter.mode) ? waiter : undefined;
      }
      aheadCount++;
    }
    return undefined;
  }

  /** A key that was deleted and written again has the same ID, but is no longer the waiter's. */
  #waiterOf(id: string, createRevision: bigint): Waiter | undefined {
    const waiter = this.#waiters.get(id);
    return waiter?.token === createRevision ? waiter : undefined;
  }

  /** Applies the queue's deletions to the list, and hands the lock over, until no waiter is near or the cycle ends. */
  async #waitNear(stop: AbortController, nearWaiter: Waiter, revision: bigint): Promise<void> {
    const { signal } = stop;
    this.#phase = { type: 'near', stop, revision };
    this.#extraLength = 0;
    // Later waiters may have further blockers, which are not checked. So the key of `nearWaiter` is checked too: when
    // it leaves the queue, the check ends the cycle, and the next one checks the blockers of the next waiter.
    const checkedKeys = [...this.known.front.values()]
      .filter((kv) => kv.createRevision <= nearWaiter.token)
      .map((kv) => kv.key);
    this.#checkPeriodically(checkedKeys, revision, signal);
    const watch = this.#watch({ prefix: this.#stripNamespace(this.#queue.key) }, revision, signal);
    do {
      const events = await watch.batch();
      if (events === undefined || signal.aborted) return;
      for (const event of events) {
        // Any other event is a resync: the history was compacted, so deletions may have been missed.
        if (event.type !== 'delete') return;
        const id = keyId(event.key);
        this.known.delete(id);
        const waiter = this.#waiters.get(id);
        // The watch may lag, and report a deletion from before the waiter's key was written.
        if (waiter !== undefined && event.revision > waiter.token) this.#fail(waiter, keyDeletedError());
      }
      // One revocation can delete a holder's key and then a waiter's. Between those two events, the waiter would seem
      // to hold the lock. A batch of events ends with a whole revision, so the lock is handed over only after a batch.
      this.#handOverAtFront((events.at(-1) as WatchEvent).revision);
    } while (this.#findNearWaiter() !== undefined);
  }

  /** Resolves when one of the blockers may have been deleted. */
  async #waitFar(
    stop: AbortController,
    oldest: Waiter,
    blockers: readonly Uint8Array[],
    revision: bigint,
  ): Promise<void> {
    this.#phase = { type: 'far', stop, revision, waiter: oldest };
    this.#checkPeriodically(blockers, revision, stop.signal);
    for (const waiter of this.#waiters.values()) this.#watchOwnKey(waiter);
    await Promise.race(blockers.map((key) => this.#watch(this.#stripNamespace(key), revision, stop.signal).batch()));
  }

  /**
   * A watch on a member that lags is silent, as is one whose keys still exist. The waiter could then hold the lock
   * without knowing it. So these keys are also read periodically, and the cycle ends if one is missing (V14).
   */
  #checkPeriodically(blockers: readonly Uint8Array[], revision: bigint, signal: AbortSignal): void {
    const { context, blockerChecks } = this.#parts;
    const onChecked = (isBlocked: boolean): void => {
      if (isBlocked) this.confirmedMs = context.clock.monotonicMs();
      else if (!signal.aborted) this.#endCycle();
    };
    onAbort(signal, blockerChecks.add({ blockers, revision, onChecked }));
  }

  /** Far from the front, no other watch would tell a waiter that its own key was deleted. */
  #watchOwnKey(waiter: Waiter): void {
    if (waiter.ownWatch !== undefined) return;
    const watch = this.#watch(this.#stripNamespace(waiter.key), waiter.token, undefined);
    waiter.ownWatch = watch;
    const follow = async (): Promise<void> => {
      for await (const event of watch) {
        // The watch shows only deletions, and a resync with the key's present state after a compaction.
        const exists = event.type === 'resync' && event.items.some((kv) => kv.createRevision === waiter.token);
        if (!exists) this.#fail(waiter, keyDeletedError());
      }
    };
    follow().catch((error) => this.#fail(waiter, error));
  }

  #watch(range: KeyRange, afterRevision: bigint, signal: AbortSignal | undefined): Watch {
    return new Watch(this.#parts.watchPool, range, { from: afterRevision + 1n, only: 'delete', signal });
  }

  #handOver(waiter: Waiter, revisions: Revisions): void {
    this.#remove(waiter);
    waiter.resolve(revisions);
  }

  #fail(waiter: Waiter, error: unknown): void {
    if (!this.#remove(waiter)) return;
    waiter.reject(error);
    this.#onFailed(waiter);
  }

  #remove(waiter: Waiter): boolean {
    if (!this.#isWaiting(waiter)) return false;
    this.#waiters.delete(waiter.id);
    waiter.unsubscribe();
    waiter.ownWatch?.close();
    return true;
  }

  #stripNamespace(key: Uint8Array): Uint8Array {
    return withoutNamespace(key, this.#parts.context.namespace);
  }
}

/** Whether a read at `revision` has seen the waiter's key, unless that was deleted. */
function wasCreatedBy(waiter: Waiter, revision: bigint): boolean {
  return waiter.token <= revision;
}

export function keyDeletedError(): LeaseError {
  return new LeaseError('lease_lost', "the waiter's key was deleted, or its lease was revoked");
}
