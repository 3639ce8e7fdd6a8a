/**
 * Orders the creations (joins) and deletions (leaves) of one lock key on this member (F3). A client that retries with the same lease reuses
 * its key, possibly on another connection and so in another admission queue. A late leave of the abandoned call must not delete the key of
 * the new holder. Invariants (docs/internals/invariants.md): F3 (one owner per lock).
 */

interface PendingOps {
  count: number;
  /** Joins that have succeeded. */
  joined: number;
  /** Resolve when all operations so far, or all leaves so far, have ended. */
  all: Promise<unknown>;
  leaves: Promise<unknown>;
}

export class LockKeyOrder {
  readonly #pending = new Map<string | symbol, PendingOps>();

  /** Runs `work` after all earlier leaves. It must call `joined` as soon as it has the key. */
  join(key: string | symbol, work: (joined: () => void) => Promise<void>): Promise<void> {
    return this.#track(key, (pending) => pending.leaves.then(() => work(() => pending.joined++)));
  }

  /** Runs `work` after all earlier operations. Skips it if a pending join succeeds meanwhile, because that call then uses the key. */
  leave(key: string | symbol, work: () => Promise<void>): Promise<void> {
    return this.#track(key, (pending) => {
      const { joined } = pending;
      const left = pending.all.then(() => (pending.joined === joined ? work() : undefined));
      pending.leaves = left.catch(() => undefined);
      return left;
    });
  }

  #track(key: string | symbol, start: (pending: PendingOps) => Promise<void>): Promise<void> {
    const resolved = Promise.resolve();
    const pending = this.#pending.get(key) ?? { count: 0, joined: 0, all: resolved, leaves: resolved };
    this.#pending.set(key, pending);
    pending.count++;
    const operation = start(pending).finally(() => {
      if (--pending.count === 0) this.#pending.delete(key);
    });
    pending.all = Promise.allSettled([pending.all, operation]).then(() => undefined);
    return operation;
  }
}
