/**
 * The server side of an in-memory call. It has the same status codes, messages, backpressure, cancellation and
 * deadlines as the real gRPC server. The client's side (client-call.ts) calls `start` and the methods named `on…` over
 * the simulated connection. The service's method sees this object as its context, its source of requests (`Incoming`)
 * and its destination for responses (`Outgoing`).
 */

import { receiveSlackBytes, watchStreamBufferBytesMax } from '../base/limits.ts';
import type { Timer } from '../client/clock.ts';
import { CallFailure } from '../client/errors.ts';
import type { Metadata } from '../client/transport/channel.ts';
import type { CallContext } from '../server/api/call-context.ts';
import type { Member } from '../server/api/member.ts';
import { rpcError, toRpcError } from '../server/api/wire/errors.ts';
import {
  callUnary,
  type Incoming,
  type Method,
  type Outgoing,
  type ServiceTable,
  type Sink,
  splitMethodName,
  type UnaryResponse,
} from '../transport/rpc/service.ts';
import { codes, type RpcError } from '../transport/rpc/status.ts';
import type { ConnectionEnd } from './connection.ts';
import { ReadCounter, SendWindow } from './window.ts';

/** The member and the service table that handle calls. */
export interface ServerContext {
  readonly member: Member;
  readonly table: ServiceTable;
  readonly onBug: (error: unknown) => void;
}

/** The client's end (`ClientCall`), called over the connection. */
export interface Caller {
  onMessage(message: Uint8Array): void;
  /** Undefined if the status is OK. */
  onEnd(failure: CallFailure | undefined): void;
  /** The member has read this many bytes of the client's messages. */
  onWindowUpdate(bytes: number): void;
}

export interface CallHeader {
  readonly path: string;
  readonly metadata: Metadata;
  /** Counted from the call's arrival; undefined if unlimited. */
  readonly timeoutMs: number | undefined;
}

export class ServerCall implements CallContext, Outgoing, Incoming {
  readonly peer: string;
  readonly timeoutMs: number | undefined;
  readonly metadata: CallContext['metadata'];
  readonly #connection: ConnectionEnd;
  readonly #server: ServerContext;
  readonly #caller: Caller;
  readonly #method: Method | undefined;
  readonly #path: string;
  readonly #responses = new SendWindow(watchStreamBufferBytesMax);
  readonly #requests = new ReadCounter();
  readonly #onFinish: () => void;
  #abort: AbortController | undefined;
  #finished = false;
  #deadline: Timer | undefined;
  #sink: Sink | undefined;
  #paused = false;
  #unread: Uint8Array[] = [];
  /** The client has sent its last request. `#endDelivered` is set once a streaming method has been told so. */
  #halfClosed = false;
  #endDelivered = false;
  /** A method that takes a single request has been called. */
  #started = false;

  constructor(
    end: ConnectionEnd,
    peer: string,
    server: ServerContext,
    header: CallHeader,
    caller: Caller,
    onFinish: () => void,
  ) {
    this.#connection = end;
    this.peer = peer;
    this.#server = server;
    this.#caller = caller;
    this.#onFinish = onFinish;
    this.#path = header.path;
    this.timeoutMs = header.timeoutMs;
    this.metadata = { get: (name) => header.metadata[name] };
    this.#method = server.table[header.path];
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#finished) this.#abort.abort();
    return this.#abort.signal;
  }

  start(): void {
    const method = this.#method;
    if (method === undefined) {
      const [service, name] = splitMethodName(this.#path);
      this.#sendStatus(codes.Unimplemented, `unknown method ${name} for service ${service}`);
      return;
    }
    if (this.timeoutMs !== undefined && this.timeoutMs > 0) {
      const onDeadline = (): void => this.fail(rpcError('deadlineExceeded'));
      this.#deadline = this.#connection.host.after(this.timeoutMs, onDeadline);
    }
    // A method with a stream of requests starts now, and any other when its one request arrives. This object is its
    // context, its `Incoming` and its `Outgoing`.
    if (method.kind === 'bidi') this.#runGuarded(() => method.call(this, this, this));
  }

  onMessage(message: Uint8Array): void {
    if (this.#finished) return;
    const bytesMax = this.#server.member.options.maxRequestBytes + receiveSlackBytes;
    if (message.length > bytesMax) {
      const details = `grpc: received message larger than max (${message.length} vs. ${bytesMax})`;
      this.#sendStatus(codes.ResourceExhausted, details);
      return;
    }
    this.#unread.push(message);
    this.#deliverRequests();
  }

  onHalfClose(): void {
    this.#halfClosed = true;
    this.#deliverRequests();
  }

  /** The client has read this many response bytes. */
  onWindowUpdate(bytes: number): void {
    this.#responses.applyUpdate(bytes);
  }

  /** The client cancelled the call, or is gone. */
  onCancel(): void {
    this.#finish();
  }

  // ── Incoming ───────────────────────────────────────────────────────────────────────────────────────────────────────

  listen(sink: Sink): void {
    this.#sink = sink;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    queueMicrotask(() => this.#deliverRequests());
  }

  /** Passes unread requests, and then the end of the stream, to the method. */
  #deliverRequests(): void {
    const method = this.#method;
    if (this.#finished || method === undefined) return;
    if (method.kind !== 'bidi') {
      const request = this.#unread.shift();
      // The method takes one request, so any further one is dropped.
      if (this.#started) return;
      if (request !== undefined) this.#invoke(method, request);
      else if (this.#halfClosed) this.#sendStatus(codes.Internal, 'no request was sent');
      return;
    }
    while (!this.#paused && !this.#finished) {
      const message = this.#unread.shift();
      if (message === undefined) break;
      const increment = this.#requests.recordRead(message.length);
      if (increment > 0) this.#connection.send(() => this.#caller.onWindowUpdate(increment));
      this.#runGuarded(() => this.#sink?.message(message));
    }
    if (!this.#halfClosed || this.#endDelivered || this.#unread.length > 0 || this.#finished) return;
    this.#endDelivered = true;
    this.#runGuarded(() => this.#sink?.end());
  }

  /** Starts a call with a single request. */
  #invoke(method: Exclude<Method, { kind: 'bidi' }>, request: Uint8Array): void {
    this.#started = true;
    // A call that is already late on arrival must have no effect, as its client no longer waits.
    if (this.timeoutMs === 0) this.fail(rpcError('deadlineExceeded'));
    else if (method.kind === 'serverStream') this.#runGuarded(() => method.call(request, this, this));
    else void this.#unary(callUnary(method.call, request, this));
  }

  // ── Outgoing ───────────────────────────────────────────────────────────────────────────────────────────────────────

  write(message: Uint8Array): boolean {
    if (this.#finished) return true;
    const copy = Buffer.from(message);
    this.#connection.send(() => this.#caller.onMessage(copy));
    return this.#responses.recordSent(message.length);
  }

  whenWritable(): Promise<void> {
    return this.#responses.whenWritable();
  }

  end(): void {
    this.#sendStatus(codes.OK, '');
  }

  fail(error: RpcError): void {
    this.#sendStatus(codes[error.code], error.message);
  }

  /** Never rejects. */
  async #unary(pending: Promise<UnaryResponse>): Promise<void> {
    try {
      const result = await pending;
      const response = Buffer.from(result instanceof Uint8Array ? result : result.toBytes());
      if (this.#finished) return;
      this.#finish();
      this.#connection.send(() => {
        this.#caller.onMessage(response);
        this.#caller.onEnd(undefined);
      });
    } catch (error) {
      this.fail(toRpcError(error, this.#server.onBug));
    }
  }

  #sendStatus(code: number, details: string): void {
    if (this.#finished) return;
    this.#finish();
    const wasSent = true;
    const failure = code === codes.OK ? undefined : new CallFailure(code, details, wasSent);
    this.#connection.send(() => this.#caller.onEnd(failure));
  }

  /** Runs service code, and fails the call if it throws. */
  #runGuarded(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.fail(toRpcError(error, this.#server.onBug));
    }
  }

  #finish(): void {
    if (this.#finished) return;
    this.#finished = true;
    this.#deadline?.cancel();
    this.#unread = [];
    this.#abort?.abort();
    this.#responses.end();
    this.#onFinish();
  }
}
