/**
 * Serves HTTP/1.1 with Node's HTTP server, and implements `HttpConnections` (exchange.ts) for it: the timeouts, and the
 * limits on unsent responses and on large request bodies. With pipelining, several requests may be open at once. Beyond
 * the limits on those, `Http1Input` does not parse the next one.
 *
 * Two timers can close a connection. Its *deadline* (`connection.setTimeout`) is kept by `ClientListener`, and passes
 * whether or not data flows. The socket's *inactivity timeout* (`socket.setTimeout`) starts again whenever data flows.
 * Node's server handles it by destroying the socket, and resets it between requests.
 *
 *     state of the connection (the first that applies)   deadline
 *     a complete response is unread at the deadline      none, but an inactivity timeout of `requestMs`
 *     the client has half-closed it                      `halfClosedMs`
 *     before the first request                           the one that `ClientListener` has set
 *     the client waits for the server                    none, unless its input is backed up (`#checkWaiting`)
 *     the client sends a request or reads a response     `requestMs`
 *     no request is open                                 `idleMs`
 */
import { createServer, type IncomingMessage, type Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import {
  httpHalfClosedMsMax,
  httpHeaderBytesMax,
  httpHeaderFieldsMax,
  httpIdleMsMax,
  httpOpenRequestsPerConnectionMax,
  httpPipelinedRequestsMax,
  httpRequestMsMax,
} from '../../../base/limits.ts';
import { type Account, SharedLimit } from '../../../base/shared-limit.ts';
import type { UploadAccount } from '../../../base/upload-budget.ts';
import { scaleToHeap } from '../../../platform/memory.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import type { AcceptedConnection, ProtocolServer } from '../../../transport/grpc/listener/protocol-server.ts';
import { remoteHost } from '../../../transport/socket/remote-host.ts';
import type { HttpConnections, HttpHandler, HttpRequest } from './exchange.ts';
import { Http1Input } from './http1-input.ts';

export interface HttpTimeouts {
  /** How long a connection may be idle between a response and the next request. */
  readonly idleMs?: number;
  /** From the request headers to the response, excluding the RPC. It also applies to a client that stops reading. */
  readonly requestMs?: number;
  /** The timeout for responses to a client that has half-closed the connection. */
  readonly halfClosedMs?: number;
}

interface ConnectionState {
  readonly connection: AcceptedConnection;
  readonly input: Http1Input;
  /** Has one unit for each open request but the first, and one for a further request whose headers are arriving. */
  readonly pipelined: Account;
  /** The client has closed its sending side. */
  halfClosed: boolean;
  readonly onTimeout: () => void;
  /** Responses not yet sent completely. */
  readonly open: Set<ServerResponse>;
  /** Requests whose RPC is running, or whose body waits for a reservation. */
  readonly waiting: Set<HttpRequest>;
  /** From `onClientEnd`. Each applies only while its request is in `waiting`. */
  readonly endCallbacks: Map<HttpRequest, () => void>;
  /** From `onConnectionClose`. Each applies until the response to its request has been sent. */
  readonly closeCallbacks: Map<HttpRequest, () => void>;
}

export class Http1Server implements ProtocolServer, HttpConnections {
  readonly #server: Server;
  readonly #timeouts: Required<HttpTimeouts>;
  readonly #connections = new Map<Socket, ConnectionState>();
  readonly #scheduler: Scheduler;
  readonly #pipelinedLimit = new SharedLimit(scaleToHeap(httpPipelinedRequestsMax));
  #draining = false;

  /** While `isUnavailable`, each response closes its connection, so that the client can reach another member. */
  constructor(
    handler: HttpHandler,
    scheduler: Scheduler,
    { idleMs = httpIdleMsMax, requestMs = httpRequestMsMax, halfClosedMs = httpHalfClosedMsMax }: HttpTimeouts = {},
    isUnavailable: () => boolean = () => false,
  ) {
    this.#timeouts = { idleMs, requestMs, halfClosedMs };
    this.#scheduler = scheduler;
    const onOpen = (request: IncomingMessage, response: ServerResponse): void => this.#onOpen(request, response);
    // Node responds to some requests without a 'request' event, as when Host is missing. They must count as open too.
    class CountedResponse extends ServerResponse {
      constructor(...parameters: [IncomingMessage]) {
        super(...parameters);
        onOpen(parameters[0], this);
      }
    }
    // It never listens: `serve` passes connections to it. The deadline replaces Node's timeouts for requests.
    this.#server = createServer(
      {
        maxHeaderSize: httpHeaderBytesMax,
        keepAliveTimeout: httpIdleMsMax,
        requestTimeout: 0,
        headersTimeout: 0,
        ServerResponse: CountedResponse as typeof ServerResponse,
      },
      (request, response) => {
        if (isUnavailable()) response.shouldKeepAlive = false;
        handler(request, response, this);
      },
    );
    this.#server.maxHeadersCount = httpHeaderFieldsMax;
    this.#server.on('clientError', (_error, socket) => {
      // HAProxy's health checks negotiate h2 with ALPN, and then send HTTP/1.1. So a connection without HTTP/2's
      // preface comes here even then. If it is not valid HTTP/1.1 either, its client expects HTTP/2, and gets no 400.
      const expectsHttp2 = 'alpnProtocol' in socket && socket.alpnProtocol === 'h2';
      if (socket.writable && !expectsHttp2) socket.end('HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n');
      else socket.destroy();
    });
    // A half-closed client may still read. This undocumented property keeps Node from dropping its open requests.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
  }

  #onOpen(request: IncomingMessage, response: ServerResponse): void {
    const state = this.#connections.get(request.socket);
    if (state === undefined) return;
    const { open, pipelined, input } = state;
    open.add(response);
    input.onRequest(request);
    this.#updateDeadline(state);
    response.once('close', () => {
      state.closeCallbacks.delete(request);
      // Node keeps a queued response that was destroyed, and sends nothing after it. So it counts as open until the
      // earlier ones have been sent, and then closes the connection.
      if (response.writableFinished) {
        open.delete(response);
        if (pipelined.used > 0) pipelined.release();
      }
      this.#updateDeadline(state);
      const [first] = open;
      if (first?.destroyed === true && !first.writableFinished) request.socket.destroy();
      else if (this.#draining && open.size === 0) request.socket.end();
      else input.schedule();
    });
  }

  serve(connection: AcceptedConnection): void {
    const { socket } = connection;
    const state: ConnectionState = {
      connection,
      input: new Http1Input(this.#server, connection, this.#scheduler, () => tryOpenRequest(state)),
      pipelined: this.#pipelinedLimit.account(remoteHost(socket) ?? 'unix'),
      open: new Set(),
      waiting: new Set(),
      endCallbacks: new Map(),
      closeCallbacks: new Map(),
      halfClosed: false,
      onTimeout: () => this.#onTimeout(state),
    };
    this.#connections.set(socket, state);
    socket.once('end', () => {
      // Node's server ends the connection after the last response.
      state.halfClosed = true;
      for (const callback of state.endCallbacks.values()) callback();
      connection.setTimeout(this.#timeouts.halfClosedMs);
    });
    socket.once('close', () => {
      this.#connections.delete(socket);
      state.pipelined.release(state.pipelined.used);
      for (const callback of state.closeCallbacks.values()) callback();
    });
    connection.trackBufferedBytes(() => {
      let bytes = state.input.pipelinedBytes;
      for (const response of state.open) bytes += response.writableLength;
      return bytes;
    });
  }

  setWaiting(request: HttpRequest, isWaiting: boolean): void {
    const state = this.#connections.get(request.socket);
    if (state === undefined) return;
    if (isWaiting) state.waiting.add(request);
    else state.waiting.delete(request);
    if (!isWaiting) state.endCallbacks.delete(request);
    this.#updateDeadline(state);
  }

  onClientEnd(request: HttpRequest, callback: () => void): void {
    const state = this.#connections.get(request.socket);
    state?.endCallbacks.set(request, callback);
    // The request may have been parsed after the end of the input had arrived.
    if (state?.halfClosed === true) queueMicrotask(callback);
  }

  onConnectionClose(request: HttpRequest, callback: () => void): void {
    this.#connections.get(request.socket)?.closeCallbacks.set(request, callback);
  }

  /** The request stays in `waiting` until its last part is written, so only this inactivity timeout can abort it. */
  beginLargeResponse({ socket }: HttpRequest): void {
    socket.setTimeout(this.#timeouts.requestMs);
  }

  /** A connection that has closed buffers nothing, so nothing is refused for it. */
  tryReserve(request: HttpRequest, bytes: number): boolean {
    return this.#connections.get(request.socket)?.connection.tryReserve(bytes) ?? true;
  }

  getUploadAccount(request: HttpRequest): UploadAccount | undefined {
    return this.#connections.get(request.socket)?.connection.uploads;
  }

  isFull(request: HttpRequest): boolean {
    return this.#connections.get(request.socket)?.connection.full ?? false;
  }

  abort(request: HttpRequest): void {
    request.socket.destroy();
  }

  /** Closes idle connections now, and the others after their last response. Node does so only if it listens. */
  drain(): void {
    this.#draining = true;
    for (const [socket, { open }] of this.#connections) if (open.size === 0) socket.destroy();
  }

  /** Nothing to close, as the server never listens. */
  close(): void {}

  /** Restarts the deadline for the connection's state. A half-closed connection keeps the one that it got then. */
  #updateDeadline({ connection, open, waiting, halfClosed, onTimeout }: ConnectionState): void {
    if (halfClosed) return;
    // The listener forgets the callback once it has run, so it is set with each deadline.
    connection.onTimeout(onTimeout);
    if (waiting.size > 0) connection.setTimeout(this.#timeouts.halfClosedMs);
    else connection.setTimeout(open.size > 0 ? this.#timeouts.requestMs : this.#timeouts.idleMs);
  }

  /**
   * Closes the connection, unless a complete response is still being sent. A client may need long to read that, so the
   * deadline is replaced by the inactivity timeout, which fires only if the client reads nothing.
   */
  #onTimeout(state: ConnectionState): void {
    const { connection, open, waiting, halfClosed } = state;
    if (waiting.size > 0 && !halfClosed) {
      this.#checkWaiting(state);
      return;
    }
    const { socket } = connection;
    // With pipelining, only the first response is being sent, so complete ones behind it do not count.
    const [first] = open;
    if (first?.writableEnded !== true) {
      socket.destroy();
      return;
    }
    connection.setTimeout(Number.POSITIVE_INFINITY);
    socket.setTimeout(this.#timeouts.requestMs);
  }

  /**
   * Runs every `halfClosedMs` while the client waits for the server. While its input is backed up, a disconnection goes
   * unnoticed, and a lock could go to a caller that has gone. So the connection is then closed at once if it has a lock
   * call, and otherwise by the inactivity timeout.
   */
  #checkWaiting(state: ConnectionState): void {
    const { connection, input, endCallbacks } = state;
    if (!input.isBackedUp) this.#updateDeadline(state);
    else if (endCallbacks.size > 0) connection.socket.destroy();
    else {
      connection.setTimeout(Number.POSITIVE_INFINITY);
      connection.socket.setTimeout(this.#timeouts.requestMs);
    }
  }
}

/** A connection may always have one open request. So one that is refused only waits for its own next response. */
function tryOpenRequest({ open, pipelined }: ConnectionState): boolean {
  return open.size <= pipelined.used || (open.size < httpOpenRequestsPerConnectionMax && pipelined.acquire());
}
