/** Opens streams on the selected member, with the default metadata. The caller handles reconnection. */

import { type LeaseError, needsNewToken, toLeaseError } from '../errors.ts';
import { type CallName, calls as table } from '../wire/calls.ts';
import type { Balancer } from './balancer.ts';
import type { Calls } from './calls.ts';
import type { Channel, Metadata, StreamCall, StreamSink } from './channel.ts';
import type { Features } from './features.ts';
import type { WaitLimit } from './wait-limit.ts';

export interface OpenStream {
  readonly call: StreamCall;
  /** Pass this to `Streams.reportFailure` if the stream ends with an error specific to the member. */
  readonly channel: Channel;
}

export class Streams {
  readonly #balancer: Balancer;
  readonly #calls: Calls;
  /** Metadata of each channel's newest stream, which identifies the auth token to discard if the member rejects it. */
  readonly #lastMetadata = new WeakMap<Channel, Metadata>();

  constructor(balancer: Balancer, calls: Calls) {
    this.#balancer = balancer;
    this.#calls = calls;
  }

  /**
   * `select` may choose the method by what the server has. Rejects with a `LeaseError` if no member can be reached in
   * time.
   */
  async open(
    select: CallName | ((features: Features) => CallName),
    sink: StreamSink,
    limit: WaitLimit,
  ): Promise<OpenStream> {
    // A snapshot is needed most from a member that has no leader.
    const metadata = await this.#calls.metadata(limit, select === 'snapshot');
    const channel = await this.#balancer.choose(limit);
    const features = this.#balancer.features(channel);
    const path = table[typeof select === 'string' ? select : select(features)];
    const end: StreamSink['end'] = (failure) => {
      if (failure !== undefined && toLeaseError(failure, 'read').code === 'unimplemented') features.record(path, false);
      sink.end(failure);
    };
    this.#lastMetadata.set(channel, metadata);
    const call = channel.stream(path, metadata, {
      message: (bytes) => sink.message(bytes),
      end,
      outdated: sink.outdated,
    });
    return { call, channel };
  }

  /** Whether a stream of this channel should move to the preferred member (`prefer: 'leader'`). */
  shouldMove(channel: Channel): boolean {
    return this.#balancer.shouldMove(channel);
  }

  reportSuccess(channel: Channel): void {
    this.#balancer.reportSuccess(channel);
  }

  /**
   * Reports the error of a stream, or of a request on it. If the token was rejected, the next stream gets a new one;
   * otherwise it uses another member, if there is one.
   */
  reportFailure(channel: Channel, error: LeaseError): void {
    if (needsNewToken(error)) this.#calls.reportError(channel, this.#lastMetadata.get(channel) ?? {}, error);
    else this.#balancer.reportFailure(channel, error);
  }
}
