/**
 * The interface between the services and a transport (gRPC or the JSON gateway). Services see method names and encoded
 * messages; framing, flow control and sockets belong to the transport.
 *
 * A `Method` is unary (one request, one `Reply`), server-streaming (one request, responses through `Outgoing`) or
 * bidirectional (requests through `Incoming` too). Each gets an `RpcContext`. Not every transport has the optional
 * members, most of which are faster forms of a required one.
 */
import type { RpcError } from './status.ts';
import { toPromise, type Waiter } from './waiter.ts';

/** The size of the prefix of each gRPC message: a compression flag and a length. */
export const grpcPrefixBytes = 5;

/** Liveness information about a client connection. It is small and may outlive the connection. */
export interface ConnectionLiveness {
  /** When data was last received from the client, by `performance.now()`. */
  readonly lastReceivedMs: number;
  /** When the connection was closed; undefined while it is open. */
  readonly closedAtMs: number | undefined;
  /** The TCP ports of both ends; undefined for other kinds of socket. */
  readonly ports: { readonly local: number; readonly remote: number } | undefined;
  /** Pings the client. Its response updates `lastReceivedMs`. */
  ping(): void;
}

interface CallConnection {
  readonly liveness: ConnectionLiveness;
  /** Makes the client send its further RPCs over another connection. Open RPCs continue. */
  goAway?(): void;
}

export interface RpcContext {
  /** The client's address, `host:port`. */
  readonly peer: string;
  /** Absent if the RPC has no client connection of its own. */
  readonly connection?: CallConnection | undefined;
  /** Request metadata by lowercase name. For a repeated name, `get` returns the first value. */
  readonly metadata: { get(name: string): string | undefined };
  /**
   * Aborts when the RPC ends for any reason: response, error, cancellation, deadline or lost connection. If the RPC
   * failed, the abort reason is its `RpcError`.
   */
  readonly signal: AbortSignal;
  /** Creating `signal` costs as much as a short RPC. `hasCallEnded` and `onCallEnd` use these instead, if present. */
  readonly hasEnded?: boolean;
  onEnd?(listener: (reason: unknown) => void): void;
  /** The client's timeout, less any time spent in the admission queue for writes; undefined without a deadline. */
  timeoutMs: number | undefined;
  /**
   * A busy member makes writes wait in its admission queue. These report that a request of `bytes` has entered or left
   * that queue. The transport slows down a client that has many bytes there.
   */
  onQueued?(bytes: number): void;
  onDequeued?(bytes: number): void;
  /** The common name of the client certificate, if it may be used for authentication. */
  readonly certificateName?: string | undefined;
  /** Whether the client has so many unread responses that this one would be rejected, and so need not be built. */
  readonly isBacklogged?: boolean;
}

/** A large message that is encoded while it is sent. */
export interface ChunkedMessage {
  /** The size in bytes. */
  readonly length: number;
  chunks(): Generator<Uint8Array>;
  /** Reports that a chunk is no longer read, so that its buffer can be reused. */
  recycle(chunk: Uint8Array): void;
  /** Encodes the message into a single buffer. */
  toBytes(): Uint8Array;
}

export type UnaryResponse = Uint8Array | ChunkedMessage;

/** Receives the result of a unary RPC, with `done(response)` or `failed(error)`. */
export type Reply = Waiter<UnaryResponse>;

/** Handles a unary RPC. It replies once, synchronously or later. Throwing fails the RPC. */
export type Unary = (request: Uint8Array, ctx: RpcContext, reply: Reply) => void;

/** The sending half of a stream. Does nothing after `end`, `fail` or the caller's cancel. */
export interface Outgoing {
  /** Sends one message. Returns false if the buffer is now full, and the caller should wait for `whenWritable`. */
  write(message: Uint8Array): boolean;
  /** Like `write`, for `count` messages that already have their gRPC prefixes. The pieces may be split anywhere. */
  writeFramed?(pieces: readonly Uint8Array[], count: number): boolean;
  /**
   * Sends a copy of one short prefixed message, the first `byteCount` bytes of `framed`, if that needs no wait. Returns
   * whether it did.
   */
  trySend?(framed: DataView, byteCount: number): boolean;
  /**
   * Sends a large message in chunks as the client reads them, and resolves when all are encoded. Nothing else may be
   * sent meanwhile.
   */
  writeLarge?(message: ChunkedMessage): Promise<void>;
  /** Resolves when the buffer has drained or the stream has ended. */
  whenWritable(): Promise<void>;
  /** Ends the stream with status OK. */
  end(): void;
  fail(error: RpcError): void;
}

/** Receives the requests of a stream. */
export interface Sink {
  message(bytes: Uint8Array): void;
  /**
   * Like `message`, for `bytes[from, to)`. Transports prefer it, because creating a subarray costs more than handling a
   * tiny message.
   */
  messageIn?(bytes: Uint8Array, from: number, to: number): void;
  end(): void;
}

/** The receiving half of a stream. */
export interface Incoming {
  /**
   * Must be called once, synchronously, when the stream opens. `end` reports the client's half-close; a cancellation
   * only aborts the signal. An error thrown by the sink fails the RPC.
   */
  listen(sink: Sink): void;
  /** Stops reading, to apply backpressure. A message that was already read from the socket may still be delivered. */
  pause(): void;
  resume(): void;
}

export type ServerStream = (request: Uint8Array, outgoing: Outgoing, ctx: RpcContext) => void;
export type BidiStream = (incoming: Incoming, outgoing: Outgoing, ctx: RpcContext) => void;

export type Method =
  | { readonly kind: 'unary'; readonly call: Unary }
  | { readonly kind: 'serverStream'; readonly call: ServerStream }
  | { readonly kind: 'bidi'; readonly call: BidiStream };

/** Methods by full name, e.g. `/etcdserverpb.Lease/LeaseGrant`. All others are Unimplemented. */
export type ServiceTable = Readonly<Record<string, Method>>;

export function callUnary(call: Unary, request: Uint8Array, ctx: RpcContext): Promise<UnaryResponse> {
  return toPromise((reply) => call(request, ctx, reply));
}

/** `/package.Service/Method` → `['package.Service', 'Method']`. */
export function splitMethodName(fullName: string): readonly [string, string] {
  const slash = fullName.lastIndexOf('/');
  return [fullName.slice(1, slash), fullName.slice(slash + 1)];
}

export function hasCallEnded(ctx: RpcContext): boolean {
  return ctx.hasEnded ?? ctx.signal.aborted;
}

/** Calls `listener` with the abort reason when the RPC ends. Avoids creating an AbortSignal if the transport can. */
export function onCallEnd(ctx: RpcContext, listener: (reason: unknown) => void): void {
  if (ctx.onEnd !== undefined) ctx.onEnd(listener);
  else ctx.signal.addEventListener('abort', () => listener(ctx.signal.reason));
}
