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

  /** Waits for an unread change. Resolves with false at the end. For one reader only. */
  async untilUnread(): Promise<boolean> {
    while (this.#pending.size === 0) {
      if (this.#ended?.error !== undefined) throw this.#ended.error;
      if (this.#ended !== undefined) return false;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return true;
  }

  /** Takes the unread changes one by one, including those that are added meanwhile. */
  *take(): Generator<Change<T>, void, undefined> {
    for (const [id, change] of this.#pending) {
      this.#pending.delete(id);
      yield change;
    }
  }
}
