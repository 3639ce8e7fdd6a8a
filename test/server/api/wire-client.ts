/**
 * Test fixtures: a server on a free port backed by a `FakeMember`, and a low-level gRPC client that uses the server's
 * codecs.
 */
import * as grpc from '@grpc/grpc-js';
import { until as poll } from '../../../cluster/launcher/poll.ts';
import { asBuffer } from '../../../src/base/bytes.ts';
import { Admission, type Capacities } from '../../../src/server/api/admission/admission.ts';
import { type ClientPortOptions, createClientListener } from '../../../src/server/api/gateway/client-port.ts';
import type { Sparse, WireType } from '../../../src/server/api/wire/codec.ts';
import { type Message, type WatchRequest, type WatchResponse, wire } from '../../../src/server/api/wire/messages.ts';
import { Metrics } from '../../../src/server/metrics/metrics.ts';
import type { ClientListener } from '../../../src/transport/grpc/listener/client-listener.ts';
import { FakeMember } from './fake-member.ts';

/** How a call ended: gRPC code and text, code 0 for OK. */
export interface Status {
  readonly code: number;
  readonly text: string;
}

export const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
export const text = (raw: Uint8Array): string => Buffer.from(raw).toString('latin1');

/** Messages as gRPC frames them. */
export function framed(messages: readonly Uint8Array[]): Buffer {
  return Buffer.concat(
    messages.flatMap((message) => {
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(message.length, 1);
      return [prefix, message];
    }),
  );
}

export type FixtureOptions = Partial<Omit<ClientPortOptions, 'member' | 'metrics' | 'onBug'>> & { member?: FakeMember };

export class Fixture {
  readonly member: FakeMember;
  readonly metrics: Metrics;
  readonly listener: ClientListener;
  readonly port: number;
  /** The errors passed to `onBug`. */
  readonly bugs: unknown[];
  readonly #clients: grpc.Client[] = [];

  private constructor(member: FakeMember, metrics: Metrics, listener: ClientListener, port: number, bugs: unknown[]) {
    this.member = member;
    this.metrics = metrics;
    this.listener = listener;
    this.port = port;
    this.bugs = bugs;
  }

  static async start({
    member = new FakeMember(),
    capacities,
    ...options
  }: FixtureOptions & { capacities?: Capacities } = {}): Promise<Fixture> {
    const metrics = new Metrics();
    const bugs: unknown[] = [];
    const admission = new Admission(member, metrics.clients, capacities);
    const listener = createClientListener({
      ...options,
      admission,
      member,
      metrics,
      onBug: (error) => bugs.push(error),
    });
    const { port } = await listener.listen('127.0.0.1', 0);
    return new Fixture(member, metrics, listener, port, bugs);
  }

  client(options: grpc.ChannelOptions = {}): WireClient {
    const channel = new grpc.Client(`127.0.0.1:${this.port}`, grpc.credentials.createInsecure(), {
      ...options,
      'grpc.use_local_subchannel_pool': 1,
      'grpc.max_receive_message_length': -1,
    });
    this.#clients.push(channel);
    return new WireClient(channel);
  }

  /** Rejects if the server has reported an internal error. A test that causes one removes it from `bugs`. */
  async stop(): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.listener.close(50);
    if (this.bugs.length > 0) throw this.bugs[0];
  }
}

const identity = (raw: Uint8Array): Buffer => asBuffer(raw);

function toMetadata(headers: Record<string, string>): grpc.Metadata {
  const metadata = new grpc.Metadata();
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
  return metadata;
}

export class WireClient {
  readonly #channel: grpc.Client;

  constructor(channel: grpc.Client) {
    this.#channel = channel;
  }

  /** Makes a unary RPC with encoded messages. Returns the response or the error status. */
  raw(
    path: string,
    request: Uint8Array,
    headers: Record<string, string> = {},
    timeoutMs = 10_000,
  ): Promise<Uint8Array | Status> {
    return new Promise((resolve) => {
      this.#channel.makeUnaryRequest(
        path,
        identity,
        identity,
        request,
        toMetadata(headers),
        { deadline: Date.now() + timeoutMs },
        (error, response) =>
          resolve(error ? { code: error.code, text: error.details } : (response ?? new Uint8Array(0))),
      );
    });
  }

  /** Makes a typed unary RPC. Throws the status if it fails. */
  async call<Request, Response>(
    path: string,
    request: WireType<Request>,
    response: WireType<Response>,
    message: Sparse<Request>,
    headers: Record<string, string> = {},
  ): Promise<Response> {
    const result = await this.raw(path, request.encode(message), headers);
    if ('code' in result) throw result;
    return response.decode(result);
  }

  bidi(path: string, headers: Record<string, string> = {}): RawStream {
    return new RawStream(this.#channel.makeBidiStreamRequest(path, identity, identity, toMetadata(headers), {}));
  }

  serverStream(path: string, request: Uint8Array, headers: Record<string, string> = {}): RawStream {
    return new RawStream(
      this.#channel.makeServerStreamRequest(path, identity, identity, request, toMetadata(headers), {}),
    );
  }

  watch(headers: Record<string, string> = {}): TypedStream<WatchRequest, WatchResponse> {
    return new TypedStream(this.bidi('/etcdserverpb.Watch/Watch', headers), wire.WatchRequest, wire.WatchResponse);
  }

  keepAlive(
    headers: Record<string, string> = {},
  ): TypedStream<Message<'LeaseKeepAliveRequest'>, Message<'LeaseKeepAliveResponse'>> {
    const raw = this.bidi('/etcdserverpb.Lease/LeaseKeepAlive', headers);
    return new TypedStream(raw, wire.LeaseKeepAliveRequest, wire.LeaseKeepAliveResponse);
  }

  keepAliveBatches(
    headers: Record<string, string> = {},
  ): TypedStream<Message<'KeepAliveRequest'>, Message<'KeepAliveResponse'>> {
    const raw = this.bidi('/leasehold.v1.Lease/KeepAlive', headers);
    return new TypedStream(raw, wire.KeepAliveRequest, wire.KeepAliveResponse);
  }
}

type AnyStream = grpc.ClientDuplexStream<Uint8Array, Uint8Array> | grpc.ClientReadableStream<Uint8Array>;

/** A stream whose messages are awaited one by one. */
export class RawStream {
  readonly stream: AnyStream;
  readonly messages: Uint8Array[] = [];
  readonly status: Promise<Status>;
  #wake: (() => void)[] = [];
  #ended = false;

  constructor(stream: AnyStream) {
    this.stream = stream;
    stream.on('data', (message: Uint8Array) => {
      this.messages.push(message);
      this.#wakeAll();
    });
    stream.on('error', () => {});
    this.status = new Promise((resolve) => {
      stream.on('status', (status: grpc.StatusObject) => {
        this.#ended = true;
        this.#wakeAll();
        resolve({ code: status.code, text: status.details });
      });
    });
  }

  write(message: Uint8Array): void {
    if ('write' in this.stream) this.stream.write(message);
  }

  end(): void {
    if ('end' in this.stream) this.stream.end();
  }

  cancel(): void {
    this.stream.cancel();
  }

  /** The next message; throws when the stream ends instead. */
  async next(): Promise<Uint8Array> {
    for (;;) {
      const message = this.messages.shift();
      if (message !== undefined) return message;
      if (this.#ended) throw await this.status;
      await new Promise<void>((resolve) => this.#wake.push(resolve));
    }
  }

  #wakeAll(): void {
    const waiting = this.#wake;
    this.#wake = [];
    for (const wake of waiting) wake();
  }
}

export class TypedStream<Request, Response> {
  readonly raw: RawStream;
  readonly #request: WireType<Request>;
  readonly #response: WireType<Response>;

  constructor(raw: RawStream, request: WireType<Request>, response: WireType<Response>) {
    this.raw = raw;
    this.#request = request;
    this.#response = response;
  }

  send(message: Sparse<Request>): void {
    this.raw.write(this.#request.encode(message));
  }

  async next(): Promise<Response> {
    return this.#response.decode(await this.raw.next());
  }
}

export async function until(condition: () => boolean, what: string, timeoutMs = 10_000): Promise<void> {
  await poll(condition, what, timeoutMs);
}
