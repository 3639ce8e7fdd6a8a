/**
 * Caches the auth token. It is fetched on first use, once for all waiting calls, and again after a member rejects it.
 * Callers handle retries.
 */
import { inBackground } from '../background.ts';
import type { Clock } from '../clock.ts';
import { CallFailure, toLeaseError } from '../errors.ts';
import { wireCall } from '../wire/codec.ts';
import type { Balancer } from './balancer.ts';
import { type WaitLimit, waitWithLimit } from './wait-limit.ts';

/**
 * Either `user` and `password`, or a `token` (JWT) from another source. They may be undefined, as environment variables
 * are where authentication is off.
 */
export interface Credentials {
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  readonly token?: string | undefined;
}

/** Maximum time for one attempt to get a token. Members hash passwords slowly on purpose. */
const fetchMsMax = 5_000;

export class Tokens {
  readonly #balancer: Balancer;
  readonly #credentials: Credentials;
  readonly #clock: Clock;
  /** The cached token, which is undefined if the cluster has authentication disabled. */
  #cached: { readonly token: string | undefined } | undefined;
  #pendingFetch: Promise<string | undefined> | undefined;

  constructor(balancer: Balancer, credentials: Credentials, clock: Clock) {
    this.#balancer = balancer;
    this.#credentials = credentials;
    this.#clock = clock;
  }

  /** Whether a rejected token can be replaced. */
  get renewable(): boolean {
    return this.#credentials.token === undefined && this.#credentials.user !== undefined;
  }

  /** The token to send; undefined if authentication is disabled. Rejects with a `LeaseError`. */
  async current(limit: WaitLimit): Promise<string | undefined> {
    if (this.#cached !== undefined) return this.#cached.token;
    this.#pendingFetch ??= inBackground(() => this.#fetch()).finally(() => {
      this.#pendingFetch = undefined;
    });
    return await waitWithLimit(this.#clock, this.#pendingFetch, limit, () =>
      this.#balancer.explain('no member issued an auth token in time'),
    );
  }

  /** Discards a rejected token, unless it has already been replaced. The next call fetches a new one. */
  invalidate(token: string | undefined): void {
    if (this.#cached?.token === token) this.#cached = undefined;
  }

  async #fetch(): Promise<string | undefined> {
    if (!this.renewable) {
      this.#cached = { token: this.#credentials.token };
      return this.#cached.token;
    }
    const { user: name, password } = this.#credentials;
    const channel = await this.#balancer.choose({ timeoutMs: fetchMsMax });
    const { path, encode, decode } = wireCall('authenticate');
    try {
      const response = await channel.unary(path, encode({ name, password }), { metadata: {}, timeoutMs: fetchMsMax });
      this.#cached = { token: decode(response).token };
    } catch (cause) {
      if (!(cause instanceof CallFailure)) throw cause;
      const error = toLeaseError(cause, 'read');
      if (error.code !== 'auth_not_enabled') {
        if (error.retryable) this.#balancer.reportFailure(channel, error);
        throw error;
      }
      this.#cached = { token: undefined };
    }
    return this.#cached.token;
  }
}
