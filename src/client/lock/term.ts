/**
 * One period of leadership in a client's `Election`, unrelated to Raft terms. It is a lock (`Held`) whose value can be
 * changed.
 */

import { checkOnRead, onAbort } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import { Deadline } from '../deadline.ts';
import { LeaseError } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import type { CallSettings } from '../transport/calls.ts';
import { waitWithLimit } from '../transport/wait-limit.ts';
import { toBytes, type ValueLike } from '../values.ts';
import { getHeader } from '../wire/codec.ts';
import type { AcquiredKey } from './candidate-key.ts';
import { Held } from './held.ts';
import type { QueueParts } from './queue.ts';
import { firstKv, heldCompares } from './queue-txns.ts';

/** Maximum attempts to proclaim, as an operator may write to the key meanwhile. */
const attemptsMax = 3;

export class Term extends Held {
  readonly #abort = new AbortController();
  #modRevision: bigint;
  /** Proclamations run in order, so that the last one requested is the last one visible. */
  #lastProclaim: Promise<void> = Promise.resolve();

  /** @internal Use `Election.campaign`. `stop` aborts when the campaign ends, and aborts the term's `signal` too. */
  constructor(parts: QueueParts, acquired: AcquiredKey, stop: AbortSignal) {
    super(parts, acquired);
    this.#modRevision = acquired.modRevision;
    const unsubscribe = onAbort(stop, () => this.#abort.abort(stop.reason));
    const lost = this.lossSignal();
    onAbort(lost, () => {
      unsubscribe();
      this.#abort.abort(lost.reason);
    });
    checkOnRead(this.#abort.signal, () => this.checkForLoss());
  }

  /**
   * Like a lock's `signal`, but it also aborts with the campaign's signal. The term is then still held until its loop
   * iteration ends.
   */
  override get signal(): AbortSignal {
    this.checkForLoss();
    return this.#abort.signal;
  }

  /**
   * Changes the leader's public value. Rejects with `lease_lost` or `not_held` if the term is over. The timeout and
   * signal also cover the wait for earlier calls of `proclaim`.
   */
  proclaim(value: ValueLike, settings: CallSettings = {}): Promise<void> {
    const bytes = toBytes(value);
    const proclaimed = this.#proclaimAfter(this.#lastProclaim, bytes, settings);
    this.#lastProclaim = Promise.allSettled([this.#lastProclaim, proclaimed]).then(() => {});
    return proclaimed;
  }

  /** Resigns, and lets the next candidate lead. See `release`. */
  resign(settings?: CallSettings): Promise<void> {
    return this.release(settings);
  }

  async #proclaimAfter(earlier: Promise<void>, value: Uint8Array, settings: CallSettings): Promise<void> {
    const { context } = this.parts;
    const deadline = Deadline.of(context, settings);
    await waitWithLimit(context.clock, earlier, deadline, () => 'an earlier call of proclaim has not completed');
    await this.#proclaim(value, deadline);
  }

  /**
   * Writes with a compare on the last known mod revision, so a delayed earlier attempt changes nothing. An attempt
   * whose response was lost is recognized by its value.
   */
  async #proclaim(value: Uint8Array, deadline: Deadline): Promise<void> {
    const { key, token, handle } = this.acquired;
    const put = { key, value, lease: handle.session.id };
    let mayHaveApplied = false;
    const onAttempt = (inDoubt: boolean): void => {
      mayHaveApplied ||= inDoubt;
    };
    for (let tries = 0; tries < attemptsMax; tries++) {
      this.check();
      const request = {
        compare: [...heldCompares(key, token, put.lease), keyHas(key, 'modRevision', this.#modRevision)],
        success: [{ requestPut: put }],
        failure: [{ requestRange: { key } }],
      };
      const response = await this.parts.context.calls.call(
        'txn',
        request,
        { kind: 'repeatable', onAttempt },
        { deadline },
      );
      const found = firstKv(response, 0);
      if (response.succeeded) this.#modRevision = getHeader(response).revision;
      else if (found?.createRevision === token) this.#modRevision = found.modRevision;
      else throw new LeaseError('not_held', 'the term has ended', { mayHaveApplied });
      if (response.succeeded || (found !== undefined && Buffer.compare(found.value, value) === 0)) return;
    }
    throw new LeaseError('unavailable', 'another client keeps modifying the leader key', {
      retryable: true,
      mayHaveApplied,
    });
  }
}

checkMethods(Term.prototype, ['await term.proclaim(value, { timeout, signal }?)', 'await term.resign(settings?)']);
