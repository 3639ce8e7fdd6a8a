/** One term of an election's leader. */
import { onAbort } from '../abort.ts';
import { type Budget, budgetOf } from '../budget.ts';
import { LeaseError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { patiently } from '../transport/patience.ts';
import { bytesOf, type ValueLike } from '../values.ts';
import { headerOf } from '../wire/codec.ts';
import { Held } from './held.ts';
import type { Place, QueueParts } from './queue.ts';
import { heldCompares, kvOf, proclaimTxn } from './queue-wire.ts';

/** Maximum attempts to proclaim, as an operator may write to the key meanwhile. */
const triesMax = 3;

export class Term extends Held {
  readonly #signal = new AbortController();
  #modRevision: bigint;
  /** Proclamations run in order, so that the last one requested is the last one visible. */
  #proclaimed: Promise<void> = Promise.resolve();

  /** Internal. `signal` also fires with `stop`, the end of the campaign. */
  constructor(parts: QueueParts, place: Place, stop: AbortSignal) {
    super(parts, place);
    this.#modRevision = place.modRevision;
    const undo = onAbort(stop, () => this.#signal.abort(stop.reason));
    onAbort(this.lost(), () => {
      undo();
      this.#signal.abort(this.lost().reason);
    });
  }

  /** Like a lock's `signal`. It also aborts when the campaign's signal fires, though the term is held until its turn of the loop ends. */
  override get signal(): AbortSignal {
    this.lost();
    return this.#signal.signal;
  }

  /**
   * Changes the leader's public value. Rejects with `lease_lost` or `not_held` if the term is over. The timeout and signal also cover the
   * wait for earlier calls of `proclaim`.
   */
  proclaim(value: ValueLike, settings: CallSettings = {}): Promise<void> {
    const bytes = bytesOf(value);
    const done = this.#proclaimAfter(this.#proclaimed, bytes, settings);
    this.#proclaimed = Promise.allSettled([this.#proclaimed, done]).then(() => {});
    return done;
  }

  /** Resigns, and lets the next candidate lead. See `release`. */
  resign(settings?: CallSettings): Promise<void> {
    return this.release(settings);
  }

  async #proclaimAfter(earlier: Promise<void>, value: Uint8Array, settings: CallSettings): Promise<void> {
    const { core } = this.parts;
    const budget = budgetOf(core, settings);
    const patience = { timeoutMs: budget().timeout, signal: settings.signal };
    await patiently(core.clock, earlier, patience, () => 'an earlier call of proclaim has not completed');
    await this.#proclaim(value, budget);
  }

  /**
   * Writes only over the last known value: an earlier attempt that arrives late changes nothing, and one whose answer was lost is
   * recognised by its value.
   */
  async #proclaim(value: Uint8Array, budget: Budget): Promise<void> {
    const { key, token, use } = this.place;
    const put = { key, value, lease: use.session.id };
    let mayHaveApplied = false;
    const onAttempt = (inDoubt: boolean): void => {
      mayHaveApplied ||= inDoubt;
    };
    for (let tries = 0; tries < triesMax; tries++) {
      this.check();
      const request = proclaimTxn(heldCompares(key, token, put.lease), put, this.#modRevision);
      const answer = await this.parts.core.calls.call('txn', request, { kind: 'repeatable', onAttempt }, budget());
      const found = kvOf(answer, 0);
      if (answer.succeeded) this.#modRevision = headerOf(answer).revision;
      else if (found?.createRevision === token) this.#modRevision = found.modRevision;
      else throw new LeaseError('not_held', 'the term is over', { mayHaveApplied });
      if (answer.succeeded || (found !== undefined && sameBytes(found.value, value))) return;
    }
    throw new LeaseError('unavailable', 'somebody else writes to the key of this term', {
      retryable: true,
      mayHaveApplied,
    });
  }
}

function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
