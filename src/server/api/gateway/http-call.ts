/**
 * One call of the JSON gateway. To the method, it is the `CallContext` and the `Outgoing` stream that gRPC would
 * provide. It converts the method's protobuf messages to JSON, in one of two forms:
 *
 * - A unary call gets one JSON value (`respond`), or an error with an HTTP status (`reject`).
 * - A stream gets one line `{"result":…}` for each message (`write`), and ends with `end` or an error line (`fail`).
 *
 * A large message is converted and sent in parts. All output counts against the *send budget*, the limit on a
 * connection's unsent bytes. When the call completes, fails, times out or loses its client, its signal aborts once and
 * nothing more is written.
 */

import type { OutgoingHttpHeaders } from 'node:http';
import type { Scheduler } from '../../../platform/scheduler.ts';
import type { Outgoing } from '../../../transport/rpc/service.ts';
import { callEnded, RpcError } from '../../../transport/rpc/status.ts';
import { remoteHost } from '../../../transport/socket/remote-host.ts';
import type { CallContext } from '../call-context.ts';
import type { LargeResponse } from '../wire/encode/large-response.ts';
import { rpcError } from '../wire/errors.ts';
import { BodyUpload } from './body-upload.ts';
import { errorJson, httpStatus, streamErrorJson } from './errors.ts';
import type { HttpConnections, HttpRequest, HttpResponse } from './exchange.ts';
import { protobufToJson } from './json/encode.ts';
import { encodeJsonParts } from './json/encode-parts.ts';
import type { Route } from './routes.ts';

/** Sent with every response, like etcd's default `--cors='*'`. */
export const corsHeaders = {
  'Access-Control-Allow-Headers': 'accept, content-type, authorization',
  'Access-Control-Allow-Methods': 'POST, GET, OPTIONS, PUT, DELETE',
  'Access-Control-Allow-Origin': '*',
} as const;

const jsonHeaders = { ...corsHeaders, 'Content-Type': 'application/json' } as const;
const successHeaders = { 'Grpc-Metadata-Content-Type': 'application/grpc' } as const;
const timerMsMax = 2 ** 31 - 1;
/** Units of a Grpc-Timeout header, in milliseconds. */
const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

export interface HttpCallOptions {
  readonly scheduler: Scheduler;
  /** Unsent bytes of a stream at which `write` returns false. */
  readonly bufferBytesMax: number;
  /** Length of one JSON value in the body. */
  readonly valueBytesMax: number;
  /** Called with the client's host when an incomplete body is rejected for lack of memory. */
  readonly onUploadEvicted: (host: string) => void;
}

export class HttpCall implements CallContext, Outgoing {
  readonly route: Route;
  readonly request: HttpRequest;
  readonly connections: HttpConnections;
  readonly upload: BodyUpload;
  timeoutMs: number | undefined;
  certificateName: string | undefined;
  caller: CallContext['caller'];
  readonly metadata = { get: (name: string): string | undefined => this.#getMetadata(name) };
  readonly #response: HttpResponse;
  readonly #abort = new AbortController();
  readonly #scheduler: Scheduler;
  readonly #bufferBytesMax: number;
  #timer: NodeJS.Timeout | undefined;
  /** Bytes that were written, but not sent yet. */
  #pendingBytes = 0;
  /** The callers of `whenWritable` continue when `#pendingBytes` has fallen to this. */
  #drainThreshold = 0;
  readonly #waiters: (() => void)[] = [];
  #hasEnded = false;
  /** A message is only partly written. */
  #isMidMessage = false;

  constructor(
    route: Route,
    request: HttpRequest,
    response: HttpResponse,
    connections: HttpConnections,
    { scheduler, bufferBytesMax, valueBytesMax, onUploadEvicted }: HttpCallOptions,
  ) {
    this.route = route;
    this.#scheduler = scheduler;
    this.request = request;
    this.#response = response;
    this.connections = connections;
    this.#bufferBytesMax = bufferBytesMax;
    const onEvicted = (): void => {
      onUploadEvicted(remoteHost(request.socket) ?? 'unix');
      this.#interrupt(rpcError('tooManyRequests'));
    };
    this.upload = new BodyUpload(request, connections, {
      valueBytesMax,
      isStream: route.method?.kind === 'bidi',
      onEvicted,
    });
    response.on('close', () => this.#finish());
    connections.onConnectionClose(request, () => this.#finish());
    // A broken connection also closes. Without a listener its error would end the process.
    response.on('error', () => this.#finish());
    this.timeoutMs = this.#startTimeout();
  }

  get peer(): string {
    const { socket } = this.request;
    return `${remoteHost(socket) ?? 'unix'}:${socket.remotePort}`;
  }

  get isBacklogged(): boolean {
    return this.connections.isFull(this.request);
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** The call has completed, failed or lost its client. Later output is ignored. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  onQueued(): void {
    this.upload.setQueued(true);
  }

  onDequeued(): void {
    this.upload.setQueued(false);
  }

  /** Ends the call at once, and closes the connection after any earlier pipelined responses. */
  abort(): void {
    this.#finish();
    this.#response.destroy();
  }

  /** Sends the response of a unary call. */
  respond(message: Uint8Array): void {
    if (this.#hasEnded) return;
    const json = this.#toJson(message);
    if (json instanceof RpcError) {
      this.reject(json);
      return;
    }
    this.#writeHeaders(200, { ...successHeaders, 'Content-Length': Buffer.byteLength(json) });
    this.#endResponse(json);
  }

  /** Sends a large response incrementally. It is aborted if the client reads nothing for the request timeout. */
  async respondLarge(message: LargeResponse): Promise<void> {
    if (this.#hasEnded) return;
    this.connections.beginLargeResponse(this.request);
    this.#writeHeaders(200, successHeaders);
    await this.#writeParts(message);
    if (!this.#hasEnded) this.#endResponse();
  }

  /** Writes one long message of a stream, as one line. */
  async writeLarge(message: LargeResponse): Promise<void> {
    if (this.#hasEnded) return;
    if (!this.#response.headersSent) this.#writeHeaders(200, successHeaders);
    this.#push('{"result":');
    await this.#writeParts(message);
    if (!this.#hasEnded) this.#push('}\n');
  }

  async #writeParts(message: LargeResponse): Promise<void> {
    this.#isMidMessage = true;
    const parts = encodeJsonParts(this.route.response, message);
    for (;;) {
      const next = await this.#scheduler.run('bulk', () => parts.next(), this.peer);
      if (this.#hasEnded) return;
      if (next.done === true) break;
      const part = next.value;
      // A part is sent even beyond the send budget, or the response might never finish. The next part then waits until
      // everything has been sent.
      const withinBudget = this.connections.tryReserve(this.request, part.length);
      if (!this.#push(part) || !withinBudget) await this.whenWritable(withinBudget ? undefined : 0);
    }
    this.#isMidMessage = false;
  }

  /** Fails a unary call, or a stream that has not begun. `fail` uses the error format of streams instead. */
  reject(error: RpcError): void {
    if (this.#hasEnded) return;
    const json = errorJson(error);
    this.#writeHeaders(httpStatus(error), { 'Content-Length': Buffer.byteLength(json) });
    this.#finish(error);
    this.#endResponse(json);
  }

  /** Writes one message of a stream, as one line and one chunk. */
  write(message: Uint8Array): boolean {
    if (this.#hasEnded) return true;
    const json = this.#toJson(message);
    if (json instanceof RpcError) {
      this.fail(json);
      return true;
    }
    if (!this.#response.headersSent) this.#writeHeaders(200, successHeaders);
    return this.#push(`{"result":${json}}\n`);
  }

  /** Writes text of a stream or of a large response. Returns false if the writer should wait for `whenWritable`. */
  #push(text: string): boolean {
    const bytes = Buffer.from(text);
    this.#pendingBytes += bytes.length;
    this.#writeChunk(bytes, () => {
      this.#pendingBytes -= bytes.length;
      if (this.#pendingBytes <= this.#drainThreshold) this.#wakeWaiters();
    });
    return this.#pendingBytes < this.#bufferBytesMax;
  }

  /**
   * Some clients parse each HTTP chunk as one JSON value, so two values must not share a chunk. Node 26 merges the
   * writes of one tick into one chunk, unless the socket is already corked. So this corks it for the tick, which also
   * lets the chunks share a system call.
   */
  #writeChunk(chunk: Buffer | string, written?: () => void): void {
    const { socket } = this.#response;
    if (socket !== null && socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    this.#response.write(chunk, written);
  }

  whenWritable(pendingBytesMax = this.#bufferBytesMax / 2): Promise<void> {
    this.#drainThreshold = pendingBytesMax;
    if (this.#hasEnded || this.#pendingBytes <= pendingBytesMax) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  end(): void {
    if (this.#hasEnded) return;
    if (!this.#response.headersSent) this.#writeHeaders(200, {});
    // A stream without messages is chunked too.
    this.#response.flushHeaders();
    this.#endResponse();
  }

  fail(error: RpcError): void {
    if (this.#hasEnded) return;
    if (this.#isMidMessage) {
      // An error cannot follow a partial message.
      this.abort();
      return;
    }
    if (!this.#response.headersSent) this.#writeHeaders(httpStatus(error), {});
    this.#writeChunk(streamErrorJson(error));
    this.#finish(error);
    this.#endResponse();
  }

  /** Converts a message and charges it to the send budget. Returns the JSON, or the error to send instead. */
  #toJson(message: Uint8Array): string | RpcError {
    try {
      const json = protobufToJson(this.route.response, message);
      return this.connections.tryReserve(this.request, json.length) ? json : rpcError('tooManyRequests');
    } catch (error) {
      if (error instanceof RpcError) return error;
      throw error;
    }
  }

  #writeHeaders(status: number, headers: OutgoingHttpHeaders): void {
    this.#response.writeHead(status, { ...jsonHeaders, ...headers });
  }

  #endResponse(json?: string): void {
    this.#finish();
    this.#response.end(json);
  }

  #finish(reason?: RpcError): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    this.#abort.abort(reason ?? callEnded);
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }

  /** `Grpc-Metadata-Token: x` is gRPC's `token: x`. `Authorization` keeps its name. */
  #getMetadata(name: string): string | undefined {
    const { headers } = this.request;
    const value = name === 'authorization' ? headers.authorization : headers[`grpc-metadata-${name}`];
    return Array.isArray(value) ? value[0] : value;
  }

  /** Starts the timer for Grpc-Timeout, and returns its value. An invalid or expired one fails the call at once. */
  #startTimeout(): number | undefined {
    const header = this.request.headers['grpc-timeout'];
    if (header === undefined || header === '') return undefined;
    const text = String(header);
    const [, count, unit] = /^([+-]?\d+)([HMSmun])$/.exec(text) ?? [];
    if (count === undefined) {
      this.reject(new RpcError('InvalidArgument', `invalid grpc-timeout: ${text}`));
      return undefined;
    }
    const ms = Number(count) * (unitMs[unit ?? ''] ?? 0);
    if (ms < 1) this.#onDeadline();
    else if (ms <= timerMsMax) this.#timer = setTimeout(() => this.#onDeadline(), ms);
    return Math.max(0, ms);
  }

  #onDeadline(): void {
    this.#interrupt(rpcError('deadlineExceeded'));
  }

  #interrupt(error: RpcError): void {
    if (this.#response.headersSent) this.fail(error);
    else this.reject(error);
  }
}
