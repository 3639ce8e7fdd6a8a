/**
 * HTTP/1.1 as a protocol server: passes connections to Node's HTTP server, sets their deadlines, and counts their unsent bytes. The client
 * has a deadline for its first request and for the next one after each answer. With pipelining several requests may be open at once. Knows
 * no page.
 */
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { httpHalfClosedMsMax, httpHeadBytesMax, httpIdleMsMax, httpRequestMsMax } from '../base/limits.ts';
import type { AcceptedConnection, ProtocolServer } from '../grpc/protocol-server.ts';
import type { HttpConnections, HttpHandler, HttpRequest } from './exchange.ts';

export interface HttpDeadlines {
  /** Between an answer and the next request. */
  readonly idleMs?: number;
  /** From the head of a request to its answer, unless a call makes the answer; also for a client that takes nothing of an answer. */
  readonly requestMs?: number;
  /** For answers to a client that has ended its side. */
  readonly halfClosedMs?: number;
}

interface Peer {
  readonly connection: AcceptedConnection;
  /** The client sends no more. */
  halfClosed: boolean;
  readonly late: () => void;
  /** Answers not yet sent completely. */
  readonly open: Set<ServerResponse>;
  /** Requests whose clients wait for us. */
  readonly waiting: Set<HttpRequest>;
  readonly whenEnded: Map<HttpRequest, () => void>;
  readonly whenClosed: Map<HttpRequest, () => void>;
}

export class Http1Server implements ProtocolServer, HttpConnections {
  readonly #server: Server;
  readonly #idleMs: number;
  readonly #requestMs: number;
  readonly #halfClosedMs: number;
  readonly #peers = new Map<Socket, Peer>();
  #draining = false;

  constructor(
    handler: HttpHandler,
    { idleMs = httpIdleMsMax, requestMs = httpRequestMsMax, halfClosedMs = httpHalfClosedMsMax }: HttpDeadlines = {},
  ) {
    this.#idleMs = idleMs;
    this.#requestMs = requestMs;
    this.#halfClosedMs = halfClosedMs;
    // It never listens: `serve` passes connections to it.
    this.#server = createServer(
      { maxHeaderSize: httpHeadBytesMax, keepAliveTimeout: httpIdleMsMax, requestTimeout: 0, headersTimeout: 0 },
      (request, response) => handler(request, response, this),
    );
    this.#server.on('clientError', (_error, socket) => {
      // After ALPN selects h2, valid HTTP/1.1 is tolerated for HAProxy's health checks. Anything else is an invalid connection preface.
      const expectsHttp2 = 'alpnProtocol' in socket && socket.alpnProtocol === 'h2';
      if (socket.writable && !expectsHttp2) socket.end('HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n');
      else socket.destroy();
    });
    // A half-closed client may still read.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
    // Runs before the pages, which may answer at once.
    this.#server.prependListener('request', (request, response) => {
      const peer = this.#peers.get(request.socket);
      if (peer === undefined) return;
      peer.open.add(response);
      this.#allow(peer);
      response.once('close', () => {
        peer.open.delete(response);
        peer.whenClosed.delete(request);
        this.#allow(peer);
        if (this.#draining && peer.open.size === 0) request.socket.end();
      });
    });
  }

  serve(connection: AcceptedConnection): void {
    const { socket } = connection;
    const late = (): void => this.#late(peer);
    const peer: Peer = {
      connection,
      open: new Set(),
      waiting: new Set(),
      whenEnded: new Map(),
      whenClosed: new Map(),
      halfClosed: false,
      late,
    };
    this.#peers.set(socket, peer);
    socket.once('end', () => {
      // Node's server ends the connection after the last answer.
      peer.halfClosed = true;
      for (const step of peer.whenEnded.values()) step();
      connection.allow(this.#halfClosedMs);
    });
    socket.once('close', () => {
      this.#peers.delete(socket);
      for (const step of peer.whenClosed.values()) step();
    });
    connection.keepsBy(() => {
      let bytes = 0;
      for (const response of peer.open) bytes += response.writableLength;
      return bytes;
    });
    this.#server.emit('connection', socket);
  }

  waits(request: HttpRequest, waits: boolean): void {
    const peer = this.#peers.get(request.socket);
    if (peer === undefined) return;
    if (waits) peer.waiting.add(request);
    else peer.waiting.delete(request);
    if (!waits) peer.whenEnded.delete(request);
    this.#allow(peer);
  }

  whenEnded(request: HttpRequest, step: () => void): void {
    this.#peers.get(request.socket)?.whenEnded.set(request, step);
  }

  whenClosed(request: HttpRequest, step: () => void): void {
    this.#peers.get(request.socket)?.whenClosed.set(request, step);
  }

  sends({ socket }: HttpRequest): void {
    socket.setTimeout(this.#requestMs);
  }

  mayKeep(request: HttpRequest, bytes: number): boolean {
    return this.#peers.get(request.socket)?.connection.mayKeep(bytes) ?? true;
  }

  isFull(request: HttpRequest): boolean {
    return this.#peers.get(request.socket)?.connection.full ?? false;
  }

  abort(request: HttpRequest): void {
    request.socket.destroy();
  }

  /** Node closes idle connections only of servers that listen. */
  drain(): void {
    this.#draining = true;
    for (const [socket, { open }] of this.#peers) if (open.size === 0) socket.destroy();
  }

  /** Nothing to close, as the server never listens. */
  close(): void {}

  /** A call may take as long as its service allows. Before and after it the client has a deadline. */
  #allow({ connection, open, waiting, halfClosed, late }: Peer): void {
    if (halfClosed) return;
    connection.whenLate(late);
    if (waiting.size > 0) connection.allow(Number.POSITIVE_INFINITY);
    else connection.allow(open.size > 0 ? this.#requestMs : this.#idleMs);
  }

  /** While an answer is being sent, the client is late only if it takes nothing, which the socket's own timeout checks. */
  #late({ connection, open }: Peer): void {
    const { socket } = connection;
    // Only the first answer is being sent: a finished one behind it says nothing of the client.
    const [first] = open;
    if (first?.writableEnded !== true) {
      socket.destroy();
      return;
    }
    connection.allow(Number.POSITIVE_INFINITY);
    socket.setTimeout(this.#requestMs);
  }
}
