/**
 * Tells the waiters of one client in one queue when they are admitted (docs/decisions/0072). Keys are admitted in
 * order, so only the client's oldest waiter determines what is read and watched.
 *
 * Each round begins with a linearizable read of the front of the queue. If a waiter is near the front, one watch on the
 * whole queue then keeps that list exact, and the deletion of its last blocker admits it with no further call.
 * Otherwise the round watches a few keys some places ahead of it, so that a release does not reach every client.
 * Invariants: F8 (semaphores respect their limit), F9 (lock modes exclude each other), V9 (lock waiters eventually
 * acquire), V14 (unused locks are granted).
 */
import type { KeyValue } from '../../proto/generated/messages.ts';
import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import type { Core } from '../core.ts';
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
import { findBlockers, type Mode, nearDistance, type Predecessors, parseMode } from './mode.ts';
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

interface MonitorContext {
  readonly core: Core;
  readonly watchPool: WatchStreamPool;
  readonly blockerChecks: BlockerChecks;
}

interface Round {
  readonly oldest: Waiter;
  readonly stop: AbortController;
  phase: 'reading' | 'near' | 'far';
  /** The revision of its read; 0 until then. */
  revision: bigint;
}

/** The most waiters of the client that one read covers. */
const listedWaitersMax = 1_024;
/** The reason is not used, and the default one is expensive to create. */
const roundEnded = 'the round has ended';

/** The monitors of one client. Each exists while it has waiters. */
export class QueueMonitors {
  readonly #context: MonitorContext;
  readonly #monitors = new Map<string, QueueMonitor>();

  constructor(context: MonitorContext) {
    this.#context = context;
  }

  hasWaiters(queue: WireRange): boolean {
    return this.#monitors.size > 0 && this.#monitors.has(keyId(queue.key));
  }

  /** Call `waitForAdmission` on the result at once. */
  of(queue: WireRange): QueueMonitor {
    const id = keyId(queue.key);
    const monitor = this.#monitors.get(id) ?? new QueueMonitor(this.#context, queue, () => this.#monitors.delete(id));
    this.#monitors.set(id, monitor);
    return monitor;
  }
}

export class QueueMonitor {
  /** When a linearizable read last showed that the waiters are blocked, in monotonic ms. */
  confirmedMs = Number.NEGATIVE_INFINITY;
  /** The error of the last read, if it failed. */
  failure: LeaseError | undefined;
  readonly #context: MonitorContext;
  readonly #queue: WireRange;
  readonly #onEmpty: () => void;
  /** By `#id`. */
  readonly #waiters = new Map<string, Waiter>();
  /** The oldest keys of the queue, in order, by `#id`. It has every key that is older than its last. */
  #front = new Map<string, KeyValue>();
  /** When `#front` was read, in monotonic ms. */
  #frontReadMs = 0;
  /** In a far round, the oldest waiter's key and those just ahead of it, oldest first. */
  #nearest: readonly Uint8Array[] = [];
  /** Extends the list while readers are admitted beyond its end, or each of them would need a read of its own. */
  #extraLength = 0;
  #round: Round | undefined;
  #isRunning = false;

  constructor(context: MonitorContext, queue: WireRange, onEmpty: () => void) {
    this.#context = context;
    this.#queue = queue;
    this.#onEmpty = onEmpty;
  }

  /** Rejects with the signal's reason, with `lease_lost` if the key is deleted, or with a permanent error. */
  waitForAdmission(request: QueuedRequest, signal: AbortSignal): Promise<Revisions> {
    return new Promise((resolve, reject) => {
      const id = this.#id(request.key);
      const waiter: Waiter = { ...request, id, resolve, reject, unsubscribe: () => {}, ownWatch: undefined };
      this.#waiters.set(id, waiter);
      if (!this.#isRunning) void inBackground(() => this.#run());
      // The round was planned without a key that its read had already seen.
      else if (waiter.token <= (this.#round?.revision ?? 0n)) this.#endRound();
      else if (this.#round?.phase === 'far') this.#watchOwnKey(waiter);
      waiter.unsubscribe = onAbort(signal, () => this.#fail(waiter, signal.reason));
    });
  }

  /** Whether the key was among the oldest at the last read, and is not known to be deleted. */
  isAtFront(key: Uint8Array): boolean {
    return this.#front.has(this.#id(key));
  }

  /** Returns the known keys ahead of a waiter, for diagnostics. */
  predecessors({ key, mode }: QueueKey): Predecessors {
    const known = this.#nearest.length > 0 ? this.#nearest : [...this.#front.values()].map((kv) => kv.key);
    const own = known.findIndex((each) => Buffer.compare(each, key) === 0);
    const older = (own < 0 ? known : known.slice(0, own)).toReversed();
    const hasOwnMode = (each: Uint8Array): boolean => mode.tag === '' || this.#mode(each).tag === mode.tag;
    return { sameMode: older.filter(hasOwnMode), otherMode: older.find((each) => !hasOwnMode(each)) };
  }

  /** Names the holders for a timeout's message, without a call. Only a near round knows that they still hold. */
  describeHolders(): string {
    const front = [...this.#front.values()];
    const [first] = front;
    if (first === undefined) return 'earlier requests were still in its queue';
    const { tag, capacity } = this.#mode(first.key);
    const end = front.findIndex(({ key }, index) => index >= capacity || this.#mode(key).tag !== tag);
    const holders = formatParticipants(
      front.slice(0, end < 0 ? undefined : end).map(({ value, lease }) => ({ ...decodeIdentity(value), lease })),
    );
    if (this.#round?.phase === 'near') return `it is held by ${holders}`;
    const agoMs = Math.round(this.#context.core.clock.monotonicMs() - this.#frontReadMs);
    return `earlier requests were still in its queue; ${agoMs} ms ago it was held by ${holders}`;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    // Lets the other waiters of the same response join.
    await undefined;
    while (this.#waiters.size > 0) {
      let oldest = this.#waiters.values().next().value as Waiter;
      for (const waiter of this.#waiters.values()) if (waiter.token < oldest.token) oldest = waiter;
      const round: Round = { oldest, stop: new AbortController(), phase: 'reading', revision: 0n };
      this.#round = round;
      try {
        await this.#runRound(round);
      } catch (error) {
        // All waiters need the same permission.
        if (!round.stop.signal.aborted) for (const waiter of [...this.#waiters.values()]) this.#fail(waiter, error);
      }
      this.#endRound();
    }
    this.#onEmpty();
  }

  #endRound(): void {
    this.#round?.stop.abort(roundEnded);
    this.#round = undefined;
  }

  async #runRound(round: Round): Promise<void> {
    const { oldest } = round;
    const position = await this.#read(round);
    if (this.#round !== round) return;
    const { front, own } = position;
    round.revision = front.revision;
    this.#setFront(front);
    const next = this.#admitAtFront(front.revision);
    if (next !== undefined) return await this.#followFront(round, next);
    if (own === undefined) return this.#fail(oldest, keyDeletedError());
    const blockers = findBlockers(oldest.mode, position);
    if (blockers === undefined) {
      if (this.#waiters.has(oldest.id)) this.#extraLength = 2 * front.kvs.length;
      return this.#admit(oldest, own);
    }
    this.#extraLength = 0;
    // An older waiter has joined during the read, or this one has left.
    if (!this.#waiters.has(oldest.id) || [...this.#waiters.values()].some(({ token }) => token < oldest.token)) return;
    this.#nearest = [
      ...(position.otherMode ? [position.otherMode] : []),
      ...position.sameMode.toReversed(),
      oldest.key,
    ];
    await this.#waitForDeletion(round, blockers);
  }

  async #read({ oldest, stop: { signal } }: Round): Promise<QueueView> {
    const { core } = this.#context;
    const holderCount = Number.isFinite(oldest.mode.capacity) ? oldest.mode.capacity : 1;
    const length =
      holderCount + nearDistance(oldest.mode) + Math.min(this.#waiters.size, listedWaitersMax) + this.#extraLength;
    const shouldRetry = (error: unknown): error is LeaseError => {
      if (isTransient(error)) this.failure = error;
      return isTransient(error);
    };
    const view = await retryOutages(core, { subject: oldest.subject, signal, shouldRetry }, () =>
      readQueue(core, oldest, length, signal),
    );
    this.failure = undefined;
    this.confirmedMs = core.clock.monotonicMs();
    return view;
  }

  /** Also ends the waits whose keys should be in the list, and are not. */
  #setFront({ kvs, completeThrough }: Front): void {
    this.#front = new Map(kvs.map((kv) => [this.#id(kv.key), kv]));
    this.#frontReadMs = this.confirmedMs;
    this.#nearest = [];
    for (const waiter of this.#waiters.values()) {
      if (waiter.token > completeThrough || this.#front.get(waiter.id)?.createRevision === waiter.token) continue;
      this.#fail(waiter, keyDeletedError());
    }
  }

  /** Admits the waiters that hold the lock at `revision`. Returns the next one, if it is near the front. */
  #admitAtFront(revision: bigint): Waiter | undefined {
    let [holderCount, waitingCount] = [0, 0];
    let holdersTag = '';
    for (const [id, { key, createRevision, modRevision }] of this.#front) {
      const { tag, capacity } = this.#mode(key);
      const isHolder = waitingCount === 0 && (holderCount === 0 || (tag === holdersTag && holderCount < capacity));
      const waiter = this.#waiters.get(id);
      if (waiter?.token === createRevision) {
        if (!isHolder) return waitingCount < nearDistance(waiter.mode) ? waiter : undefined;
        this.#admit(waiter, { token: createRevision, modRevision, revision });
      }
      if (isHolder) [holderCount, holdersTag] = [holderCount + 1, tag];
      else waitingCount++;
    }
    return undefined;
  }

  /** Applies the queue's deletions to `#front`, while a waiter is near the front. */
  async #followFront(round: Round, next: Waiter): Promise<void> {
    round.phase = 'near';
    this.#extraLength = 0;
    // The waiter's own key counts too: if it leaves, the next one may be admitted.
    const blockers = [...this.#front.values()].filter((kv) => kv.createRevision <= next.token).map((kv) => kv.key);
    this.#checkBlockers(round, blockers);
    const watch = this.#watch({ prefix: this.#stripNamespace(this.#queue.key) }, round.revision, round.stop.signal);
    // A batch ends with a whole revision. That matters if one revocation deletes a waiter's key and its blocker.
    for (
      let events = await watch.batch();
      events !== undefined && this.#round === round;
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
      if (this.#admitAtFront((events.at(-1) as WatchEvent).revision) === undefined) return;
    }
  }

  /** Resolves when one of the blockers may have been deleted. */
  async #waitForDeletion(round: Round, blockers: readonly Uint8Array[]): Promise<void> {
    round.phase = 'far';
    this.#checkBlockers(round, blockers);
    for (const waiter of this.#waiters.values()) this.#watchOwnKey(waiter);
    const { revision, stop } = round;
    await Promise.race(blockers.map((key) => this.#watch(this.#stripNamespace(key), revision, stop.signal).batch()));
  }

  /** A silent watch proves nothing, so the round also ends if a periodic read misses one of these keys. */
  #checkBlockers({ revision, stop }: Round, blockers: readonly Uint8Array[]): void {
    const { core, blockerChecks } = this.#context;
    const onChecked = (isBlocked: boolean): void => {
      if (isBlocked) this.confirmedMs = core.clock.monotonicMs();
      else stop.abort(roundEnded);
    };
    onAbort(stop.signal, blockerChecks.add({ blockers, revision, onChecked }));
  }

  #watchOwnKey(waiter: Waiter): void {
    if (waiter.ownWatch !== undefined) return;
    const watch = this.#watch(this.#stripNamespace(waiter.key), waiter.token, undefined);
    waiter.ownWatch = watch;
    const follow = async (): Promise<void> => {
      for await (const event of watch) {
        const exists = event.type === 'resync' && event.items.some((kv) => kv.createRevision === waiter.token);
        if (!exists) this.#fail(waiter, keyDeletedError());
      }
    };
    follow().catch((error) => this.#fail(waiter, error));
  }

  #watch(range: KeyRange, afterRevision: bigint, signal: AbortSignal | undefined): Watch {
    return new Watch(this.#context.watchPool, range, { from: afterRevision + 1n, only: 'delete', signal });
  }

  #admit(waiter: Waiter, revisions: Revisions): void {
    this.#remove(waiter);
    waiter.resolve(revisions);
  }

  #fail(waiter: Waiter, error: unknown): void {
    const round = this.#round;
    if (!this.#remove(waiter)) return;
    waiter.reject(error);
    // A near round goes on: the deletion of this waiter's key makes it look at the next one.
    if (this.#waiters.size === 0 || (round?.oldest === waiter && round.phase === 'far')) this.#endRound();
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
    return withoutNamespace(key, this.#context.core.namespace);
  }
}

export function keyDeletedError(): LeaseError {
  return new LeaseError('lease_lost', "the waiter's key was deleted, or its lease was revoked");
}
