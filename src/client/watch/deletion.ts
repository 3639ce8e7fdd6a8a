/** Waits for the deletion of a key that a holder has created. */
import { withoutNamespace } from '../values.ts';
import type { DeletionCause } from './causes.ts';
import type { WatchStreamPool } from './stream-pool.ts';
import { Watch } from './watch.ts';

export interface HeldKey {
  /** With the client's namespace. */
  readonly key: Uint8Array;
  /** Its create revision. */
  readonly token: bigint;
  /** A revision at which it existed. */
  readonly revision: bigint;
}

/** Calls `onDeleted` if the key is deleted, also before this call. Never rejects. */
export async function watchForDeletion(
  pool: WatchStreamPool,
  { key, token, revision }: HeldKey,
  signal: AbortSignal,
  onDeleted: (cause: DeletionCause | undefined) => void,
): Promise<void> {
  const options = { from: revision + 1n, only: 'delete', signal } as const;
  try {
    for await (const event of new Watch(pool, withoutNamespace(key, pool.core.namespace), options)) {
      if (event.type === 'delete') return onDeleted(event.cause);
      if (event.type === 'resync' && !event.items.some((kv) => kv.createRevision === token)) {
        return onDeleted(undefined);
      }
    }
  } catch {
    // The watch is not permitted, or the client is closed. The lease still protects the holder.
  }
}
