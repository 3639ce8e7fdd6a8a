/**
 * Orders the creations (joins) and deletions (leaves) of one lock key on this member (F3). A client that retries with the same lease reuses
 * its key, possibly on another connection and so in another admission queue. A late leave of the abandoned call must not delete the key of
 * the new holder. Invariants (docs/internals/invariants.md): F3 (one owner per lock).
 */

/** Identifies a lock key by its lease and the lock's name. A symbol stands for a key whose lease the server has yet to grant. */
export type OrderId = string | symbol;

interface PendingOps {
  count: number;
  /** Joins that have succeeded. */
  joined: number;
  /** Resolve when all operations so far, or all leaves so far, have ended. */
  all: Promise<unknown>;
  leaves: Promise<unknown>;
}

export class LockKeyOrder {
  readonly #pending = new Map<OrderId, PendingOps>();

  /** Runs `work` after all earlier leaves. `work` must call `onJoined` as soon as the key exists. */
  join(id: OrderId, work: (onJoined: () => void) => Promise<void>): Promise<void> {
    return this.#track(id, (pending) => pending.leaves.then(() => work(() => pending.joined++)));
  }

  /** Runs `work` after all earlier operations. Skips it if a pending join succeeds meanwhile, because that call then uses the key. */
  leave(id: OrderId, work: () => Promise<void>): Promise<void> {
    return this.#track(id, (pending) => {
      const { joined } = pending;
      const left = pending.all.then(() => (pending.joined === joined ? work() : undefined));
      pending.leaves = left.catch(() => undefined);
      return left;
    });
  }

  #track(id: OrderId, start: (pending: PendingOps) => Promise<void>): Promise<void> {
    const resolved = Promise.resolve();
    const pending = this.#pending.get(id) ?? { count: 0, joined: 0, all: resolved, leaves: resolved };
    this.#pending.set(id, pending);
    pending.count++;
    const operation = start(pending).finally(() => {
      if (--pending.count === 0) this.#pending.delete(id);
    });
    pending.all = Promise.allSettled([pending.all, operation]).then(() => undefined);
    return operation;
  }
}
