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
 * Whenever the monitor may have missed something, it ends the cycle, and so reads again. It finds such cases by
 * comparing tokens with revisions: a waiter's *token* is the revision that created its key, so a read at that revision
 * or a later one has seen the key.
 * Invariants: F8 (semaphores respect their limit), F9 (lock modes exclude each other), V9 (lock waiters eventually
 * acquire), V14 (unused locks are granted).
 */
import type { KeyValue } from '../../proto/generated/messages.ts';
import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import type { ClientContext } from '../context.ts';
import { LeaseError } from '../errors.ts';
import { formatParticipants } from '../listing/format.ts';
import { decodeIdentity } from '../listing/identity.ts';
import { isTransient } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';
import { type KeyRange, keyId, type WireRange, withoutNamespace } from '../values.ts';
import type { WatchEvent } from '../watch/events.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Watch } from '../watch/watch.ts';
import type { BlockerChecks } from './blocker-checks.ts';
import { exclusive, findBlockers, type Mode, nearDistance, type Predecessors, parseMode } from './mode.ts';
import { type Front, type QueueView, readQueue } from './queue-reads.ts';
import type { QueueKey, Revisions } from './queue-txns.ts';

/** A request whose key is in the queue. */
export interface QueuedRequest extends QueueKey {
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

interface Cycle {
  /** The client's oldest waiter when the cycle began. */
  readonly oldest: Waiter;
  /** Ends its read and its watches. */
  readonly stop: AbortController;
  phase: 'reading' | 'near' | 'far';
  /** The revision of its read; 0 until then. */
  revision: bigint;
}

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
  readonly #parts: MonitorParts;
  readonly #queue: WireRange;
  readonly #onEmpty: () => void;
  /** By `#id`. */
  readonly #waiters = new Map<string, Waiter>();
  /** The oldest keys of the queue, in order, by `#id`. It has every key that is older than its last. */
  #front = new Map<string, KeyValue>();
  /** When `#front` was read, in monotonic ms. */
  #frontReadMs = 0;
  /** In a far cycle, the oldest waiter's key and those just ahead of it, oldest first. Only for `predecessors`. */
  #nearest: readonly Uint8Array[] = [];
  /**
   * How many more keys the next read lists. A read lock can have any number of holders, so a waiter can hold it
   * although its key lies beyond `#front`. Suppose that 1,000 read locks of other clients are ahead of 50 of this one.
   * A read lists about 50 keys, none of them this client's, and `#followOldest` hands over to only one waiter. So that
   * this does not take 50 cycles, each such cycle adds twice the length of its list to the next.
   */
  #extraLength = 0;
  #cycle: Cycle | undefined;
  #isRunning = false;

  constructor(parts: MonitorParts, queue: WireRange, onEmpty: () => void) {
    this.#parts = parts;
    this.#queue = queue;
    this.#onEmpty = onEmpty;
  }

  /** Rejects with the signal's reason, with `lease_lost` if the key is deleted, or with a permanent error. */
  waitForLock(request: QueuedRequest, signal: AbortSignal): Promise<Revisions> {
    return new Promise((resolve, reject) => {
      const id = this.#id(request.key);
      const waiter: Waiter = { ...request, id, resolve, reject, unsubscribe: () => {}, ownWatch: undefined };
      this.#waiters.set(id, waiter);
      if (this.#isRunning) this.#joinCycle(waiter);
      else void inBackground(() => this.#run());
      waiter.unsubscribe = onAbort(signal, () => this.#fail(waiter, signal.reason));
    });
  }

  #joinCycle(waiter: Waiter): void {
    // The response that created this key can arrive after a read that has listed it. The key may have been first in
    // that list, in which case no deletion will follow to wake its waiter. So the queue is read again. If the
    // cycle's read is still pending, its revision is 0, and `#runCycle` will find this waiter among the others.
    if (waiter.token <= (this.#cycle?.revision ?? 0n)) this.#endCycle();
    else if (this.#cycle?.phase === 'far') this.#watchOwnKey(waiter);
  }

  /** Whether the key was among the oldest at the last read, and is not known to be deleted (own-lock-waits.ts). */
  isAtFront(key: Uint8Array): boolean {
    return this.#front.has(this.#id(key));
  }

  /** Returns the known keys ahead of a waiter. own-lock-waits.ts uses them to find one that waits for its own lock. */
  predecessors({ key, mode }: QueueKey): Predecessors {
    const known = this.#nearest.length > 0 ? this.#nearest : [...this.#front.values()].map((kv) => kv.key);
    const own = known.findIndex((each) => Buffer.compare(each, key) === 0);
    const older = (own < 0 ? known : known.slice(0, own)).toReversed();
    // An exclusive lock treats all keys alike.
    const hasOwnMode = (each: Uint8Array): boolean => mode.tag === exclusive.tag || this.#mode(each).tag === mode.tag;
    return { sameMode: older.filter(hasOwnMode), otherMode: older.find((each) => !hasOwnMode(each)) };
  }

  /** Names the holders for a timeout's message, without a call. Only a near cycle knows that they still hold. */
  describeHolders(): string {
    const front = [...this.#front.values()];
    const [first] = front;
    if (first === undefined) return 'earlier requests were still in its queue';
    const { tag, capacity } = this.#mode(first.key);
    const end = front.findIndex(({ key }, index) => index >= capacity || this.#mode(key).tag !== tag);
    const holders = formatParticipants(
      front.slice(0, end < 0 ? undefined : end).map(({ value, lease }) => ({ ...decodeIdentity(value), lease })),
    );
    if (this.#cycle?.phase === 'near') return `it is held by ${holders}`;
    const agoMs = Math.round(this.#parts.context.clock.monotonicMs() - this.#frontReadMs);
    return `earlier requests were still in its queue; ${agoMs} ms ago it was held by ${holders}`;
  }

  /** Runs one cycle after another while there are waiters. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    // One response often creates the keys of many waiters. They all join before the first read, and so share it.
    await undefined;
    while (this.#waiters.size > 0) {
      let oldest = this.#waiters.values().next().value as Waiter;
      for (const waiter of this.#waiters.values()) if (waiter.token < oldest.token) oldest = waiter;
      const cycle: Cycle = { oldest, stop: new AbortController(), phase: 'reading', revision: 0n };
      this.#cycle = cycle;
      try {
        await this.#runCycle(cycle);
      } catch (error) {
        // Outages are retried, so this error is permanent, such as a missing permission. It would strike every waiter.
        if (!cycle.stop.signal.aborted) for (const waiter of [...this.#waiters.values()]) this.#fail(waiter, error);
      }
      this.#endCycle();
    }
    this.#onEmpty();
  }

  #endCycle(): void {
    this.#cycle?.stop.abort(cycleEnded);
    this.#cycle = undefined;
  }

  async #runCycle(cycle: Cycle): Promise<void> {
    const view = await this.#read(cycle);
    if (this.#cycle !== cycle) return;
    cycle.revision = view.front.revision;
    this.#setFront(view.front);
    const nearWaiter = this.#handOverAtFront(cycle.revision);
    if (nearWaiter === undefined) await this.#followOldest(cycle, view);
    else await this.#followFront(cycle, nearWaiter);
  }

  /**
   * Runs if no waiter is near the front. `view` has the key of the cycle's oldest waiter (`own`), and those just ahead
   * of it, newest first. They show whether it holds the lock, or what to watch. That waiter may have got the lock or
   * failed earlier in this cycle, and `#handOver` and `#fail` then have no effect.
   */
  async #followOldest(cycle: Cycle, view: QueueView): Promise<void> {
    const { oldest } = cycle;
    if (view.own === undefined) return this.#fail(oldest, keyDeletedError());
    const blockers = findBlockers(oldest.mode, view);
    const holdsLock = blockers === undefined;
    if (holdsLock) {
      // `#handOverAtFront` has served the holders in the list.
      const liesBeyondList = this.#waiters.has(oldest.id);
      if (liesBeyondList) this.#extraLength = 2 * view.front.kvs.length;
      return this.#handOver(oldest, view.own);
    }
    this.#extraLength = 0;
    // If it has left during the read, or an older waiter has joined, these are the wrong keys to watch.
    if (!this.#waiters.has(oldest.id) || [...this.#waiters.values()].some(({ token }) => token < oldest.token)) return;
    this.#nearest = [...(view.otherMode ? [view.otherMode] : []), ...view.sameMode.toReversed(), oldest.key];
    await this.#waitForDeletion(cycle, blockers);
  }

  async #read({ oldest, stop: { signal } }: Cycle): Promise<QueueView> {
    const { context } = this.#parts;
    // The number of a read lock's holders is unknown. `#extraLength` makes up for it if there are more.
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

  /** Stores the list. A waiter whose key is old enough to be in it, and is not, has lost its key. */
  #setFront({ kvs, completeThrough }: Front): void {
    this.#front = new Map(kvs.map((kv) => [this.#id(kv.key), kv]));
    this.#frontReadMs = this.confirmedMs;
    this.#nearest = [];
    for (const waiter of this.#waiters.values()) {
      if (waiter.token > completeThrough || this.#front.get(waiter.id)?.createRevision === waiter.token) continue;
      this.#fail(waiter, keyDeletedError());
    }
  }

  /**
   * Hands the lock over to this client's waiters that are holders at `revision`, and returns its next waiter if that is
   * near the front. The holders are the first key, and those directly behind it with its mode, up to the capacity.
   */
  #handOverAtFront(revision: bigint): Waiter | undefined {
    let [holderCount, waitingCount] = [0, 0];
    let holdersTag = '';
    for (const [id, { key, createRevision, modRevision }] of this.#front) {
      const { tag, capacity } = this.#mode(key);
      const isHolder = waitingCount === 0 && (holderCount === 0 || (tag === holdersTag && holderCount < capacity));
      const waiter = this.#waiters.get(id);
      if (waiter?.token === createRevision) {
        if (!isHolder) return waitingCount < nearDistance(waiter.mode) ? waiter : undefined;
        this.#handOver(waiter, { token: createRevision, modRevision, revision });
      }
      if (isHolder) [holderCount, holdersTag] = [holderCount + 1, tag];
      else waitingCount++;
    }
    return undefined;
  }

  /** Waits near the front: applies the queue's deletions to `#front`, until no waiter is near or the cycle ends. */
  async #followFront(cycle: Cycle, next: Waiter): Promise<void> {
    cycle.phase = 'near';
    this.#extraLength = 0;
    // If the deletion of this waiter's own key went unnoticed, the cycle would keep waiting for it, and never examine
    // the client's next waiter. So that key is checked along with the older ones.
    const blockers = [...this.#front.values()].filter((kv) => kv.createRevision <= next.token).map((kv) => kv.key);
    this.#checkBlockers(cycle, blockers);
    const watch = this.#watch({ prefix: this.#stripNamespace(this.#queue.key) }, cycle.revision, cycle.stop.signal);
    // One revocation can delete a holder's key and then a waiter's. Between those two events, the waiter would seem to
    // hold the lock. A batch of events ends with a whole revision, so the lock is handed over only at the end of one.
    for (
      let events = await watch.batch();
      events !== undefined && this.#cycle === cycle;
      events = await watch.batch()
    ) {
      for (const event of events) {
        // Any other event is a resync: the history was compacted, so deletions may have been missed.
        if (event.type !== 'delete') return;
        const id = keyId(event.key);
        this.#front.delete(id);
        const waiter = this.#waiters.get(id);
        if (waiter !== undefined && event.revision > waiter.token) this.#fail(waiter, keyDeletedError());
      }
      if (this.#handOverAtFront((events.at(-1) as WatchEvent).revision) === undefined) return;
    }
  }

  /** Waits far from the front: resolves when one of the blockers may have been deleted. */
  async #waitForDeletion(cycle: Cycle, blockers: readonly Uint8Array[]): Promise<void> {
    cycle.phase = 'far';
    this.#checkBlockers(cycle, blockers);
    for (const waiter of this.#waiters.values()) this.#watchOwnKey(waiter);
    const { revision, stop } = cycle;
    await Promise.race(blockers.map((key) => this.#watch(this.#stripNamespace(key), revision, stop.signal).batch()));
  }

  /**
   * A watch on a member that lags is silent, as is one whose keys still exist. The waiter could then hold the lock
   * without knowing it. So these keys are also read periodically, and the cycle ends if one is missing (V14).
   */
  #checkBlockers({ revision, stop }: Cycle, blockers: readonly Uint8Array[]): void {
    const { context, blockerChecks } = this.#parts;
    const onChecked = (isBlocked: boolean): void => {
      if (isBlocked) this.confirmedMs = context.clock.monotonicMs();
      else stop.abort(cycleEnded);
    };
    onAbort(stop.signal, blockerChecks.add({ blockers, revision, onChecked }));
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
    const cycle = this.#cycle;
    if (!this.#remove(waiter)) return;
    waiter.reject(error);
    // A far cycle watches the blockers of this waiter only, so it must end. A near one will see the deletion of this
    // waiter's key, and then examine the next.
    if (this.#waiters.size === 0 || (cycle?.oldest === waiter && cycle.phase === 'far')) this.#endCycle();
  }

  #remove(waiter: Waiter): boolean {
    if (this.#waiters.get(waiter.id) !== waiter) return false;
    this.#waiters.delete(waiter.id);
    waiter.unsubscribe();
    waiter.ownWatch?.close();
    return true;
  }

  /** Identifies a key as watch events name it. */
  #id(key: Uint8Array): string {
    return keyId(this.#stripNamespace(key));
  }

  #mode(key: Uint8Array): Mode {
    return parseMode(key.subarray(this.#queue.key.length));
  }

  #stripNamespace(key: Uint8Array): Uint8Array {
    return withoutNamespace(key, this.#parts.context.namespace);
  }
}

export function keyDeletedError(): LeaseError {
  return new LeaseError('lease_lost', "the waiter's key was deleted, or its lease was revoked");
}
