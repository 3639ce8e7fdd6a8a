/**
 * Chooses the endpoint for a client's calls and streams. All of them use the *current* endpoint until one reports that
 * it has failed. That endpoint is then *avoided* for a while, which means that it is tried last. The next call chooses
 * at random among the others, so the clients of a dead member spread over the cluster. If a connection attempt is slow,
 * other endpoints are tried in parallel. The same reports determine the state of the public `Connection`.
 */

import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import { backoffMs } from '../backoff.ts';
import { type Clock, sleep } from '../clock.ts';
import { closedError, isFromMember, LeaseError } from '../errors.ts';
import type { Channel, Connect } from './channel.ts';
import { ConnectedEvent, Connection, DisconnectedEvent } from './connection.ts';
import { Features } from './features.ts';
import { race } from './race.ts';
import { type WaitLimit, waitWithLimit } from './wait-limit.ts';

/** Bounds of the time for which a failed endpoint is avoided. It doubles with each consecutive failure. */
const avoidMsMin = 100;
const avoidMsMax = 5_000;
/** For how long error messages repeat a member's own reason for a failure. It covers a call's default timeout. */
const reasonKeptMs = 10_000;
/** Maximum number of endpoints, including discovered ones. */
const endpointsMax = 64;
/** Only failures with these codes can make the client count as disconnected. */
const outageCodes: readonly string[] = ['unavailable', 'timeout', 'no_leader'];

interface Endpoint {
  readonly channel: Channel;
  /** Consecutive failures. */
  failures: number;
  /** Other endpoints are preferred until this time on the monotonic clock. */
  avoidedUntilMs: number;
  /** The message of the endpoint's last failure, for `explain`. */
  lastError: string | undefined;
  /**
   * The reason that the member itself last gave for a failure, such as a full disk. Such a member also closes its
   * connections, and the resulting errors replace `lastError` although they say less.
   */
  reason?: { readonly text: string; readonly untilMs: number };
}

export class Balancer {
  readonly connection = new Connection();
  /** Whether a member has ever responded, if only with an error. */
  hasReachedCluster = false;
  readonly #connect: Connect;
  readonly #clock: Clock;
  readonly #connectTimeoutMs: number;
  readonly #endpoints: Endpoint[] = [];
  readonly #closed = new AbortController();
  readonly #listeners: (() => void)[] = [];
  #current: Endpoint | undefined;
  /** The endpoint last passed to `prefer`, until it fails. It is the leader's, with the option `prefer: 'leader'`. */
  #preferred: Endpoint | undefined;
  /** The running search for an endpoint, which all callers of `choose` share, and how many of them still wait. */
  #pendingChoice: Promise<Endpoint> | undefined;
  #waitingCalls = 0;
  /** Failures of any endpoint since a member last served this client. */
  #failures = 0;

  /** `connectTimeoutMs` limits a connection attempt, after which the endpoint counts as failed until a later retry. */
  constructor(endpoints: readonly string[], connect: Connect, clock: Clock, connectTimeoutMs = 3_000) {
    this.#connectTimeoutMs = connectTimeoutMs;
    this.#connect = connect;
    this.#clock = clock;
    for (const endpoint of endpoints) this.add(endpoint);
  }

  /** Adds an endpoint, unless it is known or there are too many. */
  add(endpoint: string): void {
    if (this.#endpoints.length >= endpointsMax || this.#closed.signal.aborted) return;
    if (this.#endpoints.some(({ channel }) => channel.endpoint === endpoint)) return;
    const channel = this.#connect(endpoint);
    this.#endpoints.push({ channel, failures: 0, avoidedUntilMs: Number.NEGATIVE_INFINITY, lastError: undefined });
  }

  /**
   * The channel to use. Rejects with a `LeaseError`: `unavailable` if no member could be reached in time, `cancelled`
   * or `closed`.
   */
  async choose(limit: WaitLimit): Promise<Channel> {
    if (this.#closed.signal.aborted) throw closedError('the client');
    if (this.#current !== undefined) return this.#current.channel;
    this.#pendingChoice ??= inBackground(() => this.#connectToAny()).finally(() => {
      this.#pendingChoice = undefined;
    });
    const explain = (): string => this.explain('no member could be reached in time');
    this.#waitingCalls++;
    try {
      return (await waitWithLimit(this.#clock, this.#pendingChoice, limit, explain)).channel;
    } finally {
      this.#waitingCalls--;
    }
  }

  /**
   * Reports a failure specific to this member, which is then avoided for a while if there is another. Concurrent
   * failures count once.
   */
  reportFailure(channel: Channel, error?: LeaseError): void {
    const endpoint = this.#findEndpoint(channel);
    if (endpoint === undefined) return;
    endpoint.lastError = error?.message;
    if (error !== undefined && isFromMember(error)) {
      this.hasReachedCluster = true;
      endpoint.reason = { text: error.message, untilMs: this.#clock.monotonicMs() + reasonKeptMs };
    }
    if (this.#preferred === endpoint) this.#preferred = undefined;
    const isAlreadyAvoided = endpoint.avoidedUntilMs > this.#clock.monotonicMs();
    if (!isAlreadyAvoided) this.#recordFailure(endpoint, error);
    if (this.#current !== endpoint) return;
    this.#current = undefined;
    this.#notify();
  }

  /**
   * Reports a response. `withoutLeader` means that the member could have given it from its local state. Such a response
   * shows that the member works, but not that the cluster is available.
   */
  reportSuccess(channel: Channel, withoutLeader = false): void {
    const endpoint = this.#findEndpoint(channel);
    if (endpoint !== undefined) endpoint.failures = 0;
    this.hasReachedCluster = true;
    if (withoutLeader) return;
    this.#failures = 0;
    if (this.connection.state !== 'connected') this.connection.change(new ConnectedEvent(channel.endpoint));
  }

  /** Directs new calls and streams to this member, unless it has failed lately. */
  prefer(channel: Channel): void {
    const endpoint = this.#findEndpoint(channel);
    if (endpoint === undefined || endpoint.avoidedUntilMs > this.#clock.monotonicMs()) return;
    if (this.#closed.signal.aborted) return;
    this.#current = endpoint;
    this.#preferred = endpoint;
  }

  /** Whether a long-lived stream on this channel should move to a preferred member. */
  shouldMove(channel: Channel): boolean {
    const preferred = this.#preferred;
    return preferred !== undefined && preferred === this.#current && preferred.channel !== channel;
  }

  /** Calls the listener whenever a search has chosen a member, and whenever the chosen one fails; not for `prefer`. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Appends the last error of each endpoint to a timeout message, unless a member is in use. */
  explain(message: string): string {
    return this.#current === undefined ? this.#withLastErrors(message) : message;
  }

  features(channel: Channel): Features {
    return Features.of(channel, this.#clock);
  }

  get channels(): readonly Channel[] {
    return this.#endpoints.map(({ channel }) => channel);
  }

  /** Fires when the client is closed. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  close(): void {
    this.#closed.abort();
    for (const { channel } of this.#endpoints) channel.close();
  }

  #findEndpoint(channel: Channel): Endpoint | undefined {
    return this.#endpoints.find((each) => each.channel === channel);
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }

  #withLastErrors(message: string): string {
    const nowMs = this.#clock.monotonicMs();
    const texts = this.#endpoints.flatMap(({ reason, lastError }) => [
      reason !== undefined && nowMs < reason.untilMs ? reason.text : undefined,
      lastError,
    ]);
    return [message, ...new Set(texts.filter((text) => text !== undefined))].join('; ');
  }

  /** Avoids the endpoint. After as many consecutive failures as there are endpoints, the client is disconnected. */
  #recordFailure(endpoint: Endpoint, error?: LeaseError): void {
    const avoidMs = backoffMs(this.#clock, endpoint.failures++, avoidMsMin, avoidMsMax);
    endpoint.avoidedUntilMs = this.#clock.monotonicMs() + avoidMs;
    if (error !== undefined && !outageCodes.includes(error.code)) return;
    if (++this.#failures < this.#endpoints.length || this.connection.state === 'disconnected' || this.closed.aborted) {
      return;
    }
    const message = this.#withLastErrors('the cluster is unavailable');
    this.connection.change(new DisconnectedEvent(new LeaseError('unavailable', message, { retryable: true })));
  }

  /** Retries until a member is connected, no call waits, or the client is closed. */
  async #connectToAny(): Promise<Endpoint> {
    const { signal } = this.#closed;
    for (;;) {
      const done = new AbortController();
      const unsubscribe = onAbort(signal, () => done.abort());
      // This iterator is lazy: an attempt starts only when `race` takes it, and none starts after the client is closed.
      const endpoints = this.#connectionOrder()
        .values()
        .filter(() => !signal.aborted);
      const winner = await race(
        this.#clock,
        endpoints.map((each) => this.#tryConnect(each, done.signal)),
      );
      // Ends the slower attempts.
      done.abort();
      unsubscribe();
      if (signal.aborted) throw closedError('the client');
      if (winner !== undefined) {
        this.#current = winner;
        this.#notify();
        return winner;
      }
      await sleep(this.#clock, avoidMsMin * (0.5 + this.#clock.random()), signal);
      if (this.#waitingCalls === 0) throw new LeaseError('unavailable', 'no member was reached', { retryable: true });
    }
  }

  async #tryConnect(endpoint: Endpoint, signal: AbortSignal): Promise<Endpoint> {
    try {
      await endpoint.channel.ready(this.#connectTimeoutMs, signal);
    } catch (error) {
      if (signal.aborted) throw error;
      endpoint.lastError = (error as Error).message;
      this.#recordFailure(endpoint);
      throw error;
    }
    endpoint.lastError = undefined;
    // The channel may now lead to another server, with other methods.
    this.features(endpoint.channel).clear();
    return endpoint;
  }

  /** Returns the endpoints in random order, with those that failed recently last. */
  #connectionOrder(): readonly Endpoint[] {
    const nowMs = this.#clock.monotonicMs();
    const shuffled = this.#endpoints.map((endpoint) => ({ endpoint, rank: this.#clock.random() }));
    shuffled.sort((a, b) => a.rank - b.rank);
    const remainingAvoidMs = (endpoint: Endpoint): number => Math.max(0, endpoint.avoidedUntilMs - nowMs);
    return shuffled.map(({ endpoint }) => endpoint).sort((a, b) => remainingAvoidMs(a) - remainingAvoidMs(b));
  }
}
