/**
 * One gRPC call on one HTTP/2 stream: its deadline, its messages in, its messages and its status out. Owns the unread part of its body, and
 * whether it is over. The connection sends together what is written in one turn.
 */
import type { RequestHead } from '../h2/request-head.ts';
import type { Stream, StreamUser } from '../h2/stream.ts';
import { errorCodes } from '../h2/words.ts';
import { callEnded, codes, RpcError, rpcError, TryAnotherMember, toRpcError } from '../wire/errors.ts';
import { deliver, lengthOf } from '../wire/framed-messages.ts';
import type { Answer, CallContext, Incoming, Method, Outgoing, Reply, Sink } from '../wire/transport.ts';
import { afterNextPoll } from './after-next-poll.ts';
import { isPackedAtOnce, isPlain, packedAtOnce } from './compression.ts';
import type { Deadlined } from './deadlines.ts';
import { MessageReader, type MessageSink, timeoutMs } from './grpc-frames.ts';
import type { Peer } from './grpc-peer.ts';
import { HeldBytes } from './held-bytes.ts';
import { type Receiver, resetCode, sendSlowly } from './slow-answers.ts';

const okStatus = { code: codes.OK, text: '' };
const noSlot = -1;
/** Longer timeouts count as no deadline. */
const deadlineMsMax = 2 ** 31 - 1;

/** A stream whose head has arrived. Call `begin` or `fail` next. */
export class Call implements CallContext, Reply, Outgoing, Incoming, StreamUser, MessageSink, Deadlined, Receiver {
  readonly #stream: Stream;
  readonly connection: Peer;
  readonly metadata: RequestHead;
  timeoutMs: number | undefined;
  readonly #arrivedMs: number;
  /** The client packs its messages, and gets packed answers. */
  readonly #packs: boolean;
  #deadline = noSlot;
  #abort: AbortController | undefined;
  /** Answered, failed, cancelled or late. Later input is ignored. */
  #over = false;
  #listeners: ((why: unknown) => void)[] | undefined;
  /** A message is only partly written. */
  torn = false;
  #method: Method | undefined;
  #reader: MessageReader | undefined;
  /** Request of a call that takes only one, until it runs. */
  #request: Uint8Array | undefined;
  #asked = false;
  /** Receives the requests of a `bidi` call. */
  #sink: Sink | undefined;
  #paused = false;
  /** Bytes that arrived during a pause, if any. */
  #held: HeldBytes | undefined;
  /** Buffered bytes of an incomplete message. */
  #partBytes = 0;
  #halfClosed = false;
  #endTold = false;
  #waiters: (() => void)[] = [];

  constructor(stream: Stream, head: RequestHead, peer: Peer) {
    this.#stream = stream;
    this.connection = peer;
    this.metadata = head;
    this.#packs = !isPlain(head.grpcEncoding);
    this.#arrivedMs = peer.nowMs;
    this.timeoutMs = head.grpcTimeout === undefined ? undefined : timeoutMs(head.grpcTimeout);
    if (this.timeoutMs !== undefined && this.timeoutMs < deadlineMsMax)
      this.#deadline = peer.deadlines.add(this, this.#arrivedMs + this.timeoutMs);
  }

  get peer(): string {
    return this.connection.name;
  }

  get unread(): boolean {
    return this.connection.full;
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#over) this.#abort.abort(callEnded);
    return this.#abort.signal;
  }

  /** Calls a `bidi` method; others wait for their request. */
  begin(method: Method): void {
    if (this.#packs) this.#stream.headField = ['grpc-encoding', 'gzip'];
    const header = this.metadata.grpcTimeout;
    this.#method = method;
    if (header !== undefined && this.timeoutMs === undefined)
      this.fail(new RpcError('Internal', `malformed grpc-timeout: ${JSON.stringify(header)}`));
    else if (method.kind === 'bidi') this.#guarded(() => method.call(this, this, this));
  }

  /** Calls the method with its one request. */
  run(): void {
    const method = this.#method;
    const request = this.#request;
    // A call that is over gets no answer, so it must not change anything either.
    if (this.#over || method === undefined || request === undefined) return;
    this.#request = undefined;
    if (this.timeoutMs !== undefined && performance.now() - this.#arrivedMs >= this.timeoutMs)
      this.fail(rpcError('deadlineExceeded'));
    else if (method.kind !== 'bidi') this.#guarded(() => method.call(request, this, this));
  }

  done(answer: Answer): void {
    if (answer instanceof Uint8Array && !this.#packs) {
      // Counted but never refused, as the command is done.
      this.mayKeep(answer.length);
      if (!this.#over) this.#stream.message(answer);
      this.end();
    } else this.writeSlowly(answer).then(() => this.#over || this.end(), this.failed.bind(this));
  }

  failed(error: unknown): void {
    this.fail(toRpcError(error, this.connection.options.onBug));
  }

  get over(): boolean {
    return this.#over;
  }

  whenOver(listener: (why: unknown) => void): void {
    this.#listeners ??= [];
    this.#listeners.push(listener);
  }

  // ── Outgoing, Incoming ──────────────────────────────────────────────────────────────────────────────────────────────────

  write(message: Uint8Array): boolean {
    if (this.#packs && isPackedAtOnce(message)) return this.writeFramed([packedAtOnce(message)]);
    if (this.#mayWrite(message.length)) this.#stream.message(message);
    return this.#hasRoom();
  }

  writeFramed(pieces: readonly Uint8Array[]): boolean {
    if (this.#mayWrite(lengthOf(pieces), pieces.length)) for (const piece of pieces) this.#stream.framed(piece);
    return this.#hasRoom();
  }

  trySend(framed: DataView, bytes: number): boolean {
    return this.#mayWrite(bytes) && this.#stream.trySend(framed, bytes);
  }

  writeSlowly(message: Answer): Promise<void> {
    return sendSlowly(message, this, this.#stream, this.#packs);
  }

  #hasRoom(): boolean {
    return this.#over || this.#stream.waitingBytes < this.connection.options.streamBufferBytesMax;
  }

  mayKeep(bytes: number): boolean {
    return this.connection.mayKeep(bytes);
  }

  #mayWrite(bytes: number, pieces = 1): boolean {
    if (!this.#over && !this.connection.mayKeep(bytes, pieces)) this.fail(rpcError('tooManyRequests'));
    return !this.#over;
  }

  whenWritable(mark = this.connection.options.streamBufferBytesMax / 2): Promise<void> {
    if (this.#over || this.#stream.waitingBytes <= mark) return Promise.resolve();
    this.#stream.whenBelow(mark);
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  end(): void {
    this.#stream.end(okStatus);
    this.#finish();
  }

  fail(error: RpcError): void {
    if (this.#over) return;
    // After part of a message a status would look like a bug to the client.
    if (this.torn) this.#stream.reset(resetCode(error));
    // gRPC clients retry a refused stream transparently, at the next endpoint of their load balancer.
    else if (error instanceof TryAnotherMember && this.connection.mayRedirect())
      this.#stream.reset(errorCodes.refusedStream);
    else this.#stream.end({ code: codes[error.code], text: this.connection.statusText(error.message) });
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
    if (this.#held !== undefined || this.#halfClosed) queueMicrotask(() => this.#readOn());
  }

  // ── StreamUser, Deadlined, MessageSink ──────────────────────────────────────────────────────────────────────────────────

  body(bytes: Uint8Array, from: number, to: number): void {
    const at = this.#over || this.#paused || this.#held !== undefined ? from : this.#read(bytes, from, to);
    if (this.#over) this.#stream.took(to - at);
    else if (at < to) this.#held = (this.#held ?? new HeldBytes()).add(bytes, at, to);
  }

  halfClosed(): void {
    this.#halfClosed = true;
    if (this.#paused || this.#held !== undefined) return;
    if (this.#sink === undefined) this.#end();
    // Node's HTTP/2, and so grpc-js, half-closes a stream just before it resets it. This waits for both.
    else afterNextPoll(() => this.#end());
  }

  gone(): void {
    this.#finish();
  }

  drained(): void {
    if (this.#waiters.length > 0) for (const wake of this.#waiters.splice(0)) wake();
  }

  late(): void {
    this.#deadline = noSlot;
    this.fail(rpcError('deadlineExceeded'));
  }

  message(bytes: Uint8Array, from: number, to: number): boolean {
    if (this.#over) return true;
    if (this.#method?.kind === 'bidi') {
      if (this.#sink !== undefined) deliver(this.#sink, bytes, from, to);
      return !this.#paused;
    }
    // Only the first request counts.
    if (!this.#asked) {
      this.#asked = true;
      this.#request = bytes.subarray(from, to);
      this.connection.asked(this);
    }
    return true;
  }

  /** Returns where it stopped: at the end, or at a pause. */
  #read(bytes: Uint8Array, from: number, to: number): number {
    // `#reader` is cleared if a message ends the call.
    const reader = this.#reader ?? new MessageReader(this.connection.options.receiveBytesMax, this, this.#packs);
    this.#reader = reader;
    let at = to;
    try {
      at = reader.push(bytes, from, to);
    } catch (error) {
      this.failed(error);
    }
    this.#stream.took(at - from);
    this.#keepPart(reader.partBytes);
    return at;
  }

  /** Bytes already read have left the flow-control window, so buffered ones count like an answer that waits. */
  #keepPart(bytes: number): void {
    const more = bytes - this.#partBytes;
    if (this.#over || more === 0) return;
    if (more > 0 && !this.connection.mayKeep(more)) this.fail(rpcError('tooManyRequests'));
    else {
      this.#partBytes = bytes;
      this.connection.keepsPart(more);
    }
  }

  /** Reads held bytes up to the next pause. */
  #readOn(): void {
    while (this.#held !== undefined && !this.#paused && !this.#over)
      if (this.#held.read((bytes, from, to) => this.#read(bytes, from, to))) this.#held = undefined;
    if (this.#halfClosed && !this.#paused && this.#held === undefined) this.#end();
  }

  /** Handles the end of the client's messages. */
  #end(): void {
    if (this.#over || this.#endTold || this.#asked) return;
    this.#endTold = true;
    if (this.#reader?.torn === true) this.fail(new RpcError('Internal', 'unexpected EOF'));
    else if (this.#method?.kind === 'bidi') this.#guarded(() => this.#sink?.end());
    else this.fail(new RpcError('Internal', 'no request was sent'));
  }

  /** An error in `step` ends the call, not the process. */
  #guarded(step: () => void): void {
    try {
      if (!this.#over) step();
    } catch (error) {
      this.failed(error);
    }
  }

  #finish(why?: RpcError): void {
    if (this.#over) return;
    this.#over = true;
    if (this.#deadline !== noSlot) this.connection.deadlines.remove(this.#deadline);
    this.#abort?.abort(why ?? callEnded);
    if (this.#listeners !== undefined) for (const listener of this.#listeners) listener(why ?? callEnded);
    this.#held = undefined;
    this.#reader = undefined;
    this.connection.keepsPart(-this.#partBytes);
    this.#partBytes = 0;
    this.#request = undefined;
    this.drained();
  }
}
