/**
 * The member's end of one call, on a connection in memory: the counterpart of `grpc/grpc-call.ts`, with the same codes, texts,
 * back-pressure, cancel and deadline.
 */
import { receiveSlackBytes, watchStreamBufferBytesMax } from '../base/limits.ts';
import type { Timer } from '../client/clock.ts';
import { CallFailure } from '../client/errors.ts';
import type { Metadata } from '../client/transport/channel.ts';
import type { Member } from '../services/member.ts';
import { codes, type RpcError, rpcError, toRpcError } from '../wire/errors.ts';
import {
  type Answer,
  answerOf,
  type CallContext,
  type Incoming,
  type Method,
  type Outgoing,
  type ServiceTable,
  splitMethodName,
} from '../wire/transport.ts';
import type { ConnectionEnd } from './connection.ts';
import { Window } from './window.ts';

/** The member and the service table that answer the calls. */
export interface Served {
  readonly member: Member;
  readonly table: ServiceTable;
  readonly onBug: (error: unknown) => void;
}

/** The client's end, called over the connection. */
export interface Caller {
  heard(bytes: Uint8Array): void;
  /** Undefined if the status is OK. */
  ended(failure: CallFailure | undefined): void;
  /** The member has read this many bytes of the client's messages. */
  took(bytes: number): void;
}

export interface CallHead {
  readonly path: string;
  readonly metadata: Metadata;
  /** Counted from the call's arrival; undefined if unlimited. */
  readonly timeoutMs: number | undefined;
}

/** Unread bytes of a client's stream before the client must wait: the size of HTTP/2's first window. */
export const requestBytesWaitingMax = 64 * 1024;

type Sink = Parameters<Incoming['listen']>[0];

export class ServerCall implements CallContext, Outgoing, Incoming {
  readonly peer: string;
  readonly timeoutMs: number | undefined;
  readonly metadata: CallContext['metadata'];
  readonly #end: ConnectionEnd;
  readonly #served: Served;
  readonly #caller: Caller;
  readonly #method: Method | undefined;
  readonly #path: string;
  readonly #answers = new Window(watchStreamBufferBytesMax);
  readonly #requests = new Window(requestBytesWaitingMax);
  readonly #over: () => void;
  #abort: AbortController | undefined;
  #isOver = false;
  #deadline: Timer | undefined;
  #sink: Sink | undefined;
  #paused = false;
  #waiting: Uint8Array[] = [];
  #halfClosed = false;
  #endTold = false;
  #begun = false;

  constructor(end: ConnectionEnd, peer: string, served: Served, head: CallHead, caller: Caller, over: () => void) {
    this.#end = end;
    this.peer = peer;
    this.#served = served;
    this.#caller = caller;
    this.#over = over;
    this.#path = head.path;
    this.timeoutMs = head.timeoutMs;
    this.metadata = { get: (name) => head.metadata[name] };
    this.#method = served.table[head.path];
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#isOver) this.#abort.abort();
    return this.#abort.signal;
  }

  // ── what the client sends ────────────────────────────────────────────────────────────────────────────────────────────

  begin(): void {
    const method = this.#method;
    if (method === undefined) {
      const [service, name] = splitMethodName(this.#path);
      this.#answerEnd(codes.Unimplemented, `unknown method ${name} for service ${service}`);
      return;
    }
    if (this.timeoutMs !== undefined && this.timeoutMs > 0) {
      const late = (): void => this.fail(rpcError('deadlineExceeded'));
      this.#deadline = this.#end.host.after(this.timeoutMs, late);
    }
    if (method.kind === 'bidi') this.#guarded(() => method.call(this, this, this));
  }

  message(bytes: Uint8Array): void {
    if (this.#isOver) return;
    const bytesMax = this.#served.member.options.maxRequestBytes + receiveSlackBytes;
    if (bytes.length > bytesMax) {
      this.#answerEnd(
        codes.ResourceExhausted,
        `grpc: received message larger than max (${bytes.length} vs. ${bytesMax})`,
      );
      return;
    }
    this.#waiting.push(bytes);
    this.#pump();
  }

  halfClosed(): void {
    this.#halfClosed = true;
    this.#pump();
  }

  /** The client has read this many bytes of the answers. */
  took(bytes: number): void {
    this.#answers.heard(bytes);
  }

  /** The client cancelled the call, or is gone. */
  cancelled(): void {
    this.#finish();
  }

  // ── Incoming ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  listen(sink: Sink): void {
    this.#sink = sink;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    queueMicrotask(() => this.#pump());
  }

  #pump(): void {
    const method = this.#method;
    if (this.#isOver || method === undefined) return;
    if (method.kind !== 'bidi') {
      const request = this.#waiting.shift();
      if (this.#begun) return;
      if (request !== undefined) this.#begin(method, request);
      else if (this.#halfClosed) this.#answerEnd(codes.Internal, 'no request was sent');
      return;
    }
    while (!this.#paused && !this.#isOver) {
      const bytes = this.#waiting.shift();
      if (bytes === undefined) break;
      const took = this.#requests.took(bytes.length);
      if (took > 0) this.#end.send(() => this.#caller.took(took));
      this.#guarded(() => this.#sink?.message(bytes));
    }
    if (!this.#halfClosed || this.#endTold || this.#waiting.length > 0 || this.#isOver) return;
    this.#endTold = true;
    this.#guarded(() => this.#sink?.end());
  }

  /** Starts a call with a single request. */
  #begin(method: Exclude<Method, { kind: 'bidi' }>, request: Uint8Array): void {
    this.#begun = true;
    // A call that is already late on arrival must have no effect, as its client no longer waits.
    if (this.timeoutMs === 0) this.fail(rpcError('deadlineExceeded'));
    else if (method.kind === 'serverStream') this.#guarded(() => method.call(request, this, this));
    else void this.#unary(answerOf(method.call, request, this));
  }

  // ── Outgoing ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  write(message: Uint8Array): boolean {
    if (this.#isOver) return true;
    const copy = Buffer.from(message);
    this.#end.send(() => this.#caller.heard(copy));
    return this.#answers.sent(message.length);
  }

  whenWritable(): Promise<void> {
    return this.#answers.whenRoom();
  }

  end(): void {
    this.#answerEnd(codes.OK, '');
  }

  fail(error: RpcError): void {
    this.#answerEnd(codes[error.code], error.message);
  }

  /** Never rejects. */
  async #unary(called: Promise<Answer>): Promise<void> {
    try {
      const made = await called;
      const answer = Buffer.from(made instanceof Uint8Array ? made : made.whole());
      if (this.#isOver) return;
      this.#finish();
      this.#end.send(() => {
        this.#caller.heard(answer);
        this.#caller.ended(undefined);
      });
    } catch (error) {
      this.fail(toRpcError(error, this.#served.onBug));
    }
  }

  #answerEnd(code: number, details: string): void {
    if (this.#isOver) return;
    this.#finish();
    const failure = code === codes.OK ? undefined : new CallFailure(code, details, true);
    this.#end.send(() => this.#caller.ended(failure));
  }

  /** Runs a step of the service; an exception ends the call. */
  #guarded(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.fail(toRpcError(error, this.#served.onBug));
    }
  }

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#deadline?.cancel();
    this.#waiting = [];
    this.#abort?.abort();
    this.#answers.end();
    this.#over();
  }
}
