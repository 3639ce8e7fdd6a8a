/**
 * The services' view of the wire: full method names, bytes in, bytes out. gRPC's framing, flow control and sockets belong to a transport,
 * which can be replaced without changing a service. Owns no state.
 */
import type { Caller } from '../state/auth/caller.ts';
import type { RpcError } from './errors.ts';
import type { LongAnswer } from './long-answer.ts';
import { promised, type Waiter } from './waiter.ts';

/** Size of gRPC's head before each message: a flag and a length. */
export const grpcHeadBytes = 5;

/** What a member sees of a client's connection. Outlives it, and is small. */
export interface Line {
  /** When anything last came from the client, by `performance.now()`. */
  readonly heardMs: number;
  /** Undefined while it is open. */
  readonly closedMs: number | undefined;
  /** Of both ends, if it has such. */
  readonly ports: { readonly here: number; readonly there: number } | undefined;
  /** Asks the client for a sign of life, which `heardMs` shows. */
  ping(): void;
}

interface CallConnection {
  readonly line: Line;
  /** Adds to the request bytes that wait for admission, or subtracts. Flow control stops a client with too many. */
  addBacklog?(bytes: number): void;
}

/** One call as a service sees it. */
export interface CallContext {
  /** The caller's address, `host:port`; for logs only. */
  readonly peer: string;
  /** Missing where it is none of a client's own. */
  readonly connection?: CallConnection | undefined;
  /** Request metadata by lower-case name; of a repeated one, the first value. */
  readonly metadata: { get(name: string): string | undefined };
  /**
   * Aborts when the call is over, however it ended: answered, failed, cancelled, deadline passed, connection lost. Its reason is the
   * `RpcError` that the call was failed with, if it was.
   */
  readonly signal: AbortSignal;
  /** The same without a signal, which costs as much as a short call (`wire/call-end.ts`). Missing where only `signal` tells. */
  readonly over?: boolean;
  whenOver?(listener: (why: unknown) => void): void;
  /** Milliseconds allowed by the caller when the call was admitted; undefined without a deadline. */
  timeoutMs: number | undefined;
  /** Its admission as a write or as a large read, which the method may release early. */
  ticket?: { release(succeeded: boolean): void };
  /** Common name of the client's certificate, where that may stand for a user. */
  readonly certificateName?: string | undefined;
  /** Who calls, once users count: `services/callers.ts` finds out. */
  caller?: Caller | undefined;
  /** The caller has so many unread answers that this one would be refused, so it need not be made. */
  readonly unread?: boolean;
}

/** Answer to a unary call: a message, or one so long that it is made in parts. */
export type Answer = Uint8Array | LongAnswer;

/** Takes the end of a unary call. It fails with `RpcError` or `UnavailableError`; anything else is a bug of ours. */
export type Reply = Waiter<Answer>;

/** One request, one reply, in this step or a later one. To throw is to fail. */
export type Unary = (request: Uint8Array, ctx: CallContext, reply: Reply) => void;

/** The sending half of a stream. Does nothing after `end`, `fail` or the caller's cancel. */
export interface Outgoing {
  /** Sends one message. False: the message is accepted, but the buffer is full, so wait for `whenWritable`. */
  write(message: Uint8Array): boolean;
  /**
   * Like `write`, for `count` messages with their heads of `grpcHeadBytes`, in pieces cut anywhere (`framed-messages.ts`). Optional for a
   * transport.
   */
  writeFramed?(pieces: readonly Uint8Array[], count: number): boolean;
  /** Sends a copy of one short message with its head, if it need not wait. False: nothing is sent. Optional for a transport. */
  trySend?(framed: DataView, bytes: number): boolean;
  /**
   * Sends a long message in parts, as fast as the caller takes them, and resolves when nothing is left to make. Nothing else may be sent
   * meanwhile. Optional for a transport.
   */
  writeSlowly?(message: LongAnswer): Promise<void>;
  /** Resolves when the buffer has drained, or when the stream is over. */
  whenWritable(): Promise<void>;
  /** Ends the stream with status OK. */
  end(): void;
  fail(error: RpcError): void;
}

/** Takes the requests of a stream. */
export interface Sink {
  message(bytes: Uint8Array): void;
  /** The same for a message in `bytes[from, to)`. Transports prefer it, as a view costs more than a tiny message does. */
  messageIn?(bytes: Uint8Array, from: number, to: number): void;
  end(): void;
}

/** The receiving half of a stream. */
export interface Incoming {
  /**
   * Called once, in the step in which the stream opens. `end` is the caller's half-close; a cancel only aborts the signal. An error thrown
   * by the sink ends the call like one thrown by a unary call.
   */
  listen(sink: Sink): void;
  /** Stops reading, so that the caller feels back-pressure. A message already taken from the socket may still come. */
  pause(): void;
  resume(): void;
}

export type ServerStream = (request: Uint8Array, outgoing: Outgoing, ctx: CallContext) => void;
export type BidiStream = (incoming: Incoming, outgoing: Outgoing, ctx: CallContext) => void;

export type Method =
  | { readonly kind: 'unary'; readonly call: Unary }
  | { readonly kind: 'serverStream'; readonly call: ServerStream }
  | { readonly kind: 'bidi'; readonly call: BidiStream };

/** Methods by full name, e.g. `/etcdserverpb.Lease/LeaseGrant`. All others are Unimplemented. */
export type ServiceTable = Readonly<Record<string, Method>>;

/** Makes a unary call, for one who wants a promise. */
export function answerOf(call: Unary, request: Uint8Array, ctx: CallContext): Promise<Answer> {
  return promised((reply) => call(request, ctx, reply));
}

/** `/package.Service/Method` → `['package.Service', 'Method']`. */
export function splitMethodName(fullName: string): readonly [string, string] {
  const slash = fullName.lastIndexOf('/');
  return [fullName.slice(1, slash), fullName.slice(slash + 1)];
}
