/**
 * Decides when a new instance may be given partitions. The key of a process that has crashed stays for the TTL, so a
 * crash loop looks like many instances, and each would take a share from those that work. A new instance therefore gets
 * one at once only if it is not the restart of another: the instances before it answer its join by writing their keys,
 * which a dead one cannot. Otherwise it waits until it has run for the TTL.
 * Invariants: V20 (a faulty instance costs at most its share).
 */
import type { InstanceState } from '../listing/partition-keys.ts';
import type { Plan } from './plan.ts';

/** An instance's key, decoded. Lists of them are sorted oldest first. */
export interface InstanceKey extends InstanceState {
  readonly id: string;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly bytes: Uint8Array;
}

/** Only the youngest instances answer, so that a join costs the same in a large group. The last restart is one. */
const answersMax = 8;
/** How long new instances wait after one has crashed. Kubernetes restarts a container after five minutes at most. */
const cautionMs = 5 * 60_000;

export class Newcomers {
  readonly #ttlMs: number;
  /** The instances that are new, with the time at which each was first seen. */
  #known = new Map<string, { readonly seenMs: number; readonly isAccepted: boolean }>();
  #cautiousUntilMs = Number.NEGATIVE_INFINITY;

  constructor(ttlMs: number) {
    this.#ttlMs = ttlMs;
  }

  /** Call when a key has gone other than by expiry, before `selectCandidates`. That instance has not crashed. */
  forget(id: string): void {
    this.#known.delete(id);
  }

  /** Returns those that may be given partitions. Every instance calls this after each change, to be ready to plan. */
  selectCandidates(keys: readonly InstanceKey[], plan: Plan, nowMs: number): readonly InstanceKey[] {
    const present = new Set(keys.map(({ id }) => id));
    for (const [id, { seenMs }] of this.#known) {
      // In a slow loop, no dead predecessor is left to miss its answer. etcd does not tell whether a key has expired,
      // but one that went sooner than this cannot have.
      if (!present.has(id) && nowMs - seenMs >= 0.8 * this.#ttlMs) this.#cautiousUntilMs = nowMs + cautionMs;
    }
    const mayAccept = nowMs >= this.#cautiousUntilMs && findUnanswered(keys).length === 0;
    const known = this.#known;
    this.#known = new Map();
    for (const { id } of keys.filter(({ isNew }) => isNew)) {
      const { seenMs = nowMs, isAccepted = false } = known.get(id) ?? {};
      this.#known.set(id, { seenMs, isAccepted: isAccepted || mayAccept || plan.shares.has(id) });
    }
    // Only the oldest instance writes the plan, which shows that it is alive. So it is accepted even if it is new.
    return keys.filter(({ id }, index) => index === 0 || this.#known.get(id)?.isAccepted !== false);
  }
}

/** The instances that have yet to answer the last join. */
export function findUnanswered(keys: readonly InstanceKey[]): readonly InstanceKey[] {
  const index = keys.findLastIndex(({ isNew }) => isNew);
  const joined = keys[index]?.createRevision ?? 0n;
  const asked = keys.slice(1, Math.max(1, index));
  return asked.slice(-answersMax).filter(({ modRevision }) => modRevision < joined);
}
