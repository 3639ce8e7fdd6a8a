/**
 * Deletes a key from the queue of a lock or election, after a release or a wait that ended early. Several locks can
 * share a session, so its lease may be renewed for a long time, and a key that is left behind would block its lock for
 * as long. That can happen in two ways:
 *
 * - The deletion fails. `#retry` repeats it in the background.
 * - The request that creates the key got no response, and is applied after the deletion. `#recheck` deletes the key
 *   again at growing intervals.
 * Invariants: V14 (unused locks are granted).
 */

import { retryBackoffMs } from '../backoff.ts';
import { sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { Deadline } from '../deadline.ts';
import { LeaseError } from '../errors.ts';
import { isRefusal, isTransient } from '../refusals.ts';
import { repeatInBackground } from '../repeat.ts';
import type { CallSettings, Calls } from '../transport/calls.ts';
import type { Metadata } from '../transport/channel.ts';
import type { SessionHandle } from './implicit-sessions.ts';
import { leaveTxn, rewriteTxn, txnOpsMax } from './queue-txns.ts';

export interface Removal {
  readonly key: Uint8Array;
  /** Create revision of the key; undefined if it may not exist. */
  readonly token: bigint | undefined;
  /** Written to the key just before its deletion, so that the history shows why it was deleted. */
  readonly lastValue?: Uint8Array | undefined;
  /** An unanswered request to create the key may still arrive. */
  readonly createInDoubt: boolean;
  /** A reference to the session that owns the key's lease. `remove` takes it over, and releases it. */
  readonly handle: SessionHandle;
}

type Deletion = Pick<Removal, 'key' | 'token' | 'lastValue'>;

/** The delay before the first check for a key that was created late. It doubles each time, for 17 minutes in total. */
const recheckMs = 1_000;
const rechecksMax = 10;
/**
 * Maximum retries after the client considers the session lost, with up to about 25 s of backoff. The cluster may still
 * have the lease, since it can restart TTLs after an outage, and the key would block other waiters until it expires.
 */
const retriesWithoutSessionMax = 17;

export class Cleanup {
  readonly #context: ClientContext;
  readonly #tracked = new Map<Uint8Array, Deletion>();

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /**
   * Keys of waiters and of released locks that may still exist. They protect no running work. The client deletes them
   * when it is closed.
   */
  get tracked(): readonly Deletion[] {
    return [...this.#tracked.values()];
  }

  /** Adds a key to `tracked`. `untrack` must be given the same object. */
  track(key: Uint8Array): void {
    this.#tracked.set(key, { key, token: undefined });
  }

  untrack(key: Uint8Array): void {
    this.#tracked.delete(key);
  }

  /** Deletes the key, and resolves to whether it existed. If that fails, rejects and retries in the background. */
  async remove(removal: Removal, settings: CallSettings = {}): Promise<boolean> {
    this.#tracked.set(removal.key, removal);
    try {
      const deadline = Deadline.of(this.#context, settings);
      const found = await this.delete(removal, { deadline });
      await this.finish(removal, { deadline });
      return found;
    } catch (error) {
      void this.#retry(removal, error);
      throw error;
    }
  }

  /** Like `remove`, but does not track the key, retry in the background or release a session. */
  async delete({ key, token, lastValue }: Deletion, settings: CallSettings, metadata?: Metadata): Promise<boolean> {
    if (token !== undefined && lastValue !== undefined) {
      // The last value only explains the deletion, and a member that refuses this write (its disk is full, for example)
      // may still accept the deletion. So only an outage fails the call here, and a retry then sends both again.
      await this.#context.calls
        .call('txn', rewriteTxn(key, token, lastValue), { kind: 'repeatable', isUrgent: true }, settings)
        .catch((error: unknown) => {
          const isOutage = isTransient(error) && !isRefusal(error);
          if (isOutage) throw error;
        });
    }
    let inDoubt = false;
    const onAttempt = (mayHaveApplied: boolean): void => {
      inDoubt = mayHaveApplied;
    };
    const plan = { kind: 'repeatable', isUrgent: true, onAttempt, metadata } as const;
    const response = await this.#context.calls.call('txn', leaveTxn(key, token), plan, settings);
    // A retry finds no key if an earlier, unanswered attempt has deleted it.
    return inDoubt || (response.responses[0]?.responseDeleteRange?.deleted ?? 0n) > 0n;
  }

  /**
   * Repeats a failed deletion. If the client created the session (implicit-sessions.ts), it also keeps new locks from
   * using that session, so that the lease ends after its present users and takes the key with it. While the session
   * lasts, the key blocks its lock, so every error is retried, even one that seems permanent.
   */
  async #retry(removal: Removal, failure: unknown): Promise<void> {
    const { clock, closed } = this.#context;
    const { handle } = removal;
    handle.discard();
    // Releasing the last reference revokes the lease, in a call that is not repeated. If the session is lost, the
    // cluster is probably out of reach, and that call would fail. So `finish` then releases it, after the retries.
    if (handle.session.held()) void handle.release();
    let retriesLeft = retriesWithoutSessionMax;
    const takeRetry = (error: unknown): boolean =>
      handle.session.held() || (isWorthRetrying(error) && retriesLeft-- > 0);
    const attempt = (): Promise<'done' | 'failed'> =>
      this.delete(removal, {}).then(
        () => 'done',
        (error) => (takeRetry(error) ? 'failed' : 'done'),
      );
    const policy = { signal: closed, backoffMs: retryBackoffMs, failures: 1 };
    if (takeRetry(failure)) await repeatInBackground(clock, policy, attempt);
    await this.finish(removal, {});
  }

  /** Runs once the key is deleted, or the retries have ended. A second release of the session has no effect. */
  async finish(removal: Removal, settings: CallSettings): Promise<void> {
    this.untrack(removal.key);
    if (removal.createInDoubt) {
      // A key may still appear under the lease, so no new lock may keep that lease alive.
      removal.handle.discard();
      void this.#recheck(removal);
    }
    await removal.handle.release(settings);
  }

  async #recheck({ key, handle: { session } }: Removal): Promise<void> {
    for (let check = 0; check < rechecksMax; check++) {
      await sleep(this.#context.clock, recheckMs * 2 ** check, session.signal);
      if (!session.held()) return;
      // A key that was created late has a different create revision, so no token is compared.
      await this.delete({ key, token: undefined }, { signal: session.signal }).catch(() => {});
    }
  }
}

/**
 * Deletes the tracked keys when the client closes, after writing their last values. Never rejects: a key that remains
 * expires with its lease.
 */
export async function deleteKeys(calls: Calls, keys: readonly Deletion[], timeoutMs: number): Promise<void> {
  const rewrites = keys.flatMap(({ key, token, lastValue }) =>
    token && lastValue ? [rewriteTxn(key, token, lastValue)] : [],
  );
  // The writes and the deletions run one after the other, and share the time.
  const timeout = rewrites.length > 0 ? timeoutMs / 2 : timeoutMs;
  await Promise.allSettled(rewrites.map((txn) => calls.call('txn', txn, { kind: 'repeatable' }, { timeout })));
  // No two candidates share a key, so no tokens need to be compared.
  const batches: Promise<unknown>[] = [];
  for (let start = 0; start < keys.length; start += txnOpsMax) {
    const success = keys.slice(start, start + txnOpsMax).map(({ key }) => ({ requestDeleteRange: { key } }));
    batches.push(calls.call('txn', { success }, { kind: 'repeatable' }, { timeout }));
  }
  await Promise.allSettled(batches);
}

/** Besides retryable errors, this includes calls with an unknown outcome, and those that the caller has cancelled. */
function isWorthRetrying(failure: unknown): boolean {
  if (!(failure instanceof LeaseError) || failure.code === 'closed') return false;
  return failure.retryable || failure.mayHaveApplied || failure.code === 'cancelled';
}
