/**
 * A lease that is renewed as etcd's Go client does it with default settings: on one stream, every 500 ms from a third
 * of the TTL after the last response, and on the next member 500 ms after an error. It stays on a member that does not
 * respond.
 */

import type { Channel, StreamCall } from '../../../src/client/transport/channel.ts';
import { type Int, toBigInt, toNumber } from '../../../src/server/api/wire/int64.ts';
import type { History, LeaseRecord } from './history.ts';
import { decode, encode, paths, type Stub } from './stub.ts';

const periodMs = 500;

interface Stream {
  readonly call: StreamCall;
  /** When the renewals without a response were sent. */
  readonly sentMs: number[];
}

export class Session {
  readonly id: Int;
  readonly record: LeaseRecord;
  unansweredRenewals = 0;
  readonly #stub: Stub;
  #member: number;
  #stream: Stream | undefined;
  #isRenewing = false;

  private constructor(stub: Stub, id: Int, record: LeaseRecord) {
    this.#stub = stub;
    this.id = id;
    this.record = record;
    this.#member = stub.random.below(stub.channels.length);
  }

  static async grant(stub: Stub, history: History, ttlSeconds: number): Promise<Session> {
    const call = await stub.callUntilDone<{ ID: Int }>('grant', { TTL: ttlSeconds });
    const { ID } = call.response as { ID: Int };
    const id = toBigInt(ID).toString(16);
    const record: LeaseRecord = { id, ttlMs: ttlSeconds * 1_000, renewals: [call], seenAlive: [], seenGone: [] };
    history.leases.push(record);
    return new Session(stub, ID, record);
  }

  /** Whether the client has given up: the lease has ended, or no response has arrived for a whole TTL. */
  get isLost(): boolean {
    return this.record.seenGone.length > 0 || this.#silentMs() > this.record.ttlMs;
  }

  /** Renews the lease until `stop`, or until it is lost. Resolves to whether it was lost. */
  async keepAlive(): Promise<boolean> {
    this.#isRenewing = true;
    while (this.#isRenewing && !this.isLost) {
      this.#stream ??= this.#open();
      if (this.#silentMs() > this.record.ttlMs / 3) this.#renew(this.#stream);
      await this.#stub.cluster.sleep(periodMs);
    }
    this.#stream?.call.cancel();
    return this.#isRenewing;
  }

  /** Sends one renewal after `keepAlive` has ended, and waits a moment for its response. */
  async renewOnce(): Promise<void> {
    const stream = this.#open();
    this.#renew(stream);
    await this.#stub.cluster.sleep(periodMs);
    stream.call.cancel();
  }

  stop(): void {
    this.#isRenewing = false;
  }

  async revoke(): Promise<void> {
    this.stop();
    this.record.revokeSentMs ??= this.#stub.cluster.nowMs;
    this.record.seenGone.push(await this.#stub.callUntilDone('revoke', { ID: this.id }));
  }

  #renew({ call, sentMs }: Stream): void {
    this.unansweredRenewals++;
    sentMs.push(this.#stub.cluster.nowMs);
    call.write(encode('keepAlive', { ID: this.id }));
  }

  #silentMs(): number {
    return this.#stub.cluster.nowMs - (this.record.renewals.at(-1)?.endedMs ?? 0);
  }

  /** Opens a stream on the next member. gRPC skips those without a connection. */
  #open(): Stream {
    const { channels, cluster, members } = this.#stub;
    for (let skipped = 0; skipped < channels.length; skipped++) {
      this.#member = (this.#member + 1) % channels.length;
      if (members[this.#member]?.up === true) break;
    }
    const sentMs: number[] = [];
    const call = (channels[this.#member] as Channel).stream(
      paths.keepAlive,
      {},
      {
        message: (bytes) => {
          this.unansweredRenewals--;
          const renewal = { sentMs: sentMs.shift() as number, endedMs: cluster.nowMs };
          const isAlive = toNumber(decode<{ TTL: Int }>('keepAlive', bytes).TTL) > 0;
          (isAlive ? this.record.renewals : this.record.seenGone).push(renewal);
        },
        end: () => {
          this.#stream = undefined;
        },
      },
    );
    return { call, sentMs };
  }
}
