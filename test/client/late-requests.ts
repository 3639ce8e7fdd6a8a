/**
 * A client in a `TestCluster` whose requests can be held back and applied later, as by a member that was paused or cut
 * off.
 */
import { Client } from '../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../src/client/errors.ts';
import type { Channel } from '../../src/client/transport/channel.ts';
import { decode } from '../../src/client/wire/codec.ts';
import type { TestCluster } from '../../src/testing/test-cluster.ts';

type Matcher = (path: string, request: Uint8Array) => boolean;

export const isRevoke: Matcher = (path) => path.endsWith('/LeaseRevoke');
export const isTxnDelete: Matcher = (path, request) =>
  path.endsWith('/Txn') && decode('TxnRequest', request).success.some((op) => op.requestDeleteRange);
export const isTxnPut: Matcher = (path, request) =>
  path === '/etcdserverpb.KV/Txn' && decode('TxnRequest', request).success.some((op) => op.requestPut);

interface Fault {
  readonly matches: Matcher;
  readonly kind: 'delay' | 'loseResponse';
  remaining: number;
}

export class LateRequests implements AsyncDisposable {
  readonly client: Client;
  readonly #delayed: (() => Promise<unknown>)[] = [];
  #fault: Fault | undefined;

  constructor(cluster: TestCluster) {
    const { clock, connect } = cluster.process();
    this.client = new Client({ endpoints: cluster.endpoints, clock, connect: (each) => this.#wrap(connect(each)) });
  }

  /** The next `count` matching requests time out, and are applied only by `deliver`. */
  delay(matches: Matcher, count = 1): void {
    this.#fault = { matches, kind: 'delay', remaining: count };
  }

  /** The next `count` matching requests are applied, and then time out. */
  loseResponse(matches: Matcher, count = 1): void {
    this.#fault = { matches, kind: 'loseResponse', remaining: count };
  }

  heal(): void {
    this.#fault = undefined;
  }

  /** Applies the delayed requests, of which there must be some. */
  async deliver(): Promise<void> {
    if (this.#delayed.length === 0) throw new Error('no request was delayed');
    for (const send of this.#delayed.splice(0)) await send();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.client.close();
  }

  #wrap(channel: Channel): Channel {
    return {
      endpoint: channel.endpoint,
      ready: (timeoutMs, signal) => channel.ready(timeoutMs, signal),
      stream: (path, metadata, sink) => channel.stream(path, metadata, sink),
      close: () => channel.close(),
      unary: async (path, request, options) => {
        const fault = this.#fault;
        if (fault === undefined || !fault.matches(path, request) || fault.remaining-- <= 0) {
          return await channel.unary(path, request, options);
        }
        const send = () =>
          channel.unary(path, request, { metadata: options.metadata, timeoutMs: 5_000 }).catch(() => {});
        if (fault.kind === 'delay') this.#delayed.push(send);
        else await send();
        throw new CallFailure(grpcCodes.unavailable, 'etcdserver: request timed out', /* sent */ true);
      },
    };
  }
}
