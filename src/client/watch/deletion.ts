/** Waits for the deletion of a key that a holder has created. */
import { decodeIdentity } from '../listing/identity.ts';
import { withoutNamespace } from '../values.ts';
import type { DeletionCause } from './causes.ts';
import type { WatchEvent } from './events.ts';
import type { WatchStreamPool } from './stream-pool.ts';
import { Subscription } from './subscription.ts';

export interface HeldKey {
  /** With the client's namespace. */
  readonly key: Uint8Array;
  /** Its create revision. */
  readonly token: bigint;
  /** A revision at which it existed. */
  readonly revision: bigint;
}

export interface KeyDeletion {
  /** Undefined if the cluster does not report it. */
  readonly cause: DeletionCause | undefined;
  /** Who has called `unlock`, which writes this to the key just before it deletes it. */
  readonly unlockedBy?: string | undefined;
}

/**
 * Calls `onDeleted` if the key is deleted, also before this call, until the result is closed. If the watch is not
 * permitted, the lease still protects the holder.
 */
export function watchForDeletion(
  pool: WatchStreamPool,
  { key, token, revision }: HeldKey,
  onDeleted: (deletion: KeyDeletion) => void,
): Subscription {
  // The application's listeners then run in the holder's asynchronous context, and not while a response is handled.
  const { promise, resolve } = Promise.withResolvers<KeyDeletion>();
  void promise.then((deletion) => {
    if (subscription.hasEnded) return;
    subscription.close();
    onDeleted(deletion);
  });
  const onEvent = (event: WatchEvent): void => {
    if (event.type === 'delete') {
      resolve({ cause: event.cause, unlockedBy: event.prev && decodeIdentity(event.prev.bytes).unlockedBy });
    } else if (event.type === 'resync' && !event.items.some((kv) => kv.createRevision === token)) {
      resolve({ cause: undefined });
    }
  };
  const options = { from: revision + 1n, only: 'delete', prevKv: true } as const;
  const subscription = new Subscription(pool, withoutNamespace(key, pool.context.namespace), options, { onEvent });
  return subscription;
}
