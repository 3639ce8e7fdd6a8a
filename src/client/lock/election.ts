/** Elections: candidates queue as for a lock. The first in the queue leads, and its key's value is its proclamation. */
import { withAnySignal } from '../abort.ts';
import { sleep } from '../clock.ts';
import { LeaseError } from '../errors.ts';
import { type Stoppable, stoppable } from '../stoppable.ts';
import type { CallSettings } from '../transport/calls.ts';
import { bytesOf, type Duration, type KeyLike, type ValueLike, type WireRange } from '../values.ts';
import { type Leader, leaders, oldest } from './leaders.ts';
import { exclusive } from './mode.ts';
import { Candidate, type QueueParts } from './queue.ts';
import { queueRange } from './queue-wire.ts';
import type { Session, Sessions } from './session.ts';
import { Term } from './term.ts';
import { Wait } from './wait.ts';

export interface ElectionOptions {
  /** Session for the terms. By default one of the client's own, replaced after each loss. */
  readonly session?: Session | undefined;
  /** TTL of the client's own session; 15 s by default. */
  readonly ttl?: Duration | undefined;
}

export interface CampaignOptions {
  /** Ends the campaign, and its loop without an error. The `signal` of a term fires too. */
  readonly signal?: AbortSignal | undefined;
}

const pauseMsMin = 100;
const pauseMsMax = 5_000;

/** One election, by its name. Made by `client.election()`; sends nothing until it is used. */
export class Election {
  readonly #parts: QueueParts;
  readonly #sessions: Sessions;
  readonly #queue: WireRange;
  readonly #options: ElectionOptions;

  constructor(parts: QueueParts, sessions: Sessions, name: KeyLike, options: ElectionOptions) {
    this.#parts = parts;
    this.#sessions = sessions;
    this.#queue = queueRange(name, parts.core.namespace);
    this.#options = options;
  }

  /**
   * Campaigns for leadership. Each turn of the loop is one term; leaving the turn resigns. If the term is lost, its `signal` aborts, and
   * the next turn begins when this candidate has won again. The loop ends without an error when `signal` fires. It throws if the given
   * session is lost, the client is closed, or the cluster refuses for good.
   * @example
   * for await (const term of client.election('scheduler').campaign('host-7', { signal: stop })) {
   *   await runScheduler({ signal: term.signal, fence: term.token });
   * }
   */
  campaign(value: ValueLike, { signal }: CampaignOptions = {}): Stoppable<Term> {
    const bytes = bytesOf(value);
    return stoppable(signal, (stop) => this.#terms(bytes, stop));
  }

  /**
   * Follows the leader: yields the present one, then every change of leader or value, and undefined while there is none. Changes are
   * skipped only if the reader is far behind or the cluster compacted meanwhile. Ends without an error when `signal` fires.
   */
  observe({ signal }: CampaignOptions = {}): Stoppable<Leader | undefined> {
    return stoppable(signal, (stop) => leaders(this.#parts, this.#queue, stop));
  }

  /** The present leader; undefined if there is none. */
  leader(settings: CallSettings = {}): Promise<Leader | undefined> {
    return oldest(this.#parts.core, this.#queue, settings);
  }

  async *#terms(value: Uint8Array, stop: AbortSignal): AsyncGenerator<Term, void, undefined> {
    const { clock, closed } = this.#parts.core;
    for (let failures = 0; !stop.aborted; ) {
      let term: Term;
      try {
        term = await this.#term(value, stop);
        failures = 0;
      } catch (error) {
        if (stop.aborted) return;
        if (!this.#mayPass(error)) throw error;
        const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** failures++) * (0.5 + clock.random());
        await withAnySignal([stop, closed], (signal) => sleep(clock, pauseMs, signal));
        continue;
      }
      try {
        yield term;
      } finally {
        await term[Symbol.asyncDispose]();
      }
    }
  }

  #term(value: Uint8Array, stop: AbortSignal): Promise<Term> {
    const parts = this.#parts;
    const options = { signal: stop, timeoutMs: Number.POSITIVE_INFINITY, subject: 'the election' };
    return Wait.run(parts.core, options, async (wait) => {
      const use = await this.#sessions.use(this.#options.session, this.#options.ttl, wait.signal);
      const candidate = new Candidate(parts, { queue: this.#queue, mode: exclusive, use, value }, wait);
      return new Term(parts, await candidate.acquire(), stop);
    });
  }

  /** Whether to campaign again after this error. */
  #mayPass(error: unknown): boolean {
    if (!(error instanceof LeaseError)) return false;
    const { session } = this.#options;
    return error.retryable || (error.code === 'lease_lost' && (session === undefined || session.held()));
  }
}
