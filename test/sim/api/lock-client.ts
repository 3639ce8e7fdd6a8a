/**
 * A client of the Lock or Election service, such as jetcd. It uses short deadlines, cancels calls, and retries with the
 * same lease on any member, sometimes before the previous call has ended.
 */
import { type Int, toNumber } from '../../../src/server/api/wire/int64.ts';
import type { History, HoldRecord } from './history.ts';
import { Session } from './session.ts';
import { type Call, isLeaseNotFound, type Stub } from './stub.ts';

/** The response of Lock or of Campaign. */
interface Acquired {
  readonly key?: Uint8Array;
  readonly leader?: { readonly key: Uint8Array; readonly rev: Int };
}

const attemptsMax = 10;

export class LockClient {
  readonly #stub: Stub;
  readonly #history: History;
  readonly #name: string;
  readonly #method: 'lock' | 'campaign';
  readonly #timeoutMs: number;
  /** The probability that a retry goes to the same member. */
  readonly #stickiness: number;
  #member = 0;

  constructor(stub: Stub, history: History, name: string) {
    const { random } = stub;
    this.#stub = stub;
    this.#history = history;
    this.#name = name;
    this.#method = random.pick(['lock', 'campaign']);
    this.#timeoutMs = random.pick([300, 1_000, 2_000]);
    this.#stickiness = random.pick([0, 0.5, 0.9]);
  }

  /** Acquires and releases the lock with one lease after another, for as long as `isRunning`. */
  async run(isRunning: () => boolean): Promise<void> {
    const { random } = this.#stub;
    while (isRunning()) {
      const session = await Session.grant(this.#stub, this.#history, random.pick([5, 10, 60]));
      void session.keepAlive();
      while (isRunning() && !session.isLost && (await this.#lockOnce(session))) {
        await this.#stub.cluster.sleep(random.between(0, 1_000));
      }
      await session.revoke();
    }
  }

  /** Returns whether the lease can be used again. */
  async #lockOnce(session: Session): Promise<boolean> {
    const { cluster, random } = this.#stub;
    const acquired = await this.#acquire(session);
    if (acquired === undefined) return false;
    const { key, hold } = acquired;
    const token = await this.#readToken(key, hold);
    await cluster.sleep(random.pick([0, 50, 300, 1_000, 4_000]));
    await this.#readToken(key, hold);
    hold.releaseSentMs = cluster.nowMs;
    if (random.chance(0.2)) {
      // Unlock names only the key, so a late one could release the next acquisition with this lease.
      if (random.chance(0.5)) await this.#stub.call('unlock', { key });
      return false;
    }
    if (token === 0) return false;
    await this.#stub.callUntilDone('resign', { leader: { key, rev: token } });
    return true;
  }

  async #acquire(session: Session): Promise<{ key: Uint8Array; hold: HoldRecord } | undefined> {
    const { cluster, random } = this.#stub;
    const done = new AbortController();
    let acquired: { key: Uint8Array; hold: HoldRecord } | undefined;
    for (let attempts = 1; attempts <= attemptsMax && acquired === undefined && !session.isLost; attempts++) {
      const attempt = this.#attempt(session, done.signal).then((call) => {
        if (isLeaseNotFound(call)) session.record.seenGone.push(call);
        const key = call.response?.leader?.key ?? call.response?.key;
        if (key === undefined || done.signal.aborted) return;
        const hold = { name: this.#name, lease: session.record, attempts, acquiredMs: call.endedMs, reads: [] };
        this.#history.holds.push(hold);
        acquired = { key, hold };
        done.abort();
      });
      const retriesEarly = random.chance(0.15);
      await (retriesEarly ? Promise.race([attempt, cluster.sleep(this.#timeoutMs * random.unit())]) : attempt);
      if (acquired === undefined) await cluster.sleep(random.pick([0, 1, 100]));
    }
    done.abort();
    return acquired;
  }

  /** One call, which either has a short deadline or is canceled. */
  async #attempt(session: Session, done: AbortSignal): Promise<Call<Acquired>> {
    const { cluster, random, channels } = this.#stub;
    if (!random.chance(this.#stickiness)) this.#member = random.below(channels.length);
    const request = { name: Buffer.from(this.#name), lease: session.id, value: Buffer.from(session.record.id) };
    const canceled = new AbortController();
    const cancel = (): void => canceled.abort('canceled');
    done.addEventListener('abort', cancel);
    const cancelAfterMs = random.chance(0.1) ? random.between(0, 5) : random.pick([this.#timeoutMs, 60_000]);
    const timeoutMs = cancelAfterMs > this.#timeoutMs ? this.#timeoutMs : 60_000;
    const timer = cluster.timeline.after(cancelAfterMs, cancel);
    try {
      return await this.#stub.call(this.#method, request, { member: this.#member, timeoutMs, signal: canceled.signal });
    } finally {
      cluster.timeline.cancel(timer);
      done.removeEventListener('abort', cancel);
    }
  }

  async #readToken(key: Uint8Array, hold: HoldRecord): Promise<number> {
    const { response, endedMs } = await this.#stub.callUntilDone<{ kvs: { createRevision: Int }[] }>('range', { key });
    const token = toNumber(response?.kvs[0]?.createRevision ?? 0);
    hold.reads.push({ endedMs, token });
    return token;
  }
}
