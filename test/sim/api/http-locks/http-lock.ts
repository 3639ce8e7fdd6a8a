/** A caller of Acquire, Renew and Release that follows docs/develop/other-languages.md, on a clock that is slow. */
import { type Int, toNumber } from '../../../../src/server/api/wire/int64.ts';
import type { Call, CallOptions, Stub } from '../stub.ts';

/** The slowest clock that the guarantees allow, which keeps its belief for the longest. */
const clockRate = 1 - 1 / 500;

interface Validity {
  readonly validMs: number;
}

export class HttpLock {
  readonly id: string;
  readonly token: number;
  readonly #stub: Stub;
  readonly #ttlMs: number;
  #deadlineMs = 0;
  #hasEnded = false;

  private constructor(stub: Stub, id: string, token: number, ttlMs: number) {
    this.#stub = stub;
    this.id = id;
    this.token = token;
    this.#ttlMs = ttlMs;
  }

  /** One call. Resolves with the error's text if it fails. */
  static async acquire(
    stub: Stub,
    { name, ttlMs, waitMs }: { readonly name: string; readonly ttlMs: number; readonly waitMs: number },
    options: CallOptions = {},
  ): Promise<HttpLock | string> {
    const request = { name, ttl: `${ttlMs}ms`, wait: `${waitMs}ms` };
    const call = await stub.call<Validity & { id: string; token: Int }>('acquire', request, {
      timeoutMs: waitMs + 5_000,
      ...options,
    });
    if (call.response === undefined) return call.error as string;
    const lock = new HttpLock(stub, call.response.id, toNumber(call.response.token), ttlMs);
    lock.#extend(call);
    return lock;
  }

  held(): boolean {
    return !this.#hasEnded && this.#stub.cluster.nowMs < this.#deadlineMs;
  }

  get isRenewalDue(): boolean {
    return this.#deadlineMs - this.#stub.cluster.nowMs < (2 / 3) * this.#ttlMs;
  }

  /** One call, on any member. */
  async renew(): Promise<'renewed' | 'lost' | 'failed'> {
    const call = await this.#stub.call<Validity>('renew', { id: this.id }, { timeoutMs: this.#ttlMs / 4 });
    this.#extend(call);
    if (call.response !== undefined) return 'renewed';
    return call.error?.includes('the lock is lost') === true ? 'lost' : 'failed';
  }

  stopRelying(): void {
    this.#hasEnded = true;
  }

  /** One call, on any member. */
  async release(): Promise<void> {
    this.stopRelying();
    await this.#stub.call('release', { id: this.id });
  }

  #extend({ sentMs, response }: Call<Validity>): void {
    if (response !== undefined) this.#deadlineMs = Math.max(this.#deadlineMs, sentMs + response.validMs / clockRate);
  }
}
