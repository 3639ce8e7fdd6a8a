/**
 * One RPC on one HTTP/2 stream. It parses request messages, invokes the method, enforces the deadline, and queues
 * response messages and the status.
 * - A unary or server-streaming method has one request. The connection calls `run` when that has arrived.
 * - A bidirectional (`bidi`) method starts at once in `begin`, and gets each request through its `Sink`. It may `pause`
 *   its input, which then waits here.
 *
 * What happens to arriving bytes depends on the state of the input:
 *
 *     reading   they are parsed at once
 *     paused    they wait in `#pausedInput`, from `pause` until `resume` has parsed all that waited (`#isInputHeld`)
 *     unwanted  they are discarded, because the RPC has ended or has its only request (`#wantsInput`)
 *
 * The end of the input, the client's *half-close*, waits behind paused bytes too, and then goes to `#endInput`. The RPC
 * itself ends once, in `#finish`: with a status from `end` or `fail`, or because the stream was aborted.
 *
 * Two limits bound its memory. Responses are charged to the *send budget* (`listener/send-budget.ts`) until the client
 * reads them. A request that arrives in parts is an `Upload`, whose client may have to wait until memory is reserved
 * for all of it (docs/internals/uploads.md). The call tells the upload how far the request has come:
 *
 *     update            a further part has arrived
 *     complete          the last part has arrived; the reservation stays until the method runs
 *     keepWhileQueued   the method has put the request into the admission queue, so `release` must do nothing
 *     releaseFromQueue  the request has left that queue, which ends the reservation
 *     release           the method has the request, or the RPC has ended, which ends the reservation too
 */

import { Upload, type UploadAccount, type UploadListener } from '../../base/upload-budget.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { errorCodes } from '../http2/protocol.ts';
import type { RequestHeaders } from '../http2/request-headers.ts';
import type { Stream, StreamHandler } from '../http2/stream.ts';
import { deliver, totalLength } from '../rpc/framed-messages.ts';
import type {
  ConnectionLiveness,
  Incoming,
  Method,
  Outgoing,
  Reply,
  RpcContext,
  Sink,
  UnaryResponse,
} from '../rpc/service.ts';
import type { TransportErrors, TransportFailure } from '../rpc/status.ts';
import { callEnded, codes, RpcError, TryAnotherMember } from '../rpc/status.ts';
import { canCompressSync, compressSync, isIdentityEncoding } from './compression.ts';
import type { DeadlineListener, Deadlines } from './deadlines.ts';
import { MessageReader, type MessageSink, parseTimeoutMs } from './framing.ts';
import { InputBuffer } from './input-buffer.ts';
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
export interface CallConnection {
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
  tryReserve(bytes: number, pieces?: number): boolean;
  readonly uploads: UploadAccount;
  /** Returns whether an RPC may be *redirected*: refused, so that the client retries it on another member. */
  tryRedirect(): boolean;
  /** See `RpcContext.addBacklog`. */
  addBacklog(bytes: number): void;
  encodeStatusMessage(message: string): string;
  /** The send budget is nearly exhausted, so a further response would probably be rejected. */
  readonly full: boolean;
  /** Calls `run` after the current chunk has been parsed. */
  runAfterChunk(call: { run(): void }): void;
}

const okStatus = { code: codes.OK, text: '' };
const noSlot = -1;
/** Longer timeouts count as no deadline. */
const deadlineMsMax = 2 ** 31 - 1;

/**
 * Created when the request headers arrive. Call `begin` or `fail` next. The method sees this one object as its context,
 * reply, input and output (`rpc/service.ts`). The other interfaces receive the transport's events.
 */
export class Call
  implements
    RpcContext,
    Reply,
    Outgoing,
    Incoming,
    StreamHandler,
    MessageSink,
    DeadlineListener,
    ResponseTarget,
    UploadListener
{
  readonly #stream: Stream;
  readonly connection: CallConnection;
  readonly metadata: RequestHeaders;
  timeoutMs: number | undefined;
  readonly #arrivedMs: number;
  /** The client compresses its messages, so responses may be compressed too. gRPC flags that for each message. */
  readonly #usesGzip: boolean;
  /** The RPC's entry in `Deadlines`. */
  #deadlineSlot = noSlot;
  #abort: AbortController | undefined;
  /** The RPC has completed, failed, been cancelled or timed out. Later input is ignored. */
  #finished = false;
  #endListeners: ((reason: unknown) => void)[] | undefined;
  /** A response message is only partly written. `sendLargeResponse` sets this, and `fail` reads it. */
  isMidMessage = false;
  #method: Method | undefined;
  #reader: MessageReader | undefined;
  /** The request of a unary or server-streaming RPC, until it runs. */
  #request: Uint8Array | undefined;
  /** That request has arrived. This stays set after it has run. */
  #requestReceived = false;
  /** Receives the requests of a `bidi` call. */
  #sink: Sink | undefined;
  #paused = false;
  /** Request bytes that arrived between `pause` and `resume` and are not parsed yet. */
  #pausedInput: InputBuffer | undefined;
  /** The client has sent all its requests. */
  #halfClosed = false;
  /** These have all been parsed too, and `#endInput` has handled their end. */
  #inputEnded = false;
  #drainWaiters: (() => void)[] = [];

  constructor(stream: Stream, headers: RequestHeaders, connection: CallConnection) {
    this.#stream = stream;
    this.connection = connection;
    this.metadata = headers;
    this.#usesGzip = !isIdentityEncoding(headers.grpcEncoding);
    this.#arrivedMs = connection.lastReadMs;
    this.timeoutMs = headers.grpcTimeout === undefined ? undefined : parseTimeoutMs(headers.grpcTimeout);
    if (this.timeoutMs !== undefined && this.timeoutMs < deadlineMsMax) {
      this.#deadlineSlot = connection.deadlines.add(this, this.#arrivedMs + this.timeoutMs);
    }
  }

  get peer(): string {
    return this.connection.name;
  }

  get isBacklogged(): boolean {
    return this.connection.full;
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#finished) this.#abort.abort(callEnded);
    return this.#abort.signal;
  }

  /** Invokes a bidirectional method at once. Other methods run when their request has arrived. */
  begin(method: Method): void {
    if (this.#usesGzip) this.#stream.extraHeader = ['grpc-encoding', 'gzip'];
    const header = this.metadata.grpcTimeout;
    this.#method = method;
    if (header !== undefined && this.timeoutMs === undefined) {
      this.fail(new RpcError('Internal', `malformed grpc-timeout: ${JSON.stringify(header)}`));
    } else if (method.kind === 'bidi') {
      this.#runOrFail(() => method.call(this, this, this));
    }
  }

  /** Calls the method with its one request. */
  run(): void {
    const method = this.#method;
    const request = this.#request;
    // An RPC that has ended gets no response, so it must have no effect either.
    if (this.#finished || method === undefined || request === undefined) return;
    this.#request = undefined;
    if (this.timeoutMs !== undefined && performance.now() - this.#arrivedMs >= this.timeoutMs) {
      this.failWith('deadlineExceeded');
    } else if (method.kind !== 'bidi') {
      this.#runOrFail(() => method.call(request, this, this));
    }
    this.#stream.upload?.release();
  }

  // RpcContext, Reply

  addBacklog(bytes: number): void {
    this.connection.addBacklog(bytes);
    if (bytes > 0) this.#stream.upload?.keepWhileQueued();
    else this.#stream.upload?.releaseFromQueue();
  }

  done(response: UnaryResponse): void {
    if (response instanceof Uint8Array && !this.#usesGzip) {
      // The response counts against the budget but is never rejected, because the command has already been applied.
      this.connection.tryReserve(response.length);
      if (!this.#finished) this.#stream.sendMessage(response);
      this.end();
    } else {
      // Encoding in chunks and compressing take time, during which the RPC may end for another reason.
      this.writeLarge(response).then(() => {
        if (!this.#finished) this.end();
      }, this.failed.bind(this));
    }
  }

  /** Like `fail`, with one of the transport's standard errors. */
  failWith(name: TransportFailure): void {
    this.fail(this.connection.options.errors.named(name));
  }

  /** Like `fail`, for any thrown value. The name is that of the method in `Reply`. */
  failed(error: unknown): void {
    this.fail(this.connection.options.errors.fromThrown(error));
  }

  get hasEnded(): boolean {
    return this.#finished;
  }

  onEnd(listener: (reason: unknown) => void): void {
    this.#endListeners ??= [];
    this.#endListeners.push(listener);
  }

  // Outgoing, Incoming

  write(message: Uint8Array): boolean {
    if (this.#usesGzip && canCompressSync(message)) return this.writeFramed([compressSync(message)]);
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
    return sendLargeResponse(message, this, this.#stream, this.#usesGzip);
  }

  /** An RPC that has ended discards its output, so a writer need not wait for it. */
  #isWritable(): boolean {
    return this.#finished || this.#stream.bufferedBytes < this.connection.options.streamBufferBytesMax;
  }

  /** Fails the RPC if the send budget is exceeded. Returns whether the RPC is still open. */
  #reserveOrFail(bytes: number, pieces = 1): boolean {
    if (!this.#finished && !this.connection.tryReserve(bytes, pieces)) this.failWith('tooManyRequests');
    return !this.#finished;
  }

  whenWritable(threshold = this.connection.options.streamBufferBytesMax / 2): Promise<void> {
    if (this.#finished || this.#stream.bufferedBytes <= threshold) return Promise.resolve();
    this.#stream.setDrainThreshold(threshold);
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  end(): void {
    this.#stream.end(okStatus);
    this.#finish();
  }

  fail(error: RpcError): void {
    if (this.#finished) return;
    if (this.isMidMessage) {
      // A status after half a message would look like a server bug to the client, so the stream is reset instead. The
      // code ENHANCE_YOUR_CALM keeps a client from retrying.
      this.#stream.reset(error.code === 'ResourceExhausted' ? errorCodes.enhanceYourCalm : errorCodes.cancel);
    } else if (error instanceof TryAnotherMember && this.connection.tryRedirect()) {
      // gRPC clients retry a refused stream transparently, at the next endpoint of their load balancer.
      this.#stream.reset(errorCodes.refusedStream);
    } else {
      this.#stream.end({ code: codes[error.code], text: this.connection.encodeStatusMessage(error.message) });
    }
    this.#finish(error);
  }

  listen(sink: Sink): void {
    this.#sink = sink;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    if (this.#pausedInput !== undefined || this.#halfClosed) queueMicrotask(() => this.#readBuffered());
  }

  // StreamHandler, DeadlineListener, MessageSink, UploadListener

  /** Bytes that are reported to `#stream.consume` let the client send more. Those that wait here do not. */
  onData(chunk: Uint8Array, from: number, to: number): void {
    const isReading = this.#wantsInput() && !this.#isInputHeld();
    const offset = isReading ? this.#read(chunk, from, to) : from;
    // Unparsed bytes are discarded if the RPC needs no more input, and otherwise wait for `resume`.
    if (!this.#wantsInput()) this.#stream.consume(to - offset);
    else if (offset < to) this.#pausedInput = (this.#pausedInput ?? new InputBuffer()).add(chunk, offset, to);
  }

  onHalfClose(): void {
    this.#halfClosed = true;
    if (this.#isInputHeld()) return;
    const hasBidiListener = this.#sink !== undefined;
    if (!hasBidiListener) this.#endInput();
    // To cancel a call, grpc-js half-closes its stream and then resets it. A `bidi` method would take the half-close
    // for a normal end, so it learns of it only after the reset has had time to arrive.
    else afterNextPoll(() => this.#endInput());
  }

  onAbort(): void {
    this.#finish();
  }

  onDrain(): void {
    if (this.#drainWaiters.length > 0) for (const wake of this.#drainWaiters.splice(0)) wake();
  }

  onDeadline(): void {
    this.#deadlineSlot = noSlot;
    this.failWith('deadlineExceeded');
  }

  /** The upload has its reservation, so the client may send the rest. */
  onReserved(): void {
    this.#stream.resumeUpload();
  }

  onEvicted(): void {
    this.connection.options.onUploadEvicted?.(this.peer.replace(/:[^:]*$/, ''));
    this.failWith('tooManyRequests');
  }

  /** Takes one complete request from `#reader`. Returns whether that should go on parsing. */
  message(chunk: Uint8Array, from: number, to: number): boolean {
    // If the RPC ends in the middle of a chunk, the reader goes on to the chunk's end, and each message is dropped.
    if (this.#finished) return true;
    if (this.#method?.kind === 'bidi') {
      this.#stream.upload?.release();
      this.#stream.upload = undefined;
      if (this.#sink !== undefined) deliver(this.#sink, chunk, from, to);
      return !this.#paused;
    }
    this.#requestReceived = true;
    this.#request = chunk.subarray(from, to);
    this.#stream.upload?.complete();
    this.connection.runAfterChunk(this);
    return false;
  }

  /** A method that takes one request ignores what follows it. */
  #wantsInput(): boolean {
    return !this.#finished && !this.#requestReceived;
  }

  /** After `resume`, new input must still wait behind what arrived during the pause. */
  #isInputHeld(): boolean {
    return this.#paused || this.#pausedInput !== undefined;
  }

  /** Returns the offset at which it stopped: `to`, unless the call was paused or has its only request. */
  #read(chunk: Uint8Array, from: number, to: number): number {
    // A local variable, because a message may end the RPC during `push`, which clears `#reader`.
    const reader = this.#reader ?? new MessageReader(this.connection.options.receiveBytesMax, this, this.#usesGzip);
    this.#reader = reader;
    let offset = to;
    try {
      offset = reader.push(chunk, from, to);
    } catch (error) {
      this.failed(error);
    }
    if (reader.partialBytes > 0 && !this.#finished) {
      this.#stream.upload ??= new Upload(this.connection.uploads, this);
      this.#stream.upload.update(reader.partialBytes, reader.neededBytes);
    }
    this.#stream.consume(offset - from);
    return offset;
  }

  /** Parses buffered input until the next pause. */
  #readBuffered(): void {
    while (this.#pausedInput !== undefined && !this.#paused && !this.#finished) {
      if (this.#pausedInput.read((chunk, from, to) => this.#read(chunk, from, to))) this.#pausedInput = undefined;
    }
    if (this.#halfClosed && !this.#isInputHeld()) this.#endInput();
  }

  /** Handles the end of the client's input: normal between the messages of a `bidi` method, and otherwise too early. */
  #endInput(): void {
    if (this.#finished || this.#inputEnded || this.#requestReceived) return;
    this.#inputEnded = true;
    if ((this.#reader?.partialBytes ?? 0) > 0) this.fail(new RpcError('Internal', 'unexpected EOF'));
    else if (this.#method?.kind === 'bidi') this.#runOrFail(() => this.#sink?.end());
    else this.fail(new RpcError('Internal', 'no request was sent'));
  }

  /** An exception in `action` fails the RPC instead of the process. */
  #runOrFail(action: () => void): void {
    try {
      if (!this.#finished) action();
    } catch (error) {
      this.failed(error);
    }
  }

  #finish(reason?: RpcError): void {
    if (this.#finished) return;
    this.#finished = true;
    if (this.#deadlineSlot !== noSlot) this.connection.deadlines.remove(this.#deadlineSlot);
    this.#abort?.abort(reason ?? callEnded);
    if (this.#endListeners !== undefined) for (const listener of this.#endListeners) listener(reason ?? callEnded);
    this.#pausedInput = undefined;
    this.#reader = undefined;
    this.#stream.upload?.release();
    this.#request = undefined;
    this.onDrain();
  }
}

let deferredCallbacks: (() => void)[] = [];

/**
 * Defers a callback until the event loop has polled the sockets once more. The first `setImmediate` runs right after
 * the current poll, so it takes a second one. Callbacks run in batches, so that their output shares one write.
 */
function afterNextPoll(callback: () => void): void {
  if (deferredCallbacks.push(callback) > 1) return;
  setImmediate(() => {
    const batch = deferredCallbacks;
    deferredCallbacks = [];
    setImmediate(() => {
      for (const each of batch) each();
    });
  });
}
