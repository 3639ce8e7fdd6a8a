/**
 * An instance's membership of a group of partitions, for as long as one lease lasts (docs/decisions/0076). Every
 * instance keeps its state in a key, and watches the keys of all instances. The oldest instance also writes the *plan*
 * (plan.ts) to its key, which gives each instance its *share* of the partitions. Each plan is derived from the last, so
 * the other instances remember it in case they become the oldest. For example, with four partitions:
 *
 *     key of A (the oldest)   its state, and the plan { A: [0, 1], B: [2, 3] }
 *     key of B                its state: whether it is new, and which partitions fail in it
 *
 * A watch can miss changes without failing. So the instance also reads the keys every `checkIntervalMs`, and opens a
 * new view if that check finds a difference.
 * Invariants: V19 (all partitions are owned, in equal shares).
 */
import { withAnySignal } from '../abort.ts';
import { ChangeFlag } from '../change-flag.ts';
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
import type { ChangeQueue } from '../watch/changes.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { View } from '../watch/view.ts';
import type { Health } from './health.ts';
import { instanceId, instanceKey, instancePrefix } from './layout.ts';
import { findUnanswered, type InstanceKey, type Newcomers } from './newcomers.ts';
import type { PartitionsRequest } from './options.ts';
import { decodePlan, type NextPlan, type Plan, type Planner } from './plan.ts';

/** The state that an instance keeps when it loses its lease and joins again. */
export interface InstanceParts {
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

/**
 * Called when the plan may have changed. `failures` has the consecutive failures of each partition that any instance
 * reports as failing. Only a partition that has just joined the share needs them, so no other change causes a call.
 */
export type ShareListener = (partitions: readonly number[], failures: ReadonlyMap<number, number>) => void;

/** The keys of all instances, oldest first, and the two that matter to this instance. They may be the same. */
interface Group {
  readonly keys: readonly InstanceKey[];
  readonly oldest: InstanceKey;
  readonly own: InstanceKey;
}

export class Membership {
  readonly #instance: InstanceParts;
  readonly #session: Session;
  readonly #signal: AbortSignal;
  readonly #onShare: ShareListener;
  readonly #decoded = new WeakMap<KeyValue, InstanceKey>();
  /** The mod revision of the oldest instance's key when the plan was last taken from it. */
  #planRevision = 0n;
  /** The mod revision that this instance's key had before the last write. */
  #writtenOverRevision = 0n;
  /**
   * The sample of `health` that the key is to show. If the key followed `health` at once, every failure would cause a
   * write. So it is sampled only at each check, and when the instance stops being new.
   */
  #sampledState: InstanceState;

  /** The instance's key must have been put under the session. */
  constructor(instance: InstanceParts, session: Session, signal: AbortSignal, onShare: ShareListener) {
    this.#instance = instance;
    this.#session = session;
    this.#signal = signal;
    this.#onShare = onShare;
    this.#sampledState = instance.health.state();
  }

  /** Reports the instance's share in each plan. Rejects when the signal aborts, or the instance cannot take part. */
  async follow(): Promise<never> {
    const { watchPool, request, health } = this.#instance;
    const signal = this.#signal;
    for (;;) {
      const view = await this.#retry(() =>
        View.open<Uint8Array>(watchPool, { prefix: instancePrefix(request) }, undefined, { signal }),
      );
      const changed = new ChangeFlag();
      void changed.follow(view.changes());
      const unsubscribe = new AbortController();
      const changes = view.subscribe(unsubscribe.signal);
      try {
        do {
          await this.#followUntilCheck(view, changed, changes);
          this.#sampledState = health.state();
        } while (await this.#retry(() => this.#isCurrent(view)));
      } finally {
        unsubscribe.abort();
        view.close();
      }
    }
  }

  /** Acts on the view at each change, when the shares are due to be balanced, and when the instance stops being new. */
  async #followUntilCheck(view: View, changed: ChangeFlag, changes: ChangeQueue<Uint8Array>): Promise<void> {
    const { context, health } = this.#instance;
    const { clock } = context;
    const checkAtMs = clock.monotonicMs() + checkIntervalMs;
    do {
      this.#signal.throwIfAborted();
      if (view.failure !== undefined) throw view.failure;
      changed.reset();
      this.#forgetClosed(changes);
      const group = this.#groupIn(view);
      this.#adoptNewPlan(group);
      // A partition that fails in other instances too says nothing about the health of this one.
      health.observe(group.keys.filter((key) => key !== group.own));
      const nextPlan = this.#planNext(group);
      await this.#updateOwnKey(group, nextPlan);

      const newUntilMs = this.#sampledState.isNew ? health.newUntilMs : Number.POSITIVE_INFINITY;
      const delayMs = Math.ceil(Math.min(nextPlan.dueMs, newUntilMs, checkAtMs) - clock.monotonicMs());
      await withAnySignal([this.#signal, changed.signal], (either) => sleep(clock, delayMs, either));
      if (clock.monotonicMs() >= newUntilMs) this.#sampledState = health.state();
    } while (clock.monotonicMs() < checkAtMs);
  }

  /** An instance that closes deletes its key or revokes its lease. The key of one that has crashed expires. */
  #forgetClosed(changes: ChangeQueue<Uint8Array>): void {
    for (const { keyText, cause } of changes.take()) {
      if (cause === 'deleted' || cause === 'revoked') this.#instance.newcomers.forget(this.#idOf(keyText));
    }
  }

  #idOf(keyText: string): string {
    return keyText.slice(instancePrefix(this.#instance.request).length);
  }

  #groupIn(view: View): Group {
    const keys = view.entries().map((kv) => this.#decoded.getOrInsertComputed(kv, () => this.#decode(kv)));
    keys.sort((a, b) => Number(a.createRevision - b.createRevision));
    const ownId = instanceId(this.#session.id);
    const [oldest, own] = [keys[0], keys.find(({ id }) => id === ownId)];
    if (oldest === undefined || own === undefined) {
      throw new LeaseError('lease_lost', "the instance's key was deleted, or its lease has ended");
    }
    return { keys, oldest, own };
  }

  #decode({ keyText, bytes, createRevision, modRevision }: KeyValue): InstanceKey {
    const state = decodeInstance(bytes, this.#instance.request.count);
    return { ...state, id: this.#idOf(keyText), createRevision, modRevision, bytes };
  }

  /** An instance that has just become the oldest has no plan in its key yet. The last plan then stays in force. */
  #adoptNewPlan({ keys, oldest, own }: Group): void {
    if (oldest.modRevision === this.#planRevision) return;
    const instance = this.#instance;
    this.#planRevision = oldest.modRevision;
    instance.plan = decodePlan(oldest.bytes, instance.request.count) ?? instance.plan;
    this.#onShare(instance.plan.shares.get(own.id) ?? [], latestFailures(keys));
  }

  /**
   * Prepares the successor of the adopted plan. Every instance does so, because `newcomers` and `planner` must know
   * when each came or left if this one becomes the oldest. The oldest too adopts its plan only once the view shows it.
   */
  #planNext({ keys }: Group): NextPlan {
    const { context, newcomers, planner, plan } = this.#instance;
    const nowMs = context.clock.monotonicMs();
    return planner.observe(plan, newcomers.selectCandidates(keys, plan, nowMs), nowMs);
  }

  /** Writes the instance's state to its key, with the plan if it is the oldest, unless the key has them already. */
  async #updateOwnKey({ keys, oldest, own }: Group, nextPlan: NextPlan): Promise<void> {
    // Until the view shows the last write, another would compare the same old revision, and fail.
    if (own.modRevision === this.#writtenOverRevision) return;
    const value = encodeInstance(this.#sampledState, own === oldest ? nextPlan.derive() : undefined);
    // An instance that joins may be the restart of one that has crashed, and whose key remains. So the few that joined
    // just before it show that they are alive, by a write that raises their keys' mod revisions (newcomers.ts).
    const mustShowAlive = findUnanswered(keys).includes(own);
    if (!mustShowAlive && Buffer.compare(value, own.bytes) === 0) return;
    await this.#write(value, own);
    this.#writtenOverRevision = own.modRevision;
  }

  /** Has no effect if the key has changed since it was seen. In both cases, the view reports a change. */
  async #write(value: Uint8Array, { modRevision }: InstanceKey): Promise<void> {
    const { context, request } = this.#instance;
    const key = instanceKey(request, context.namespace, this.#session.id);
    const txn = {
      compare: [keyHas(key, 'modRevision', modRevision)],
      success: [{ requestPut: { key, value, ignoreLease: true } }],
    };
    await this.#retry(() => context.calls.call('txn', txn, { kind: 'repeatable' }, { signal: this.#signal }));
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
