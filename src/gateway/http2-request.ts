/** The request of an HTTP/2 stream that is not a gRPC call. While it is paused, flow control limits how much of the body is buffered. */
import { EventEmitter } from 'node:events';
import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { HeldBytes } from '../grpc/held-bytes.ts';
import type { RequestHead } from '../h2/request-head.ts';
import type { Stream } from '../h2/stream.ts';
import type { HttpRequest } from './exchange.ts';

export class Http2Request extends EventEmitter implements HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly socket: Socket;
  readonly #stream: Stream;
  #paused = false;
  #buffered: HeldBytes | undefined;
  /** Emitted bytes that still count against the flow-control windows, because a paused listener may hold them. */
  #uncreditedBytes = 0;
  #endPending = false;

  constructor(stream: Stream, head: RequestHead, socket: Socket) {
    super();
    this.method = head.method;
    this.url = head.path;
    this.headers = headersOf(head);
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

  receive(bytes: Uint8Array, from: number, to: number): void {
    this.#buffered = (this.#buffered ?? new HeldBytes()).add(bytes, from, to);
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
    this.#stream.took(bytes);
  }
}

/** Streams that share a header block are charged for it once, so they must share its copy too. */
const headersByHead = new WeakMap<RequestHead, IncomingHttpHeaders>();

/** The first value of a repeated field applies, as for gRPC metadata. `:authority` overrides `host` (RFC 9113 §8.3.1). */
function headersOf(head: RequestHead): IncomingHttpHeaders {
  const known = headersByHead.get(head);
  if (known !== undefined) return known;
  const headers: IncomingHttpHeaders = Object.create(null);
  headers.host = head.authority;
  for (const { name, value } of head.fields) headers[name] ??= value;
  headersByHead.set(head, headers);
  return headers;
}
