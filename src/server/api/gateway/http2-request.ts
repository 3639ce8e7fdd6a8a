/** The request of an HTTP/2 stream other than gRPC. While it is paused, flow control limits the buffered body. */
import { EventEmitter } from 'node:events';
import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import type { Upload } from '../../../base/upload-budget.ts';
import { InputBuffer } from '../../../transport/grpc/input-buffer.ts';
import type { RequestHeaders } from '../../../transport/http2/request-headers.ts';
import type { Stream } from '../../../transport/http2/stream.ts';
import type { HttpRequest } from './exchange.ts';

export class Http2Request extends EventEmitter implements HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly socket: Socket;
  readonly #stream: Stream;
  #paused = false;
  #buffered: InputBuffer | undefined;
  /** Emitted bytes that still count against the flow-control windows, because a paused listener may hold them. */
  #uncreditedBytes = 0;
  #endPending = false;

  constructor(stream: Stream, block: RequestHeaders, socket: Socket) {
    super();
    this.method = block.method;
    this.url = block.path;
    this.headers = toNodeHeaders(block);
    this.socket = socket;
    this.#stream = stream;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#returnCredit();
    queueMicrotask(() => this.#deliver());
  }

  setUpload(upload: Upload | undefined): void {
    this.#stream.upload = upload;
    // Otherwise `#returnCredit` follows.
    if (this.#uncreditedBytes === 0 && upload !== undefined) this.#stream.resumeUpload();
  }

  receive(bytes: Uint8Array, from: number, to: number): void {
    this.#buffered = (this.#buffered ?? new InputBuffer()).add(bytes, from, to);
    this.#deliver();
  }

  receiveEnd(): void {
    this.#endPending = true;
    this.#deliver();
  }

  #deliver(): void {
    if (this.#paused) return;
    const chunk = this.#buffered?.bytes;
    this.#buffered = undefined;
    if (chunk !== undefined) {
      this.#uncreditedBytes += chunk.length;
      this.emit('data', chunk);
      this.#returnCredit();
    }
    if (!this.#endPending) return;
    this.#endPending = false;
    this.emit('end');
  }

  #returnCredit(): void {
    const bytes = this.#uncreditedBytes;
    if (this.#paused || bytes === 0) return;
    this.#uncreditedBytes = 0;
    this.#stream.consume(bytes);
  }
}

/** Requests with identical header blocks share one `RequestHeaders`. They share its conversion too, to save memory. */
const headersCache = new WeakMap<RequestHeaders, IncomingHttpHeaders>();

/** A repeated field's first value applies, as for gRPC metadata. `:authority` overrides `host` (RFC 9113 §8.3.1). */
function toNodeHeaders(block: RequestHeaders): IncomingHttpHeaders {
  const cached = headersCache.get(block);
  if (cached !== undefined) return cached;
  const headers: IncomingHttpHeaders = Object.create(null);
  headers.host = block.authority;
  for (const { name, value } of block.fields) headers[name] ??= value;
  headersCache.set(block, headers);
  return headers;
}
