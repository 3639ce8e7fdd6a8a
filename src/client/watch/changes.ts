/**
 * Queues the unread changes of a `View`, coalesced per key. A slow consumer sees only the latest state, so memory is
 * bounded by the number of keys.
 */
import type { LeaseError } from '../errors.ts';
import type { KeyValue } from '../kv/results.ts';
import type { DeletionCause } from './causes.ts';

/** A key of a view changed from `prev` to `kv`. `prev` is undefined for a new key, `kv` for a deleted one. */
export interface Change<T = Uint8Array> {
  readonly type: 'put' | 'delete';
  readonly keyText: string;
  readonly kv: KeyValue<T> | undefined;
  readonly prev: KeyValue<T> | undefined;
  /** Why a key was deleted, if that is known; as `DeleteEvent.cause`. */
  readonly cause?: DeletionCause | undefined;
}

export class ChangeQueue<T> {
  readonly #pending = new Map<string, Change<T>>();
  #wake: (() => void) | undefined;
  #ended: { readonly error: LeaseError | undefined } | undefined;

  /** `id` is the key's bytes as a string (`keyId`). Unlike `keyText`, it is unique even for invalid UTF-8. */
  add(id: string, { keyText, kv, prev, cause }: Omit<Change<T>, 'type'>): void {
    if (this.#ended !== undefined) return;
    const pending = this.#pending.get(id);
    const before = pending === undefined ? prev : pending.prev;
    if (kv === undefined && before === undefined) this.#pending.delete(id);
    else this.#pending.set(id, { type: kv === undefined ? 'delete' : 'put', keyText, kv, prev: before, cause });
    this.#wake?.();
  }

  /** Closes the queue. After any changes that are kept, the reader gets the error or undefined. */
  end(error: LeaseError | undefined, unread: 'keepUnread' | 'discardUnread'): void {
    this.#ended ??= { error };
    if (unread === 'discardUnread') this.#pending.clear();
    this.#wake?.();
  }

  /** The next change; undefined at the end. For one reader only. */
  async next(): Promise<Change<T> | undefined> {
    for (;;) {
      for (const [id, change] of this.#pending) {
        this.#pending.delete(id);
        return change;
      }
      if (this.#ended?.error !== undefined) throw this.#ended.error;
      if (this.#ended !== undefined) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
