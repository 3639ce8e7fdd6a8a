/** A grpc-js connection to one member. Unlike the client library, it neither retries a call nor switches members. */
import * as grpc from '@grpc/grpc-js';
import { asBuffer } from '../../src/base/bytes.ts';
import { type RequestOf, type ResponseOf, wireCall } from '../../src/client/wire/codec.ts';

type Method = 'put' | 'range' | 'leaseGrant' | 'leaseKeepAlive' | 'status' | 'moveLeader';

/** Short, so that it adds little to a measured restart. */
const reconnectMs = 50;

export class Connection {
  readonly #client: grpc.Client;

  constructor(endpoint: string) {
    this.#client = new grpc.Client(endpoint, grpc.credentials.createInsecure(), {
      'grpc.use_local_subchannel_pool': 1,
      'grpc.enable_http_proxy': 0,
      'grpc.enable_retries': 0,
      'grpc.initial_reconnect_backoff_ms': reconnectMs,
      'grpc.max_reconnect_backoff_ms': reconnectMs,
    });
  }

  /** Sends one request, also to a streaming method. Rejects at once while the member is unreachable. */
  call<Name extends Method>(name: Name, request: RequestOf<Name>): Promise<ResponseOf<Name>> {
    const { path, encode, decode } = wireCall(name);
    return new Promise((resolve, reject) => {
      this.#client.makeUnaryRequest(path, asBuffer, decode, encode(request), (error, response) =>
        error === null ? resolve(response as ResponseOf<Name>) : reject(error),
      );
    });
  }

  /** Opens a watch stream, which stays open until the member ends it. */
  watch(
    requests: readonly RequestOf<'watch'>[],
    onResponse: (response: ResponseOf<'watch'>) => void,
    onEnd: (reason: string) => void,
  ): void {
    const { path, encode, decode } = wireCall('watch');
    const stream = this.#client.makeBidiStreamRequest(path, asBuffer, decode);
    stream.on('data', onResponse);
    stream.on('error', () => undefined);
    stream.on('status', ({ details }) => onEnd(details));
    for (const request of requests) stream.write(encode(request));
  }

  close(): void {
    this.#client.close();
  }
}

export function withConnection<T>(endpoint: string, work: (connection: Connection) => Promise<T>): Promise<T> {
  const connection = new Connection(endpoint);
  return work(connection).finally(() => connection.close());
}
