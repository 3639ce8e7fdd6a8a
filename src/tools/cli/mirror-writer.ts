/**
 * Writes the transactions of `leasectl make-mirror` to its destination. A transaction without a response is sent again,
 * and its first copy may arrive after later ones. Each therefore requires that none of its keys has been put since the
 * previous response. A compare cannot tell a deleted key from one that never existed, so a late put can still recreate
 * a deleted key.
 */
import type { ClientContext } from '../../client/context.ts';
import { hasCode, type LeaseError } from '../../client/errors.ts';
import { isRefusal } from '../../client/refusals.ts';
import { retryOutages } from '../../client/retry-outages.ts';
import { getHeader, type Sparse } from '../../client/wire/codec.ts';
import { CompareResult, CompareTarget } from '../../proto/generated/enums.ts';
import type { RequestOp } from '../../proto/generated/messages.ts';

type Operations = readonly Sparse<RequestOp>[];

/** The compares fail if a key existed before the first write, a response was lost, or another client writes them. */
const attemptsMax = 5;

export class MirrorWriter {
  readonly #clientContext: ClientContext;
  readonly #signal: AbortSignal;
  /** The destination's revision in the last response. */
  #revision = 0n;
  /** Compares need read permission, which the destination's user may lack. */
  #canCompare = true;

  constructor(clientContext: ClientContext, signal: AbortSignal) {
    this.#clientContext = clientContext;
    this.#signal = signal;
  }

  /** Applies puts and deletes of single keys atomically. Waits while the destination refuses them. */
  write(success: Operations): Promise<void> {
    const shouldRetry = (error: unknown): error is LeaseError => isRefusal(error) && !error.mayHaveApplied;
    const options = { subject: 'a write to the destination', signal: this.#signal, shouldRetry };
    return retryOutages(this.#clientContext, options, () => this.#write(success));
  }

  /** If compares cannot be used, a txn without a response is not repeated. */
  async #write(success: Operations): Promise<void> {
    try {
      for (let attempt = 0; this.#canCompare && attempt < attemptsMax; attempt++) {
        if (await this.#writeIfUnchanged(success)) return;
      }
    } catch (error) {
      if (hasCode(error, 'permission_denied')) this.#canCompare = false;
      else if (!hasCode(error, 'request_too_large')) throw error;
    }
    const response = await this.#clientContext.calls.call(
      'txn',
      { success },
      { kind: 'once' },
      { signal: this.#signal },
    );
    this.#revision = getHeader(response).revision;
  }

  async #writeIfUnchanged(success: Operations): Promise<boolean> {
    const unchanged = {
      target: CompareTarget.MOD,
      result: CompareResult.LESS,
      modRevision: this.#revision + 1n,
    };
    const compare = success.map((op) => ({ key: (op.requestPut ?? op.requestDeleteRange)?.key, ...unchanged }));
    const response = await this.#clientContext.calls.call(
      'txn',
      { compare, success },
      { kind: 'repeatable' },
      { signal: this.#signal },
    );
    this.#revision = getHeader(response).revision;
    return response.succeeded;
  }
}
