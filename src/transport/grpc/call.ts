/**
 * One RPC on one HTTP/2 stream. It enforces the deadline, and queues the response messages and the status. These are
 * charged to the *send budget* (`listener/send-budget.ts`) until the client reads them. Its `CallInput` parses the
 * requests and invokes the method.
 *
 * The RPC ends once: with a status from `end` or `fail`, or because its stream is aborted. After that, its input and
 * output are discarded.
 */

import type { Scheduler } from '../../platform/scheduler.ts';
import { errorCodes } from '../http2/protocol.ts';
import type { RequestHeaders } from '../http2/request-headers.ts';
import type { Stream, StreamHandler } from '../http2/stream.ts';
import { totalLength } from '../rpc/framed-messages.ts';
import type { ConnectionLiveness, Method, Reply, RpcContext, UnaryResponse } from '../rpc/service.ts';
import type { TransportErrors, TransportFailure } from '../rpc/status.ts';
import { callEnded, codes, RpcError, TryAnotherMember } from '../rpc/status.ts';
import { type CallInput, type InputConnection, RequestStream, SingleRequest } from './call-input.ts';
import { canCompressSync, compressSync, isIdentityEncoding } from './compression.ts';
import type { DeadlineListener, Deadlines } from './deadlines.ts';
import { parseTimeoutMs } from './framing.ts';
import { type ResponseTarget, sendLargeResponse } from './large-response.ts';

export interface CallOptions {
  readonly receiveBytesMax: number;
  /** `bufferedBytes` of one stream at which `write` returns false. */
  readonly streamBufferBytesMax: number;
  readonly scheduler: Scheduler;
  readonly errors: TransportErrors;
  /** Called with the client's host when an incomplete request is rejected for lack of memory. */
  readonly onUploadEvicted?: (host: string) => void;
  /** Whether the common name of a client certificate authenticates a user. */
  readonly certificatesNameUsers?: boolean;
}

/** The connection-level operations that an RPC needs. `GrpcConnection` implements them. */
export interface CallConnection extends InputConnection {
  /** `host:port`. */
  readonly name: string;
  readonly options: CallOptions;
  readonly deadlines: Deadlines;
  /** When the chunk being read arrived, by `performance.now()`. */
  readonly lastReadMs: number;
  /** When the client was last active, for diagnosing lost leases. It stays valid after the connection closes. */
  readonly liveness: ConnectionLiveness;
  /**
   * Charges `bytes` to the send budget, plus an overhead for each of the `pieces` that hold them. Returns false if they
   * do not fit.
   */
  tryReserveResponse(bytes: number, pieces?: number): boolean;
  /** Returns whether an RPC may be *redirected*: refused, so that the client retries it on another member. */
  tryRedirect(): boolean;
  /** Adjusts the number of request bytes that wait for admission. The client is slowed if there are many. */
  addQueuedRequestBytes(bytes: number): void;
  encodeStatusMessage(message: string): string;
  /** The send budget is nearly exhausted, so a further response would probably be rejected. */
  readonly isSendBudgetFull: boolean;
}

const okStatus = { code: codes.OK, text: '' };
const noSlot = -1;
/** Longer timeouts count as no deadline. */
const deadlineMsMax = 2 ** 31 - 1;

/** Created when the request headers arrive. Call `begin` or `fail` next. */
export class Call implements RpcContext, Reply, ResponseTarget, StreamHandler, DeadlineListener {
  readonly #stream: Stream;
  readonly connection: CallConnection;
  readonly metadata: RequestHeaders;
  timeoutMs: number | undefined;
  readonly #arrivedMs: number;
  /** The client compresses its messages, so responses may be compressed too. gRPC flags that for each message. */
  readonly usesGzip: boolean;
  /** The RPC's entry in `Deadlines`. */
  #deadlineSlot = noSlot;
  #abort: AbortController | undefined;
  #hasEnded = false;
  #endListeners: ((reason: unknown) => void)[] | undefined;
  /** A response message is only partly written. `sendLargeResponse` sets this, and `fail` reads it. */
  isMidMessage = false;
  /** Exists from `begin` until the RPC ends. */
  #input: CallInput | undefined;
  #drainWaiters: (() => void)[] | undefined;

  constructor(stream: Stream, headers: RequestHeaders, connection: CallConnection) {
    this.#stream = stream;
    this.connection = connection;
    this.metadata = headers;
    this.usesGzip = !isIdentityEncoding(headers.grpcEncoding);
    this.#arrivedMs = connection.lastReadMs;
    this.timeoutMs = headers.grpcTimeout === undefined ? undefined : parseTimeoutMs(headers.grpcTimeout);
    if (this.timeoutMs !== undefined && this.timeoutMs < deadlineMsMax) {
      this.#deadlineSlot = connection.deadlines.add(this, this.#arrivedMs + this.timeoutMs);
    }
  }

  /** A bidirectional method starts at once. Any other starts when its request has arrived. */
  begin(method: Method): void {
    if (this.usesGzip) this.#stream.extraHeader = ['grpc-encoding', 'gzip'];
    const header = this.metadata.grpcTimeout;
    if (header !== undefined && this.timeoutMs === undefined) {
      this.fail(new RpcError('Internal', `malformed grpc-timeout: ${JSON.stringify(header)}`));
    } else if (method.kind === 'bidi') {
      const requests = new RequestStream(this, this.#stream);
      this.#input = requests;
      requests.start(method);
    } else {
      this.#input = new SingleRequest(this, this.#stream, method);
    }
  }

  /** The deadline has passed, although `onDeadline` may not have been called yet. */
  get isOverdue(): boolean {
    return this.timeoutMs !== undefined && performance.now() - this.#arrivedMs >= this.timeoutMs;
  }

  // The method's context (`RpcContext`)

  get peer(): string {
    return this.connection.name;
  }

  get isBacklogged(): boolean {
    return this.connection.isSendBudgetFull;
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#hasEnded) this.#abort.abort(callEnded);
    return this.#abort.signal;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** As with `signal`, a listener that is added after the end is not called. */
  onEnd(listener: (reason: unknown) => void): void {
    this.#endListeners ??= [];
    this.#endListeners.push(listener);
  }

  onQueued(bytes: number): void {
    this.connection.addQueuedRequestBytes(bytes);
    this.#stream.upload?.keepWhileQueued();
  }

  onDequeued(bytes: number): void {
    this.connection.addQueuedRequestBytes(-bytes);
    this.#stream.upload?.releaseFromQueue();
  }

  // The result of a unary method (`Reply`)

  done(response: UnaryResponse): void {
    if (response instanceof Uint8Array && !this.usesGzip) {
      // The response counts against the budget but is never rejected, because the command has already been applied.
      this.connection.tryReserveResponse(response.length);
      if (!this.#hasEnded) this.#stream.sendMessage(response);
      this.end();
    } else {
      this.writeLarge(response).then(() => this.end(), this.failed.bind(this));
    }
  }

  failed(thrown: unknown): void {
    this.fail(this.connection.options.errors.fromThrown(thrown));
  }

  // The responses of a streaming method (`Outgoing`)

  write(message: Uint8Array): boolean {
    if (this.usesGzip && canCompressSync(message)) return this.writeFramed([compressSync(message)]);
    if (this.#reserveOrFail(message.length)) this.#stream.sendMessage(message);
    return this.#isWritable();
  }

  writeFramed(pieces: readonly Uint8Array[]): boolean {
    if (this.#reserveOrFail(totalLength(pieces), pieces.length)) {
      for (const piece of pieces) this.#stream.sendRaw(piece);
    }
    return this.#isWritable();
  }

  trySend(framed: DataView, bytes: number): boolean {
    return this.#reserveOrFail(bytes) && this.#stream.trySend(framed, bytes);
  }

  writeLarge(message: UnaryResponse): Promise<void> {
    return sendLargeResponse(message, this, this.#stream, this.usesGzip);
  }

  /** An RPC that has ended discards its output, so a writer need not wait for it. */
  #isWritable(): boolean {
    return this.#hasEnded || this.#stream.bufferedBytes < this.connection.options.streamBufferBytesMax;
  }

  /** Fails the RPC if the send budget is exceeded. Returns whether the RPC is still open. */
  #reserveOrFail(bytes: number, pieces = 1): boolean {
    if (!this.#hasEnded && !this.connection.tryReserveResponse(bytes, pieces)) this.failWith('tooManyRequests');
    return !this.#hasEnded;
  }

  whenWritable(threshold = this.connection.options.streamBufferBytesMax / 2): Promise<void> {
    if (this.#hasEnded || this.#stream.bufferedBytes <= threshold) return Promise.resolve();
    this.#stream.setDrainThreshold(threshold);
    return new Promise((resolve) => {
      this.#drainWaiters ??= [];
      this.#drainWaiters.push(resolve);
    });
  }

  // The end of the RPC

  end(): void {
    if (this.#hasEnded) return;
    this.#stream.end(okStatus);
    this.#markEnded();
  }

  fail(error: RpcError): void {
    if (this.#hasEnded) return;
    if (this.isMidMessage) {
      // A status after half a message would look like a server bug to the client, so the stream is reset instead. The
      // code ENHANCE_YOUR_CALM keeps a client from retrying.
      this.#reset(error.code === 'ResourceExhausted' ? errorCodes.enhanceYourCalm : errorCodes.cancel);
    } else if (error instanceof TryAnotherMember && this.connection.tryRedirect()) {
      // gRPC clients retry a refused stream transparently, at the next endpoint of their load balancer.
      this.#reset(errorCodes.refusedStream);
    } else {
      this.#stream.end({ code: codes[error.code], text: this.connection.encodeStatusMessage(error.message) });
    }
    this.#markEnded(error);
  }

  /** The reset would call `onAbort`, which would end the RPC without its error. */
  #reset(code: number): void {
    this.#stream.handler = undefined;
    this.#stream.reset(code);
  }

  /** Fails with one of the transport's standard errors. */
  failWith(name: TransportFailure): void {
    this.fail(this.connection.options.errors.named(name));
  }

  #markEnded(reason?: RpcError): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    if (this.#deadlineSlot !== noSlot) this.connection.deadlines.remove(this.#deadlineSlot);
    this.#abort?.abort(reason ?? callEnded);
    if (this.#endListeners !== undefined) for (const listener of this.#endListeners) listener(reason ?? callEnded);
    this.#input?.close();
    this.#input = undefined;
    this.onDrain();
  }

  // Events of the stream (`StreamHandler`) and of the deadline

  onData(chunk: Uint8Array, from: number, to: number): void {
    if (this.#input === undefined) this.#stream.consume(to - from);
    else this.#input.onData(chunk, from, to);
  }

  onHalfClose(): void {
    this.#input?.onHalfClose();
  }

  onAbort(): void {
    this.#markEnded();
  }

  onDrain(): void {
    if (this.#drainWaiters !== undefined) for (const wake of this.#drainWaiters.splice(0)) wake();
  }

  onDeadline(): void {
    this.#deadlineSlot = noSlot;
    this.failWith('deadlineExceeded');
  }
}
