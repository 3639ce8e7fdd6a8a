/** Scriptable HTTP/2 and TCP servers on loopback, for simulating misbehaving members. */
import {
  createServer as createHttp2Server,
  type Http2Session,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { grpcCodes } from '../../../src/client/errors.ts';

/** Called when a stream's headers have arrived. Its body may not have. */
export type OnCall = (stream: ServerHttp2Stream, path: string, headers: IncomingHttpHeaders) => void;

export class StubMember {
  readonly endpoint: string;
  /** Paths of all calls that arrived, in order. */
  readonly calls: string[] = [];
  readonly sessions = new Set<Http2Session>();
  readonly #sockets: Set<Socket>;
  readonly #server: { close(): void };

  private constructor(port: number, server: { close(): void }, sockets: Set<Socket>, host: string) {
    this.endpoint = `${host}:${port}`;
    this.#server = server;
    this.#sockets = sockets;
  }

  get connections(): number {
    return this.#sockets.size;
  }

  /** Starts an HTTP/2 server that passes each call to `onCall`. */
  static async start(onCall: OnCall, host = '127.0.0.1'): Promise<StubMember> {
    const sockets = new Set<Socket>();
    const server = createHttp2Server();
    server.on('connection', (socket: Socket) => trackSocket(sockets, socket));
    const member = await StubMember.#listen(server, sockets, host);
    server.on('session', (session) => {
      member.sessions.add(session);
      session.on('close', () => member.sessions.delete(session));
      session.on('error', () => {});
    });
    server.on('sessionError', () => {});
    server.on('stream', (stream, headers) => {
      const path = String(headers[':path']);
      stream.on('error', () => {});
      // The channel's health check of an existing connection is not one of the calls under test.
      if (path === '/grpc.health.v1.Health/Check') return respond(stream, new Uint8Array(), grpcCodes.unimplemented);
      member.calls.push(path);
      onCall(stream, path, headers);
    });
    return member;
  }

  /** Starts a TCP server that passes each connection to `onConnection`. */
  static async socket(onConnection: (socket: Socket) => void = () => {}): Promise<StubMember> {
    const sockets = new Set<Socket>();
    const server = createServer((socket) => {
      trackSocket(sockets, socket);
      onConnection(socket);
    });
    return await StubMember.#listen(server, sockets, '127.0.0.1');
  }

  /** Resets all connections, as if the process were killed. */
  cut(): void {
    for (const socket of this.#sockets) socket.resetAndDestroy();
  }

  stop(): void {
    this.cut();
    this.#server.close();
  }

  static async #listen(server: Pick<Server, 'listen' | 'address' | 'close'>, sockets: Set<Socket>, host: string) {
    await new Promise<void>((resolve) => server.listen(0, host, () => resolve()));
    const { port } = server.address() as AddressInfo;
    return new StubMember(port, server, sockets, host.includes(':') ? `[${host}]` : host);
  }
}

function trackSocket(sockets: Set<Socket>, socket: Socket): void {
  sockets.add(socket);
  socket.on('error', () => {});
  socket.on('close', () => sockets.delete(socket));
}

/** Responds to a call with a message or an error status. */
export function respond(stream: ServerHttp2Stream, message: Uint8Array, code = 0, text = ''): void {
  if (stream.destroyed) return;
  const trailers = { 'grpc-status': String(code), 'grpc-message': encodeURI(text) };
  const headers = { ':status': 200, 'content-type': 'application/grpc' };
  if (code !== 0) {
    stream.respond({ ...headers, ...trailers }, { endStream: true });
    return;
  }
  stream.respond(headers, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers(trailers));
  stream.end(frameMessage(message));
}

/** A message as gRPC frames it. */
export function frameMessage(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Calls `callback` when the whole request has arrived. */
export function afterRequest(stream: ServerHttp2Stream, callback: () => void): void {
  stream.resume();
  stream.on('end', callback);
}
