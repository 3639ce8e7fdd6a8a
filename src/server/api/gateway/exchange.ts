/**
 * The interface between HTTP handlers and the server, implemented by `Http1Server` with Node's HTTP classes, and by
 * `Http2Exchange` with `Http2Request`.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import type { Upload, UploadAccount } from '../../../base/upload-budget.ts';

export interface HttpRequest {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly socket: Socket;
  on(event: 'data', listener: (chunk: Buffer) => void): void;
  on(event: 'end', listener: () => void): void;
  pause(): void;
  resume(): void;
  /** Lets `upload` set the flow-control window. HTTP/1.1 has none, so its request must pause while an upload waits. */
  setUpload?(upload: Upload | undefined): void;
}

export interface HttpResponse {
  readonly headersSent: boolean;
  /** Null unless this response has exclusive use of the socket. */
  readonly socket: Socket | null;
  writeHead(status: number, headers: OutgoingHttpHeaders): void;
  flushHeaders(): void;
  write(chunk: string | Uint8Array, written?: () => void): void;
  end(chunk?: string | Uint8Array): void;
  destroy(): void;
  on(event: 'close' | 'error', listener: () => void): void;
}

/** The timeouts and the send budget that apply to a request. */
export interface HttpConnections {
  /** Suspends the request timeout while the client waits for the server. */
  setWaiting(request: HttpRequest, isWaiting: boolean): void;
  /** Calls `callback` if the client half-closes the connection while awaiting a response: it has most likely gone. */
  onClientEnd(request: HttpRequest, callback: () => void): void;
  /** Calls `callback` if the connection closes before the response is sent. Node tells only the first pipelined one. */
  onConnectionClose(request: HttpRequest, callback: () => void): void;
  /** Announces a large response, which is aborted if the client reads nothing for the request timeout. */
  beginLargeResponse(request: HttpRequest): void;
  /** Charges `bytes` to the send budget. Returns false if they do not fit. */
  tryReserve(request: HttpRequest, bytes: number): boolean;
  /** Undefined if the connection has closed. */
  getUploadAccount(request: HttpRequest): UploadAccount | undefined;
  /** Whether so much is buffered that the next response need not be produced. */
  isFull(request: HttpRequest): boolean;
  /** Resets the HTTP/2 stream, or closes the HTTP/1.1 connection without waiting for earlier pipelined responses. */
  abort(request: HttpRequest): void;
}

/** A handler that reads the body must add its listeners before it returns. */
export type HttpHandler = (request: HttpRequest, response: HttpResponse, connections: HttpConnections) => void;

/** A complete response to a request that is not an RPC. */
export interface Page {
  readonly status: number;
  readonly type: string;
  readonly body: string | Uint8Array;
  readonly encoding?: 'gzip';
  /** Value of the `Allow` header. */
  readonly allow?: string;
  /** Replaces the CORS headers. */
  readonly headers?: OutgoingHttpHeaders;
}
