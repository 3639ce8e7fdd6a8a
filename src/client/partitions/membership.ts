/**
 * An instance's part in a group, for as long as one lease lasts (docs/decisions/0076). Every instance has a key, and
 * watches the keys of all. The oldest writes the plan into its own key, and the others remember it for their turn.
 * Invariants: V19 (all partitions are owned, in equal shares).
 */
import { withAnySignal } from '../abort.ts';
import { sleep } from '../clock.ts';
import type { Core } from '../core.ts';
import { LeaseError } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import type { KeyValue } from '../kv/results.ts';
import { checkIntervalMs } from '../lock/blocker-checks.ts';
import type { Session } from '../lock/session.ts';
import { PauseDetector } from '../pause-detector.ts';
import { isAlarm, isTransient } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';
import { wireRange } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { View } from '../watch/view.ts';
import { instanceId, instanceKey, instancePrefix } from './layout.ts';
import type { PartitionsRequest } from './options.ts';
import { decodePlan, encodePlan, type Plan, type Planner } from './plan.ts';

/** What outlasts a lease. */
export interface Instance {
  readonly core: Core;
  readonly watchPool: WatchStreamPool;
  readonly request: PartitionsRequest;
  readonly planner: Planner;
  /** The last plan that it has seen; empty before the first. */
  plan: Plan;
}

export class Membership {
  readonly #instance: Instance;
  readonly #session: Session;
  readonly #signal: AbortSignal;
  readonly #onShare: (partitions: readonly number[]) => void;
  /** The version of the oldest key that was decoded last. */
  #decoded = { modRevision: 0n, hasPlan: false };

  /** The instance's key must have been put under the session. */
  constructor(
    instance: Instance,
    session: Session,
    signal: AbortSignal,
    onShare: (partitions: readonly number[]) => void,
  ) {
    this.#instance = instance;
    this.#session = session;
    this.#signal = signal;
    this.#onShare = onShare;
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

  async #followUntilStale(view: View): Promise<void> {
    const { clock } = this.#instance.core;
    let changed = new AbortController();
    const notify = async (): Promise<void> => {
      for await (const _ of view.changes()) changed.abort(null);
    };
    notify().catch(() => changed.abort(null));
    for (let checkMs = clock.monotonicMs() + checkIntervalMs; ;) {
      this.#signal.throwIfAborted();
      if (view.failure !== undefined) throw view.failure;
      changed = new AbortController();
      const wakeMs = Math.min(checkMs, await this.#update(view));
      const delayMs = Math.ceil(wakeMs - clock.monotonicMs());
      await withAnySignal([this.#signal, changed.signal], (either) => sleep(clock, delayMs, either));
      if (clock.monotonicMs() < checkMs) continue;
      if (!(await this.#retry(() => this.#isCurrent(view)))) return;
      checkMs = clock.monotonicMs() + checkIntervalMs;
    }
  }

  /** Adopts the stored plan and, in the oldest instance, writes the next. Returns when a delay ends. */
  async #update(view: View): Promise<number> {
    const instance = this.#instance;
    const keys = view.entries().toSorted((a, b) => Number(a.createRevision - b.createRevision));
    const prefixLength = instancePrefix(instance.request).length;
    const ids = keys.map(({ keyText }) => keyText.slice(prefixLength));
    const ownId = instanceId(this.#session.id);
    const [oldest] = keys;
    if (oldest === undefined || !ids.includes(ownId)) {
      throw new LeaseError('lease_lost', "the instance's key was deleted, or its lease has ended");
    }
    if (oldest.modRevision !== this.#decoded.modRevision) {
      const stored = decodePlan(oldest.bytes, instance.request.count);
      this.#decoded = { modRevision: oldest.modRevision, hasPlan: stored !== undefined };
      instance.plan = stored ?? instance.plan;
      this.#onShare(instance.plan.get(ownId) ?? []);
    }
    const { plan, dueMs } = instance.planner.next(instance.plan, ids, instance.core.clock.monotonicMs());
    if (ids[0] === ownId && (plan !== instance.plan || !this.#decoded.hasPlan)) await this.#write(plan, oldest);
    return dueMs;
  }

  /** Has no effect if the key has changed since it was seen. In both cases, the view reports a change. */
  async #write(plan: Plan, { modRevision }: KeyValue): Promise<void> {
    const { core, request } = this.#instance;
    const key = instanceKey(request, core.namespace, this.#session.id);
    const txn = {
      compare: [keyHas(key, 'modRevision', modRevision)],
      success: [{ requestPut: { key, value: encodePlan(plan), ignoreLease: true } }],
    };
    await this.#retry(() => core.calls.call('txn', txn, { kind: 'repeatable' }, { signal: this.#signal }));
  }

  /** A silent watch proves nothing, so this asks for any key that the view has missed, and for the number of keys. */
  async #isCurrent({ revision, size }: View): Promise<boolean> {
    const { core, request } = this.#instance;
    const range = wireRange({ prefix: instancePrefix(request) }, core.namespace);
    const missed = { ...range, minModRevision: revision + 1n, keysOnly: true };
    const plan = { kind: 'read', isUrgent: true } as const;
    const { kvs, count } = await core.calls.call('range', missed, plan, { signal: this.#signal });
    return kvs.length === 0 && Number(count) === size;
  }

  /**
   * Retries for as long as any outage that the lease survives. An instance that can only renew its lease must leave, or
   * it would keep a share that it cannot take. An alarm affects all instances alike, and is retried until it ends. A
   * call that a blocked event loop has made time out says nothing about the cluster.
   */
  async #retry<T>(action: () => Promise<T>): Promise<T> {
    const { core, request } = this.#instance;
    const limitMs = Math.max(this.#session.ttl, core.timeoutMs);
    const pauses = new PauseDetector(core.clock);
    let endMs = core.clock.monotonicMs() + limitMs;
    const shouldRetry = (error: unknown): error is LeaseError => {
      if (pauses.takePause()) endMs = core.clock.monotonicMs() + limitMs;
      return isTransient(error) && (isAlarm(error) || core.clock.monotonicMs() < endMs);
    };
    try {
      return await retryOutages(core, { subject: request.subject, signal: this.#signal, shouldRetry }, action);
    } finally {
      pauses.stop();
    }
  }
}
