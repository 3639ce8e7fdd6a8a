/**
 * The fixture for lock and election tests: a cluster, its clients, an independent view of the keys, and call
 * interception.
 */
import { expect } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { ClientOptions } from '../../../src/client/options.ts';
import type { Channel, Connect, UnaryOptions } from '../../../src/client/transport/channel.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { type GrpcConnection, openConnection } from '../../cluster/support/helpers.ts';
import { type Fields, type Plain, plainCall } from '../../server/api/plain-call.ts';
import { type ClientTarget, startTarget } from '../target.ts';

export interface QueuedKey {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
}

export class LockFixture {
  readonly target: ClientTarget;
  readonly #connection: GrpcConnection;
  readonly #clients: Client[] = [];
  readonly #observer: Client;

  constructor(target: ClientTarget) {
    this.target = target;
    this.#connection = openConnection(target.endpoints[0] as string);
    this.#observer = new Client({ endpoints: target.endpoints });
  }

  static async start(members = 1): Promise<LockFixture> {
    return new LockFixture(await startTarget({ members }));
  }

  /** Creates a client, which the fixture closes later. */
  client(options: Partial<ClientOptions> = {}): Client {
    const client = new Client({ endpoints: this.target.endpoints, ...options });
    this.#clients.push(client);
    return client;
  }

  async closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
  }

  async stop(): Promise<void> {
    await this.closeClients();
    await this.#observer.close();
    this.#connection.close();
    await this.target.stop();
  }

  /** Sends a raw RPC, bypassing the library. Throws if its status is not OK. */
  async call(method: string, fields: Fields, timeoutMs = 10_000): Promise<Plain> {
    const response = await plainCall(this.#connection.client, method, fields, timeoutMs);
    if ('code' in response) throw new Error(`${method}: ${String(response['code'])} ${String(response['text'])}`);
    return response;
  }

  /** The queue's keys, oldest first. */
  async keys(name: string): Promise<readonly QueuedKey[]> {
    const range = { key: `${name}/`, rangeEnd: `${name}0`, sortOrder: 1, sortTarget: 2 };
    const { kvs = [] } = (await this.call('KV/Range', range)) as { kvs?: readonly Plain[] };
    return kvs.map(({ key, value, createRevision }) => ({
      key: String(key),
      value: String(value),
      createRevision: Number(createRevision),
    }));
  }

  /** Resolves when that many keys are in the queue. */
  async waitForQueue(name: string, count: number): Promise<void> {
    await expect.poll(async () => (await this.keys(name)).length, { timeout: 20_000, interval: 10 }).toBe(count);
  }

  async leases(): Promise<ReadonlySet<bigint>> {
    return new Set(await this.#observer.leases());
  }

  /** Returns the leases created since `before`. */
  async leasesSince(before: ReadonlySet<bigint>): Promise<readonly bigint[]> {
    return [...(await this.leases())].filter((id) => !before.has(id));
  }

  /** Resolves when all leases created since `before` are gone. */
  async expectNoNewLeases(before: ReadonlySet<bigint>): Promise<void> {
    await expect.poll(() => this.leasesSince(before), { timeout: 5_000, interval: 10 }).toEqual([]);
  }
}

/** Intercepts a unary call. Returning undefined passes it through. */
export type Interceptor = (
  path: string,
  forward: (options?: UnaryOptions) => Promise<Uint8Array>,
  options: UnaryOptions,
) => Promise<Uint8Array> | undefined;

/** Returns the default transport with an interceptor. */
export function intercept(interceptor: Interceptor): Connect {
  const connect = grpcConnect({ pingMs: 5_000 });
  return (endpoint) => {
    const channel: Channel = connect(endpoint);
    return {
      endpoint,
      ready: (timeoutMs, signal) => channel.ready(timeoutMs, signal),
      unary: (path, request, options) => {
        const forward = (other = options): Promise<Uint8Array> => channel.unary(path, request, other);
        return interceptor(path, forward, options) ?? forward();
      },
      stream: (path, metadata, sink) => channel.stream(path, metadata, sink),
      close: () => channel.close(),
    };
  };
}

export const txnPath = '/etcdserverpb.KV/Txn';

/** The failure of a call that was sent and has an unknown outcome. */
export function lostResponse(): CallFailure {
  return new CallFailure(grpcCodes.unavailable, 'the response was lost', true);
}

/** Never resolves, and rejects when the call is cancelled. */
export function hang({ signal }: UnaryOptions): Promise<never> {
  return new Promise((_, reject) => {
    const cancel = (): void => reject(new CallFailure(grpcCodes.cancelled, 'cancelled', true));
    signal?.addEventListener('abort', cancel, { once: true });
  });
}

/** A promise with the function that resolves it. */
export function latch(): { readonly opened: Promise<void>; open(): void } {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open: () => open() };
}
