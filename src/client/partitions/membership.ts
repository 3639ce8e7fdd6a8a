/**
 * An instance's membership of a group of partitions, for as long as one lease lasts (docs/decisions/0076). Every
 * instance keeps its state in a key, and watches the keys of all instances. The oldest instance also writes the *plan*
 * (plan.ts) to its key, which gives each instance its *share* of the partitions. Each plan is derived from the last, so
 * the other instances remember it in case they become the oldest.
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

  /** Calls `#update` at each change of the view, and when a timer is due. Returns if a check finds the view stale. */
  async #followUntilStale(view: View): Promise<void> {
    const { context, health } = this.#instance;
    const { clock } = context;
    let changed = new AbortController();
    const notify = async (): Promise<void> => {
      for await (const _ of view.changes()) changed.abort(null);
    };
    notify().catch(() => changed.abort(null));
    for (let checkMs = clock.monotonicMs() + checkIntervalMs; ;) {
      this.#signal.throwIfAborted();
      if (view.failure !== undefined) throw view.failure;
      changed = new AbortController();
      const planDueMs = await this.#update(view);
      const wakeMs = Math.min(checkMs, planDueMs, this.#state.isNew ? health.newUntilMs : checkMs);
      const delayMs = Math.ceil(wakeMs - clock.monotonicMs());
      await withAnySignal([this.#signal, changed.signal], (either) => sleep(clock, delayMs, either));
      const nowMs = clock.monotonicMs();
      if (nowMs >= checkMs || (this.#state.isNew && nowMs >= health.newUntilMs)) this.#state = health.state();
      if (nowMs < checkMs) continue;
      if (!(await this.#retry(() => this.#isCurrent(view)))) return;
      checkMs = clock.monotonicMs() + checkIntervalMs;
    }
  }

  /**
   * Adopts the stored plan, and brings the instance's own key up to date. After a join or a departure, the planner
   * may wait before it rebalances. Returns the monotonic time at which that wait ends, or infinity if there is none.
   */
  async #update(view: View): Promise<number> {
    const instance = this.#instance;
    const keys = view.entries().toSorted((a, b) => Number(a.createRevision - b.createRevision));
    const members = keys.map((kv) => this.#members.getOrInsertComputed(kv, () => this.#decode(kv)));
    const ownId = instanceId(this.#session.id);
    const ownIndex = members.findIndex(({ id }) => id === ownId);
    const [oldest, own] = [keys[0], keys[ownIndex]];
    if (oldest === undefined || own === undefined) {
      throw new LeaseError('lease_lost', "the instance's key was deleted, or its lease has ended");
    }
    if (oldest.modRevision !== this.#adoptedRevision) {
      this.#adoptedRevision = oldest.modRevision;
      instance.plan = decodePlan(oldest.bytes, instance.request.count) ?? instance.plan;
      this.#onShare(instance.plan.get(ownId) ?? [], latestFailures(members));
    }
    // Only the oldest instance writes a plan, but all keep their planner informed, so that any can take over.
    instance.health.observe(members.toSpliced(ownIndex, 1));
    const nowMs = instance.context.clock.monotonicMs();
    const candidates = instance.newcomers.selectCandidates(members, instance.plan, nowMs);
    const { derive, dueMs } = instance.planner.next(instance.plan, candidates, nowMs);
    // The view does not show the last write yet. Another write would compare the same old revision, and fail.
    if (own.modRevision === this.#replacedRevision) return dueMs;
    const value = encodeInstance(this.#state, own === oldest ? derive() : undefined);
    // After a join, some instances must show that they are alive by writing their keys, even unchanged (newcomers.ts).
    const mustAnswer = findUnanswered(members).some(({ id }) => id === ownId);
    if (mustAnswer || Buffer.compare(value, own.bytes) !== 0) await this.#write(value, own);
    return dueMs;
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
   * number of keys, which reveals a deletion.
   */
  async #isCurrent({ revision, size }: View): Promise<boolean> {
    const { context, request } = this.#instance;
    const range = wireRange({ prefix: instancePrefix(request) }, context.namespace);
    const missed = { ...range, minModRevision: revision + 1n, keysOnly: true };
    const plan = { kind: 'read', isUrgent: true } as const;
    const { kvs, count } = await context.calls.call('range', missed, plan, { signal: this.#signal });
    return kvs.length === 0 && Number(count) === size;
  }

  /**
   * Retries transient errors for the TTL or the client's timeout, whichever is longer, which covers any outage that the
   * lease survives. If only its renewals succeeded, an instance would keep a share that it cannot work on. So this then
   * rejects, and the instance leaves. There are two exceptions:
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
