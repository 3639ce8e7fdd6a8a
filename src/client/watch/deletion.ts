/** Waits for the deletion of a key that a holder has created. */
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

/**
 * Calls `onDeleted` if the key is deleted, also before this call, until the result is closed. If the watch is not
 * permitted, the lease still protects the holder.
 */
export function watchForDeletion(
  pool: WatchStreamPool,
  { key, token, revision }: HeldKey,
  onDeleted: (cause: DeletionCause | undefined) => void,
): Subscription {
  // The application's listeners then run in the holder's asynchronous context, and not while a response is handled.
  const { promise, resolve } = Promise.withResolvers<DeletionCause | undefined>();
  void promise.then((cause) => {
    if (subscription.hasEnded) return;
    subscription.close();
    onDeleted(cause);
  });
  const onEvent = (event: WatchEvent): void => {
    if (event.type === 'delete') resolve(event.cause);
    else if (event.type === 'resync' && !event.items.some((kv) => kv.createRevision === token)) resolve(undefined);
  };
  const options = { from: revision + 1n, only: 'delete' } as const;
  const subscription = new Subscription(pool, withoutNamespace(key, pool.context.namespace), options, { onEvent });
  return subscription;
}
