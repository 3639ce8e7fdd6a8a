/**
 * An instance's membership of a group of partitions, for as long as one lease lasts (docs/decisions/0076). Every
 * instance keeps its state in a key, and watches the keys of all instances. The oldest instance also writes the *plan*
 * (plan.ts) to its key, which gives each instance its *share* of the partitions. Each plan is derived from the last, so
 * the other instances remember it in case they become the oldest. For example, with four partitions:
 *
 *     key of A (the oldest)   its state, and the plan { A: [0, 1], B: [2, 3] }
 *     key of B                its state: whether it is new, and which partitions fail in it
 *
 * A `Member` is such a key, decoded. It is a member of the group, and has nothing to do with the cluster's members.
 *
 * A watch can miss changes without failing. So the instance also reads the keys every `checkIntervalMs`, and opens a
 * new view if that check finds a difference.
 * Invariants: V19 (all partitions are owned, in equal shares).
 */
import { withAnySignal } from '../abort.ts';
import { sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { LeaseError } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import type { KeyValue } from '../kv/results.ts';
import { decodeInstance, encodeInstance, type InstanceState, latestFailures } from '../listing/partition-keys.ts';
import { checkIntervalMs } from '../lock/blocker-checks.ts';
import type { Session } from '../lock/session.ts';
import { PauseDetector } from '../pause-detector.ts';
import { isAlarm, isTransient } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';
import { wireRange } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { View } from '../watch/view.ts';
import type { Health } from './health.ts';
import { instanceId, instanceKey, instancePrefix } from './layout.ts';
import { findUnanswered, type Member, type Newcomers } from './newcomers.ts';
import type { PartitionsRequest } from './options.ts';
import { decodePlan, type Plan, type Planner } from './plan.ts';

/** The state that an instance keeps when it loses its lease and joins again. */
export interface Instance {
  readonly context: ClientContext;
  readonly watchPool: WatchStreamPool;
  readonly request: PartitionsRequest;
  /** Knows this instance's state: whether it is *new* (has run for less than its TTL), and what fails in it. */
  readonly health: Health;
  /** Decides which new instances may be given partitions. They could be the restarts of a crashing process. */
  readonly newcomers: Newcomers;
  readonly planner: Planner;
  /** The last plan that it has seen; empty before the first. */
  plan: Plan;
}

/** `failures` maps each partition that any instance reports as failing to its number of consecutive failures. */
export type ShareListener = (partitions: readonly number[], failures: ReadonlyMap<number, number>) => void;

export class Membership {
  readonly #instance: Instance;
  readonly #session: Session;
  readonly #signal: AbortSignal;
  readonly #onShare: ShareListener;
  /** The decoded keys of the instances. */
  readonly #members = new WeakMap<KeyValue, Member>();
  /** The mod revision of the oldest instance's key when the plan was last taken from it. */
  #adoptedRevision = 0n;
  /** The mod revision of this instance's key that the last `#write` was to replace. */
  #replacedRevision = 0n;
  /**
   * The state to store in the key. If it followed `health` at once, every failure would cause a write. So it is updated
   * only at each check, and when the instance stops being new.
   */
  #state: InstanceState;

  /** The instance's key must have been put under the session. */
  constructor(instance: Instance, session: Session, signal: AbortSignal, onShare: ShareListener) {
    this.#instance = instance;
    this.#session = session;
    this.#signal = signal;
    this.#onShare = onShare;
    this.#state = instance.health.state();
  }

  /** Reports the instance's share in each plan. Rejects when the signal aborts, or the instance cannot take part. */
  async follow(): Promise<never> {
    const { watchPool, request } = this.#instance;
    const signal = this.#signal;
    for (;;) {
      const view = await this.#retry(() =>
        View.open<Uint8Array>(watchPool, { prefix: instancePrefix(request) }, undefined, { signal }),
      );
      try {
        await this.#followUntilStale(view);
      } finally {
        view.close();
      }
    }
  }

  /**
   * Calls `#update`, and sleeps until the first of these events. Returns if a check finds the view stale.
   *
   * - The view changes or fails.
   * - The planner's wait ends (`rebalanceAtMs`).
   * - The instance stops being new (`newUntilMs`), which its key must show.
   * - The next check is due (`checkAtMs`).
   */
  async #followUntilStale(view: View): Promise<void> {
    const { context, health } = this.#instance;
    const { clock } = context;
    let wakeUp = new AbortController();
    const wakeUpAtChanges = async (): Promise<void> => {
      for await (const _ of view.changes()) wakeUp.abort(null);
    };
    wakeUpAtChanges().catch(() => wakeUp.abort(null));
    let checkAtMs = clock.monotonicMs() + checkIntervalMs;
    for (;;) {
      this.#signal.throwIfAborted();
      if (view.failure !== undefined) throw view.failure;
      // A change during the update must not be missed. It aborts this new controller, and `sleep` then returns at once.
      wakeUp = new AbortController();
      const rebalanceAtMs = await this.#update(view);
      const newUntilMs = this.#state.isNew ? health.newUntilMs : Number.POSITIVE_INFINITY;
      const delayMs = Math.ceil(Math.min(rebalanceAtMs, newUntilMs, checkAtMs) - clock.monotonicMs());
      await withAnySignal([this.#signal, wakeUp.signal], (either) => sleep(clock, delayMs, either));

      const nowMs = clock.monotonicMs();
      const isCheckDue = nowMs >= checkAtMs;
      const isNoLongerNew = this.#state.isNew && nowMs >= health.newUntilMs;
      if (isCheckDue || isNoLongerNew) this.#state = health.state();
      if (!isCheckDue) continue;
      if (!(await this.#retry(() => this.#isCurrent(view)))) return;
      checkAtMs = clock.monotonicMs() + checkIntervalMs;
    }
  }

  /**
   * Adopts the stored plan, and brings the instance's own key up to date. After a join or a departure, the planner
   * may wait before it rebalances. Returns the monotonic time at which that wait ends, or infinity if there is none.
   */
  async #update(view: View): Promise<number> {
    const keys = view.entries().toSorted((a, b) => Number(a.createRevision - b.createRevision));
    const members = keys.map((kv) => this.#members.getOrInsertComputed(kv, () => this.#decode(kv)));
    const ownId = instanceId(this.#session.id);
    const ownIndex = members.findIndex(({ id }) => id === ownId);
    const [oldest, own] = [keys[0], keys[ownIndex]];
    if (oldest === undefined || own === undefined) {
      throw new LeaseError('lease_lost', "the instance's key was deleted, or its lease has ended");
    }
    if (oldest.modRevision !== this.#adoptedRevision) this.#adoptPlan(oldest, members, ownId);
    this.#instance.health.observe(members.toSpliced(ownIndex, 1));
    const { derive: deriveNextPlan, dueMs: rebalanceAtMs } = this.#informPlanner(members);
    // The view does not show the last write yet. Another write would compare the same old revision, and fail.
    if (own.modRevision === this.#replacedRevision) return rebalanceAtMs;
    const value = encodeInstance(this.#state, own === oldest ? deriveNextPlan() : undefined);
    // An instance that joins may be the restart of one that has crashed, and whose key remains. So the few that joined
    // just before it show that they are alive, by writing their keys even unchanged (newcomers.ts).
    const mustAnswer = findUnanswered(members).some(({ id }) => id === ownId);
    if (mustAnswer || Buffer.compare(value, own.bytes) !== 0) await this.#write(value, own);
    return rebalanceAtMs;
  }

  /** An instance that has just become the oldest has no plan in its key yet. The last plan then stays in force. */
  #adoptPlan(oldest: KeyValue, members: readonly Member[], ownId: string): void {
    const instance = this.#instance;
    this.#adoptedRevision = oldest.modRevision;
    instance.plan = decodePlan(oldest.bytes, instance.request.count) ?? instance.plan;
    this.#onShare(instance.plan.get(ownId) ?? [], latestFailures(members));
  }

  /**
   * `newcomers` and `planner` remember when each instance came or left. Every instance keeps them informed, so that it
   * can take over the planning. Only the oldest needs the next plan, so the result has a function that derives it.
   * While the planner waits, that plan replaces departed instances and moves failing partitions, but balances nothing.
   */
  #informPlanner(members: readonly Member[]): ReturnType<Planner['next']> {
    const { context, newcomers, planner, plan } = this.#instance;
    const nowMs = context.clock.monotonicMs();
    const eligible = newcomers.selectCandidates(members, plan, nowMs);
    return planner.next(plan, eligible, nowMs);
  }

  #decode({ keyText, bytes, createRevision, modRevision }: KeyValue): Member {
    const { request } = this.#instance;
    const id = keyText.slice(instancePrefix(request).length);
    return { ...decodeInstance(bytes, request.count), id, createRevision, modRevision };
  }

  /** Has no effect if the key has changed since it was seen. In both cases, the view reports a change. */
  async #write(value: Uint8Array, { modRevision }: KeyValue): Promise<void> {
    const { context, request } = this.#instance;
    const key = instanceKey(request, context.namespace, this.#session.id);
    const txn = {
      compare: [keyHas(key, 'modRevision', modRevision)],
      success: [{ requestPut: { key, value, ignoreLease: true } }],
    };
    await this.#retry(() => context.calls.call('txn', txn, { kind: 'repeatable' }, { signal: this.#signal }));
    this.#replacedRevision = modRevision;
  }

  /**
   * Whether the view has missed nothing. The read returns any key that was written after the view's revision, and the
   * number of keys, which reveals a deletion. The view can advance during the read, so both of its fields are taken
   * before. A change that is still on its way to the view counts as missed too, which only costs a new view.
   */
  async #isCurrent({ revision, size }: View): Promise<boolean> {
    const { context, request } = this.#instance;
    const range = wireRange({ prefix: instancePrefix(request) }, context.namespace);
    const missed = { ...range, minModRevision: revision + 1n, keysOnly: true };
    // An urgent call does not wait behind the application's reads.
    const urgentRead = { kind: 'read', isUrgent: true } as const;
    const { kvs, count } = await context.calls.call('range', missed, urgentRead, { signal: this.#signal });
    return kvs.length === 0 && Number(count) === size;
  }

  /**
   * Retries transient errors for the TTL or the client's timeout, whichever is longer, which covers any outage that the
   * lease survives. Renewals may work while other calls fail, and the instance would keep a share that it cannot work
   * on. So after that limit this rejects, and the instance leaves. There are two exceptions:
   *
   * - An alarm affects all instances alike, so it is retried until it ends.
   * - A call that times out while the event loop is blocked says nothing about the cluster, so the limit starts again.
   */
  async #retry<T>(action: () => Promise<T>): Promise<T> {
    const { context, request } = this.#instance;
    const limitMs = Math.max(this.#session.ttl, context.timeoutMs);
    const pauses = new PauseDetector(context.clock);
    let endMs = context.clock.monotonicMs() + limitMs;
    const shouldRetry = (error: unknown): error is LeaseError => {
      if (pauses.takePause()) endMs = context.clock.monotonicMs() + limitMs;
      return isTransient(error) && (isAlarm(error) || context.clock.monotonicMs() < endMs);
    };
    try {
      return await retryOutages(context, { subject: request.subject, signal: this.#signal, shouldRetry }, action);
    } finally {
      pauses.stop();
    }
  }
}
