/**
 * Turns the bytes that a client sends for one RPC into requests, and passes them to the method. A unary or
 * server-streaming method has a `SingleRequest`, and a bidirectional one a `RequestStream`.
 *
 * Two things slow the client. Its flow control window reopens only for bytes that are reported to `Stream.consume`. And
 * a request that arrives in parts is an `Upload`, which may have to wait for memory (docs/internals/uploads.md).
 */
import { Upload, type UploadAccount, type UploadListener } from '../../base/upload-budget.ts';
import type { Stream } from '../http2/stream.ts';
import { deliver } from '../rpc/framed-messages.ts';
import type { Incoming, Method, Outgoing, Reply, RpcContext, Sink } from '../rpc/service.ts';
import { RpcError, type TransportFailure } from '../rpc/status.ts';
import { MessageReader, type MessageSink } from './framing.ts';
import { InputBuffer } from './input-buffer.ts';

export interface InputConnection {
  readonly options: { readonly receiveBytesMax: number; readonly onUploadEvicted?: (host: string) => void };
  readonly uploads: UploadAccount;
  /** Calls `run` after the current chunk has been parsed, because a later frame in it may cancel the RPC. */
  runAfterChunk(request: { run(): void }): void;
}

/** The RPC that the input belongs to. `Call` implements it. */
interface InputCall extends RpcContext, Reply, Outgoing {
  readonly connection: InputConnection & NonNullable<RpcContext['connection']>;
  readonly usesGzip: boolean;
  readonly hasEnded: boolean;
  readonly isOverdue: boolean;
  failWith(name: TransportFailure): void;
}

export abstract class CallInput implements MessageSink, UploadListener {
  protected readonly call: InputCall;
  protected readonly stream: Stream;
  #reader: MessageReader | undefined;

  constructor(call: InputCall, stream: Stream) {
    this.call = call;
    this.stream = stream;
  }

  abstract onData(chunk: Uint8Array, from: number, to: number): void;

  /** The client has sent all its bytes. */
  abstract onHalfClose(): void;

  /** Takes one complete request from `parse`. Returns whether that should go on. */
  abstract message(chunk: Uint8Array, from: number, to: number): boolean;

  /** The RPC has ended. */
  close(): void {
    this.#reader = undefined;
    this.stream.upload?.release();
  }

  /** Passes each complete request to `message`, and buffers an incomplete one. Returns the offset where it stopped. */
  protected parse(chunk: Uint8Array, from: number, to: number): number {
    const { call, stream } = this;
    // A local variable, because a request may end the RPC during `push`, which clears `#reader`.
    const reader = this.#reader ?? new MessageReader(call.connection.options.receiveBytesMax, this, call.usesGzip);
    this.#reader = reader;
    let offset = to;
    try {
      offset = reader.push(chunk, from, to);
    } catch (error) {
      call.failed(error);
    }
    if (reader.partialBytes > 0 && !call.hasEnded) {
      stream.upload ??= new Upload(call.connection.uploads, this);
      stream.upload.update(reader.partialBytes, reader.neededBytes);
    }
    stream.consume(offset - from);
    return offset;
  }

  protected get hasPartialRequest(): boolean {
    return (this.#reader?.partialBytes ?? 0) > 0;
  }

  onReserved(): void {
    this.stream.resumeUpload();
  }

  onEvicted(): void {
    this.call.connection.options.onUploadEvicted?.(this.call.peer.replace(/:[^:]*$/, ''));
    this.call.failWith('tooManyRequests');
  }
}

/** Waits for one request, and invokes the method with it. Any bytes after it are discarded. */
export class SingleRequest extends CallInput {
  readonly #method: Exclude<Method, { kind: 'bidi' }>;
  #hasArrived = false;
  /** Kept only from its arrival until `run`. */
  #request: Uint8Array | undefined;

  constructor(call: InputCall, stream: Stream, method: Exclude<Method, { kind: 'bidi' }>) {
    super(call, stream);
    this.#method = method;
  }

  onData(chunk: Uint8Array, from: number, to: number): void {
    const offset = this.#hasArrived ? from : this.parse(chunk, from, to);
    if (offset < to) this.stream.consume(to - offset);
  }

  message(chunk: Uint8Array, from: number, to: number): boolean {
    this.#hasArrived = true;
    this.#request = chunk.subarray(from, to);
    // The request stays in memory until `run`, so its reservation does too.
    this.stream.upload?.complete();
    this.call.connection.runAfterChunk(this);
    return false;
  }

  run(): void {
    const { call } = this;
    const request = this.#request;
    this.#request = undefined;
    // An RPC that has ended gets no response, so it must have no effect either.
    if (request === undefined || call.hasEnded) return;
    try {
      if (call.isOverdue) call.failWith('deadlineExceeded');
      else this.#method.call(request, call, call);
    } catch (error) {
      call.failed(error);
    }
    this.stream.upload?.release();
  }

  onHalfClose(): void {
    if (this.#hasArrived) return;
    this.call.fail(new RpcError('Internal', this.hasPartialRequest ? 'unexpected EOF' : 'no request was sent'));
  }
}

/** Passes each request to the method's `Sink`, and then the half-close. Both wait while the method is paused. */
export class RequestStream extends CallInput implements Incoming {
  #sink: Sink | undefined;
  #isPaused = false;
  /** The bytes that arrived during a pause and are not parsed yet. */
  #waitingBytes: InputBuffer | undefined;
  #halfClose: 'expected' | 'arrived' | 'scheduled' = 'expected';

  start(method: Extract<Method, { kind: 'bidi' }>): void {
    try {
      method.call(this, this.call, this.call);
    } catch (error) {
      this.call.failed(error);
    }
  }

  // Called by the method

  listen(sink: Sink): void {
    this.#sink = sink;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (this.#waitingBytes !== undefined || this.#halfClose === 'arrived') queueMicrotask(() => this.#catchUp());
  }

  // Called by the transport

  onData(chunk: Uint8Array, from: number, to: number): void {
    const offset = this.#mustWait() ? from : this.parse(chunk, from, to);
    if (offset === to) return;
    if (this.call.hasEnded) this.stream.consume(to - offset);
    else this.#waitingBytes = (this.#waitingBytes ?? new InputBuffer()).add(chunk, offset, to);
  }

  message(chunk: Uint8Array, from: number, to: number): boolean {
    // An earlier request in the same chunk may have ended the RPC.
    if (!this.call.hasEnded) {
      // The request is delivered at once, and the next one needs its own upload.
      this.stream.upload?.release();
      this.stream.upload = undefined;
      if (this.#sink !== undefined) deliver(this.#sink, chunk, from, to);
    }
    return !this.#isPaused;
  }

  onHalfClose(): void {
    this.#halfClose = 'arrived';
    this.#scheduleHalfClose();
  }

  override close(): void {
    this.#waitingBytes = undefined;
    super.close();
  }

  /** After `resume`, new input must still wait behind what arrived during the pause. */
  #mustWait(): boolean {
    return this.#isPaused || this.#waitingBytes !== undefined;
  }

  /** Delivers the input that has waited, until the method pauses again. */
  #catchUp(): void {
    while (this.#waitingBytes !== undefined && !this.#isPaused) {
      const isDrained = this.#waitingBytes.read((chunk, from, to) => this.parse(chunk, from, to));
      if (isDrained) this.#waitingBytes = undefined;
    }
    this.#scheduleHalfClose();
  }

  /**
   * To cancel a call, grpc-js half-closes its stream and then resets it. The method would take the half-close for a
   * normal end, so it learns of it only after the reset has had time to arrive.
   */
  #scheduleHalfClose(): void {
    if (this.#halfClose !== 'arrived' || this.#mustWait()) return;
    this.#halfClose = 'scheduled';
    afterNextPoll(() => this.#deliverHalfClose());
  }

  #deliverHalfClose(): void {
    if (this.call.hasEnded) return;
    try {
      if (this.hasPartialRequest) this.call.fail(new RpcError('Internal', 'unexpected EOF'));
      else this.#sink?.end();
    } catch (error) {
      this.call.failed(error);
    }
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
