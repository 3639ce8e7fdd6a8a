/** A mock gRPC server for leasectl tests. It responds from a script and records the requests. */

import { fileURLToPath } from 'node:url';
import {
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServerWritableStream,
  type sendUnaryData,
} from '@grpc/grpc-js';
import protobuf from 'protobufjs';

/** The fields of a response message, or an error. */
export type ScriptedResponse = Readonly<Record<string, unknown>> | { readonly code: number; readonly details: string };
/** Makes a stream ignore the request. */
export const noResponse: ScriptedResponse = { code: 0, details: 'none' };
/** Handlers by method name. */
export type Script = Readonly<Record<string, (request: Record<string, unknown>) => ScriptedResponse>>;

/** A recorded request, with int64 values and enums as strings. */
export interface RecordedRequest {
  readonly method: string;
  readonly request: Record<string, unknown>;
}

/** Call `stop` when the test is done. */
export class ScriptedServer {
  readonly endpoint: string;
  readonly requests: readonly RecordedRequest[];
  readonly #server: Server;

  private constructor(server: Server, port: number, requests: readonly RecordedRequest[]) {
    this.#server = server;
    this.requests = requests;
    this.endpoint = `127.0.0.1:${port}`;
  }

  static async start(script: Script): Promise<ScriptedServer> {
    const root = new protobuf.Root();
    const folder = fileURLToPath(new URL('../../../proto/', import.meta.url));
    root.resolvePath = (_origin, target) => (target.startsWith('google/api/') ? null : `${folder}${target}`);
    root.loadSync(['etcd/rpc.proto', 'etcd/auth_service.proto'], { keepCase: true });
    const server = new Server();
    const requests: RecordedRequest[] = [];
    for (const name of ['KV', 'Lease', 'Cluster', 'Maintenance', 'Watch', 'Auth']) {
      mount(server, root, name, script, requests);
    }
    const port = await new Promise<number>((resolve, reject) =>
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      ),
    );
    return new ScriptedServer(server, port, requests);
  }

  stop(): void {
    this.#server.forceShutdown();
  }
}

function mount(server: Server, root: protobuf.Root, name: string, script: Script, requests: RecordedRequest[]): void {
  const methods = Object.values(root.lookupService(`etcdserverpb.${name}`).methods);
  const definition = Object.fromEntries(
    methods.map((method) => {
      const request = root.lookupType(`etcdserverpb.${method.requestType}`);
      const response = root.lookupType(`etcdserverpb.${method.responseType}`);
      return [
        method.name,
        {
          path: `/etcdserverpb.${name}/${method.name}`,
          requestStream: method.requestStream === true,
          responseStream: method.responseStream === true,
          requestSerialize: (value: Record<string, unknown>) =>
            Buffer.from(request.encode(request.fromObject(value)).finish()),
          requestDeserialize: (bytes: Buffer) =>
            request.toObject(request.decode(bytes), { longs: String, enums: String }),
          responseSerialize: (value: Record<string, unknown>) =>
            Buffer.from(response.encode(response.fromObject(value)).finish()),
          responseDeserialize: (bytes: Buffer) => response.toObject(response.decode(bytes)),
        },
      ];
    }),
  );
  const respond = (method: string, request: Record<string, unknown>): ScriptedResponse => {
    requests.push({ method, request });
    return script[method]?.(request) ?? { code: 12, details: 'not in the script' };
  };
  const unary =
    (method: string) => (call: ServerUnaryCall<Record<string, unknown>, object>, done: sendUnaryData<object>) => {
      const response = respond(method, call.request);
      if (typeof response['code'] === 'number') done(response as { code: number; details: string });
      else done(null, response);
    };
  const stream = (method: string) => (call: ServerDuplexStream<Record<string, unknown>, object>) => {
    call.on('data', (request: Record<string, unknown>) => {
      const response = respond(method, request);
      // A watch is confirmed before it delivers events, unless the script responds to its creation.
      if (method === 'Watch' && !('created' in response)) call.write({ header: {}, created: true });
      if (response !== noResponse) call.write(response);
    });
    call.on('end', () => call.end());
    call.on('error', () => {});
  };
  /** Streams the script's `messages` in order. With `stalls`, the stream never ends. */
  const serverStream = (method: string) => (call: ServerWritableStream<Record<string, unknown>, object>) => {
    const response = respond(method, call.request);
    for (const message of 'messages' in response ? (response['messages'] as readonly object[]) : []) {
      call.write(message);
    }
    if (typeof response['code'] === 'number') call.emit('error', response);
    else if (!('stalls' in response)) call.end();
  };
  const implementation = Object.fromEntries(
    methods.map(({ name: method, requestStream, responseStream }) => {
      if (requestStream === true) return [method, stream(method)];
      return [method, responseStream === true ? serverStream(method) : unary(method)];
    }),
  );
  server.addService(definition, implementation);
}
