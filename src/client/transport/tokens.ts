/**
 * The token of a user with a password: fetched on first use, once for all waiting calls, and again after a member calls it invalid. Does
 * not retry by itself.
 */
import type { Clock } from '../clock.ts';
import { CallFailure, leaseError } from '../errors.ts';
import { decode, encode } from '../wire/codec.ts';
import { calls } from '../wire/schema.ts';
import type { Members } from './members.ts';
import { type Patience, patiently } from './patience.ts';

/**
 * Either `user` and `password`, or a `token` (JWT) from another source. All are strings, which `new Client` checks.
 *
 * The fields are loosely typed for compatibility: programs for 0.1.0 extend this interface and use `user` as a string, while programs for
 * 0.2.0 omit `user`. No stricter type accepts both.
 */
// biome-ignore-start lint/suspicious/noExplicitAny: see above
export interface Credentials {
  readonly user?: any;
  readonly password?: any;
  readonly token?: any;
}
// biome-ignore-end lint/suspicious/noExplicitAny: see above

/** Maximum time for one attempt to get a token. Members hash passwords slowly on purpose. */
const fetchMsMax = 5_000;

export class Tokens {
  readonly #members: Members;
  readonly #credentials: Credentials;
  readonly #clock: Clock;
  /** `token` is undefined if the cluster has authentication disabled. */
  #held: { readonly token: string | undefined } | undefined;
  #fetching: Promise<string | undefined> | undefined;

  constructor(members: Members, credentials: Credentials, clock: Clock) {
    this.#members = members;
    this.#credentials = credentials;
    this.#clock = clock;
  }

  /** Whether there can be another token after one that is refused. */
  get renewable(): boolean {
    return this.#credentials.token === undefined && this.#credentials.user !== undefined;
  }

  /** The token to send; undefined if authentication is disabled. Rejects with a `LeaseError`. */
  async current(patience: Patience): Promise<string | undefined> {
    if (this.#held !== undefined) return this.#held.token;
    this.#fetching ??= this.#fetch().finally(() => {
      this.#fetching = undefined;
    });
    return await patiently(this.#clock, this.#fetching, patience, () =>
      this.#members.explain('no member gave out a token in time'),
    );
  }

  /** Reports a refused token: the next call fetches a new one, unless that has already happened. */
  refused(token: string | undefined): void {
    if (this.#held?.token === token) this.#held = undefined;
  }

  async #fetch(): Promise<string | undefined> {
    if (!this.renewable) {
      this.#held = { token: this.#credentials.token };
      return this.#held.token;
    }
    const { user: name, password } = this.#credentials;
    const channel = await this.#members.choose({ timeoutMs: fetchMsMax });
    const request = encode('AuthenticateRequest', { name, password });
    const options = { metadata: {}, timeoutMs: fetchMsMax };
    try {
      const answer = await channel.unary(calls.authenticate[0], request, options);
      this.#held = { token: decode('AuthenticateResponse', answer).token };
    } catch (cause) {
      if (!(cause instanceof CallFailure)) throw cause;
      const error = leaseError(cause, 'read');
      if (error.code !== 'auth_not_enabled') {
        if (error.retryable) this.#members.failed(channel, error);
        throw error;
      }
      this.#held = { token: undefined };
    }
    return this.#held.token;
  }
}
