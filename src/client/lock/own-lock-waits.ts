/** Finds the requests that wait for a lock whose callback made them, and that therefore can never acquire it. */

import type { ClientContext } from '../context.ts';
import { escapeControls } from '../listing/escape.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { hasPrefix, withoutNamespace } from '../values.ts';
import { type CallbackScope, enclosingScopes } from './callback-scope.ts';
import type { KnownKeys } from './known-keys.ts';
import { exclusive } from './mode.ts';
import { isDirectlyUnder, type QueueKey, tagRange } from './queue-txns.ts';

/** A callback may start a request without awaiting it. It has this long to finish before the request is rejected. */
export const callbackGraceMs = 5_000;

export interface OwnLockWait {
  /** Returns the reason if the request cannot get the lock while its callback runs. */
  explain(): string | undefined;
  close(): void;
}

/** The waits of one client that were made by the callback of a lock with the same name. */
export class OwnLockWaits {
  readonly #context: ClientContext;
  /** For each wait, the callbacks that made it. */
  readonly #waits = new Set<readonly CallbackScope[]>();

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** Must be called in the asynchronous context of the request. Returns undefined if no such callback made it. */
  open(queueKey: QueueKey, known: KnownKeys, reject: (reason: string) => void): OwnLockWait | undefined {
    const scopes = enclosingScopes().filter(({ key }) => isDirectlyUnder(queueKey.queue, key));
    if (scopes.length === 0) return undefined;
    this.#waits.add(scopes);
    const explain = (): string | undefined => {
      const blocker = this.#findBlocker(queueKey, scopes, known);
      return blocker && this.#describe(blocker);
    };
    const rejectIfBlocked = (): void => {
      const reason = explain();
      if (reason !== undefined) reject(reason);
    };
    const timer = this.#context.clock.after(callbackGraceMs, rejectIfBlocked, 'background');
    const close = (): void => {
      timer.cancel();
      this.#waits.delete(scopes);
    };
    return { explain, close };
  }

  #findBlocker(queueKey: QueueKey, scopes: readonly CallbackScope[], known: KnownKeys): CallbackScope | undefined {
    const { queue, mode } = queueKey;
    // Another client's callback counts only if its key was read, which shows that it uses the same cluster.
    const isHolding = (scope: CallbackScope): boolean =>
      (scope.context === this.#context || known.isAtFront(scope.key)) && scope.isHolding();
    const hasOwnMode = ({ key }: CallbackScope): boolean =>
      mode !== exclusive && isDirectlyUnder(queue, key) && hasPrefix(key, tagRange(queue, mode.tag).key);
    const holding = scopes.filter(isHolding);
    const blocker = holding.find((scope) => !hasOwnMode(scope));
    if (blocker !== undefined || holding.length === 0) return blocker;
    // The request could share the lock with its callback, unless a request of another mode has queued between them,
    // or every slot belongs to a callback that waits for one more.
    const slots = new Set([...this.#waits].flat().filter((scope) => isHolding(scope) && hasOwnMode(scope))).size;
    return slots >= mode.capacity || known.hasOtherModeAhead(queueKey) ? holding[0] : undefined;
  }

  #describe({ key }: CallbackScope): string {
    const quoted = escapeControls(JSON.stringify(decodeUtf8(withoutNamespace(key, this.#context.namespace))));
    const remedy =
      'locks are not reentrant, so pass the held lock to the inner function, or acquire it after the callback';
    return `it waits for the key ${quoted}, which is held by the callback that requested it; ${remedy}`;
  }
}
