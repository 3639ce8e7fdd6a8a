/**
 * Leader election among clients, unrelated to Raft. Candidates queue as they do for a lock. The first in the queue is
 * the leader, and its key holds the proclaimed value.
 */

import { isAbortOf } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import { type ElectionTraceMessage, traces } from '../diagnostics.ts';
import { hasCode, type LeaseError } from '../errors.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { isTransient } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';
import { type Stoppable, stoppable } from '../stoppable.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, type KeyLike, toBytes, type ValueLike, type WireRange } from '../values.ts';
import type { ImplicitSessions } from './implicit-sessions.ts';
import { exclusive } from './mode.ts';
import { type Leader, observeLeaders, readLeader } from './observe.ts';
import { Candidate, type QueueParts } from './queue.ts';
import { queueRange } from './queue-txns.ts';
import type { Session } from './session.ts';
import { Term } from './term.ts';
import { Wait } from './wait.ts';

export interface ElectionOptions {
  /** The session for the terms. By default the client creates one, and replaces it after each loss. */
  readonly session?: Session | undefined;
  /** The TTL of the session that the client creates; 15 s by default. */
  readonly ttl?: Duration | undefined;
}

export interface CampaignOptions {
  /** Stops the campaign; its loop ends without an error. The current term's `signal` aborts too. */
  readonly signal?: AbortSignal | undefined;
}

/** A callback that runs during one term. */
export type TermCallback = (term: Term) => unknown;

/** A named election. Created by `client.election()`; sends no request until it is used. */
export class Election {
  readonly #parts: QueueParts;
  readonly #sessions: ImplicitSessions;
  readonly #queue: WireRange;
  readonly #name: string;
  /** Names the election in warnings. */
  readonly #subject: string;
  readonly #options: ElectionOptions;

  /** @internal */
  constructor(parts: QueueParts, sessions: ImplicitSessions, name: KeyLike, options: ElectionOptions) {
    this.#parts = parts;
    this.#sessions = sessions;
    this.#queue = queueRange(name, parts.context.namespace);
    this.#name = decodeUtf8(toBytes(name));
    this.#subject = `election ${JSON.stringify(this.#name)}`;
    this.#options = options;
  }

  /**
   * Campaigns for leadership. Each iteration is one term, and finishing it resigns. If the term is lost, its `signal`
   * aborts, and a new term begins when this candidate has won again. The loop ends without an error when `signal`
   * fires. It continues through outages and alarms, and throws if the given session is lost, the client is closed, or
   * the cluster returns a permanent error.
   * @example for await (const term of client.election('scheduler').campaign('host-7', { signal: stop })) {
   *   await runScheduler({ signal: term.signal, fence: term.token }); }
   */
  campaign(value: ValueLike, { signal }: CampaignOptions = {}): Stoppable<Term> {
    const bytes = toBytes(value);
    return stoppable(signal, (stop) => this.#terms(bytes, stop, 'campaign'));
  }

  /**
   * Like a loop over `campaign` with `callback` as its body, but the callback's work belongs to the term's trace.
   * Resolves when `signal` has aborted and the last term is over. Rejects if the campaign or the callback throws,
   * except for the error of the term's aborted signal.
   * @example await client.election('scheduler').lead('host-7', { signal: stop }, ({ signal }) => schedule(signal));
   */
  async lead(value: ValueLike, { signal }: CampaignOptions, callback: TermCallback): Promise<void> {
    const bytes = toBytes(value);
    for await (const term of stoppable(signal, (stop) => this.#terms(bytes, stop, 'lead'))) {
      await this.#trace(term, async () => {
        try {
          await callback(term);
        } catch (error) {
          if (!isAbortOf(term.signal, error)) throw error;
        }
      });
    }
  }

  /**
   * Yields the current leader, then every change of leader or value, and undefined while there is no leader. Changes
   * are skipped only if the consumer is far behind or the history was compacted. Ends without an error when `signal`
   * aborts.
   */
  observe({ signal }: CampaignOptions = {}): Stoppable<Leader | undefined> {
    return stoppable(signal, (stop) => observeLeaders(this.#parts, this.#queue, this.#subject, stop));
  }

  /** Returns the current leader, or undefined if there is none. */
  leader(settings: CallSettings = {}): Promise<Leader | undefined> {
    return readLeader(this.#parts.context, this.#queue, settings);
  }

  async *#terms(
    value: Uint8Array,
    stop: AbortSignal,
    method: 'campaign' | 'lead',
  ): AsyncGenerator<Term, void, undefined> {
    const shouldRetry = (error: unknown): error is LeaseError => this.#shouldRetry(error);
    const options = { subject: this.#subject, signal: stop, shouldRetry };
    while (!stop.aborted) {
      let term: Term;
      try {
        term = await retryOutages(this.#parts.context, options, () => this.#acquireTerm(value, stop));
      } catch (error) {
        if (stop.aborted) return;
        throw error;
      }
      // `lead` traces its callback. The body of a loop over `campaign` runs in the caller's asynchronous context, which
      // a trace cannot enclose. So this trace only spans the iteration, to show the term's duration and its loss.
      const iteration = Promise.withResolvers<void>();
      if (method === 'campaign') void this.#trace(term, () => iteration.promise);
      try {
        yield term;
      } finally {
        iteration.resolve();
        await term[Symbol.asyncDispose]();
      }
    }
  }

  #trace(term: Term, work: () => unknown): unknown {
    if (!traces.election.hasSubscribers) return work();
    const message: ElectionTraceMessage = { name: this.#name, token: term.token, loss: undefined };
    return traces.election.tracePromise(async () => {
      try {
        return await work();
      } finally {
        message.loss = term.loss;
      }
    }, message);
  }

  #acquireTerm(value: Uint8Array, stop: AbortSignal): Promise<Term> {
    const parts = this.#parts;
    const options = { signal: stop, subject: this.#subject, isCampaign: true };
    return Wait.run(parts.context, options, async (wait) => {
      const handle = await this.#sessions.acquire(this.#options.session, this.#options.ttl, wait.signal);
      const candidate = new Candidate(parts, { queue: this.#queue, mode: exclusive, handle, value }, wait);
      return new Term(parts, await candidate.acquire(), stop);
    });
  }

  /** Whether to campaign again. `lease_lost` under a session that is still held means that only the key was deleted. */
  #shouldRetry(error: unknown): error is LeaseError {
    const { session } = this.#options;
    return isTransient(error) || (hasCode(error, 'lease_lost') && (session === undefined || session.held()));
  }
}

checkMethods(Election.prototype, [
  'for await (const term of election.campaign(value, { signal }?))',
  'await election.lead(value, { signal }, callback)',
  'for await (const leader of election.observe({ signal }?))',
  'await election.leader({ timeout, signal }?)',
]);
