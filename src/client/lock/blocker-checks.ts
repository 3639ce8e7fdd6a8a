/**
 * Reads, at intervals, the keys that a client's waiters watch. A silent watch proves nothing: its member may refuse
 * watches or lag, while it still forwards the renewals that keep the waiter's key alive. A linearizable read either
 * shows that the waiter is still blocked, or fails. The reads of all waiters are sent together, so that thousands of
 * them cause few calls.
 * Invariants: V14 (unused locks are granted).
 */

import { inBackground } from '../background.ts';
import { retryBackoffMs } from '../backoff.ts';
import type { ClientContext } from '../context.ts';
import { wrapError } from '../errors.ts';
import { repeatInBackground } from '../repeat.ts';
import { keyId } from '../values.ts';
import { firstKv, txnOpsMax } from './queue-txns.ts';

export const checkIntervalMs = 5_000;

export interface CheckedWaiter {
  /** The waiter is blocked while all of these keys exist. */
  readonly blockers: readonly Uint8Array[];
  /** A revision at which the blockers existed. */
  readonly revision: bigint;
  /** Receives the result of each check that got a response. If it is false, the waiter must read its position. */
  onChecked(isBlocked: boolean): void;
}

/** Create revisions by `keyId`. 0 stands for a key that does not exist, or that the cluster refuses to read. */
type CreateRevisions = Map<string, bigint>;

export class BlockerChecks {
  readonly #context: ClientContext;
  readonly #waiters = new Set<CheckedWaiter>();
  /** Ends the checks. Set while there are waiters. */
  #stop: AbortController | undefined;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** Checks the waiter until the returned function is called. */
  add(waiter: CheckedWaiter): () => void {
    this.#waiters.add(waiter);
    if (this.#stop === undefined) {
      this.#stop = new AbortController();
      const { signal } = this.#stop;
      const policy = { signal, backoffMs: retryBackoffMs, intervalMs: checkIntervalMs };
      void inBackground(() => repeatInBackground(this.#context.clock, policy, () => this.#checkAll(signal)));
    }
    return () => {
      this.#waiters.delete(waiter);
      if (this.#waiters.size > 0) return;
      this.#stop?.abort();
      this.#stop = undefined;
    };
  }

  /** Succeeds if all reads get a response. */
  async #checkAll(stop: AbortSignal): Promise<'succeeded' | 'failed'> {
    const waiters = [...this.#waiters];
    const distinct = new Map<string, Uint8Array>();
    for (const { blockers } of waiters) for (const key of blockers) distinct.set(keyId(key), key);
    const keys = [...distinct.values()];
    const created: CreateRevisions = new Map();
    const reads: Promise<void>[] = [];
    for (let start = 0; start < keys.length; start += txnOpsMax) {
      reads.push(this.#read(keys.slice(start, start + txnOpsMax), created, stop));
    }
    await Promise.all(reads);
    for (const waiter of waiters) {
      const { blockers, revision } = waiter;
      const found = blockers.map((key) => created.get(keyId(key)));
      if (!this.#waiters.has(waiter) || found.includes(undefined)) continue;
      // etcd's clients create a key of the same name again, which is then behind the waiter.
      waiter.onChecked(
        (found as bigint[]).every((createRevision) => createRevision > 0n && createRevision <= revision),
      );
    }
    return created.size === keys.length ? 'succeeded' : 'failed';
  }

  /** Adds the keys to `created`, unless the read fails in a way that may pass. */
  async #read(keys: readonly Uint8Array[], created: CreateRevisions, signal: AbortSignal): Promise<void> {
    const success = keys.map((key) => ({ requestRange: { key, keysOnly: true } }));
    try {
      const response = await this.#context.calls.call('txn', { success }, { kind: 'read', isUrgent: true }, { signal });
      for (const [index, key] of keys.entries()) {
        created.set(keyId(key), firstKv(response, index)?.createRevision ?? 0n);
      }
    } catch (cause) {
      const { retryable, code } = wrapError(cause);
      // The cause may be one key's permission or the size of the batch. Each waiter's own read tells.
      if (!retryable && code !== 'corrupt') for (const key of keys) created.set(keyId(key), 0n);
    }
  }
}
