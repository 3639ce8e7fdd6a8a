/**
 * Serves a page or a JSON request on an HTTP/2 stream. Timeouts reset only that stream, because a proxy may carry the
 * requests of many clients, gRPC calls included, on one connection.
 */
import { EventEmitter } from 'node:events';
import type { OutgoingHttpHeaders } from 'node:http';
import { httpRequestMsMax } from '../../../base/limits.ts';
import type { UploadAccount } from '../../../base/upload-budget.ts';
import type { AcceptedConnection } from '../../../transport/grpc/listener/protocol-server.ts';
import type { HttpStreamHandler } from '../../../transport/grpc/server.ts';
import type { ResponseField } from '../../../transport/http2/hpack/encoder.ts';
import { errorCodes } from '../../../transport/http2/protocol.ts';
import type { Stream, StreamHandler } from '../../../transport/http2/stream.ts';
import type { HttpConnections, HttpHandler, HttpRequest, HttpResponse } from './exchange.ts';
import { Http2Request } from './http2-request.ts';

export function overHttp2(handler: HttpHandler, timeoutMs = httpRequestMsMax): HttpStreamHandler {
  return (stream, headers, connection) => {
    const request = new Http2Request(stream, headers, connection.socket);
    const exchange = new Http2Exchange(stream, request, connection, timeoutMs);
    stream.handler = exchange;
    if (request.headers.expect?.toLowerCase() === '100-continue') stream.respond(100);
    handler(request, exchange, exchange);
  };
}

class Http2Exchange extends EventEmitter implements HttpResponse, HttpConnections, StreamHandler {
  readonly socket = null;
  headersSent = false;
  readonly #stream: Stream;
  readonly #request: Http2Request;
  readonly #connection: AcceptedConnection;
  readonly #timer: NodeJS.Timeout;
  #writeCallbacks: (() => void)[] = [];
  #clientWaits = false;
  #isLarge = false;
  #writtenBytes = 0;
  #sentBytesAtLastCheck = 0;

  constructor(stream: Stream, request: Http2Request, connection: AcceptedConnection, timeoutMs: number) {
    super();
    this.#stream = stream;
    this.#request = request;
    this.#connection = connection;
    this.#timer = setInterval(() => this.#checkProgress(), timeoutMs).unref();
  }

  // HttpResponse

  writeHead(status: number, headers: OutgoingHttpHeaders): void {
    this.headersSent = true;
    const fields = Object.entries(headers).map(([name, value]): ResponseField => [name.toLowerCase(), String(value)]);
    this.#stream.respond(status, [...fields, ['date', new Date().toUTCString()]]);
  }

  /** `writeHead` has already queued the headers. */
  flushHeaders(): void {}

  write(chunk: string | Uint8Array, written?: () => void): void {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    if (bytes.length === 0 || this.#request.method === 'HEAD') {
      written?.();
      return;
    }
    if (written !== undefined) this.#writeCallbacks.push(written);
    this.#writtenBytes += bytes.length;
    this.#stream.sendRaw(bytes);
    this.#stream.setDrainThreshold(0);
  }

  end(chunk: string | Uint8Array = ''): void {
    this.write(chunk);
    this.#stream.endBody();
    this.#stream.setDrainThreshold(0);
  }

  destroy(): void {
    this.#stream.reset(errorCodes.cancel);
  }

  // HttpConnections

  setWaiting(_request: HttpRequest, isWaiting: boolean): void {
    this.#clientWaits = isWaiting;
    this.#timer.refresh();
  }

  /** A half-closed HTTP/2 connection is closed, which emits 'close' on every response. */
  onClientEnd(): void {}

  onConnectionClose(_request: HttpRequest, callback: () => void): void {
    this.once('close', callback);
  }

  beginLargeResponse(): void {
    this.#isLarge = true;
    this.#timer.refresh();
  }

  tryReserve(_request: HttpRequest, bytes: number): boolean {
    return this.#connection.tryReserve(bytes);
  }

  getUploadAccount(): UploadAccount {
    return this.#connection.uploads;
  }

  isFull(): boolean {
    return this.#connection.full;
  }

  abort(): void {
    this.destroy();
  }

  // StreamHandler

  onData(bytes: Uint8Array, from: number, to: number): void {
    this.#request.receive(bytes, from, to);
  }

  onHalfClose(): void {
    this.#request.receiveEnd();
  }

  onAbort(): void {
    clearInterval(this.#timer);
    this.emit('close');
  }

  onDrain(): void {
    for (const written of this.#writeCallbacks.splice(0)) written();
    if (this.#stream.ending) clearInterval(this.#timer);
  }

  /** Resets the stream if its request is incomplete or its response unread. Watches and locks may wait indefinitely. */
  #checkProgress(): void {
    const sentBytes = this.#writtenBytes - this.#stream.unsentBytes;
    const mayIdle = this.#clientWaits && !this.#isLarge;
    if (!mayIdle && sentBytes === this.#sentBytesAtLastCheck) this.destroy();
    this.#sentBytesAtLastCheck = sentBytes;
  }
}
