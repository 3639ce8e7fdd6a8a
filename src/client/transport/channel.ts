/**
 * The transport interface: a connection to one endpoint that sends and receives bytes by full method name.
 * `ReconnectingChannel` implements it for production, and `MemoryChannel` for `TestCluster`.
 */
import type { CallFailure } from '../errors.ts';

/** gRPC metadata, with lower-case names. */
export type Metadata = Readonly<Record<string, string>>;

export interface UnaryOptions {
  readonly metadata: Metadata;
  /** The timeout of the call. If `wholeMs` is set, it applies only until the response begins. */
  readonly timeoutMs: number;
  /** The timeout for receiving the complete response. */
  readonly wholeMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** The response is usually small and comes soon, so the call may share an RPC with others. */
  readonly isSmall?: boolean;
}

/** Receives a stream's messages in order, then one `end`. Its methods must not throw. */
export interface StreamSink {
  message(bytes: Uint8Array): void;
  /** Undefined if the server ended the stream with OK. */
  end(failure: CallFailure | undefined): void;
  /** Called while the stream has credentials that a new one would not have. The stream still works. */
  outdated?: (() => void) | undefined;
}

/** An open stream. After its end, all methods do nothing. */
export interface StreamCall {
  /** Returns false if the buffer is full: the message is accepted, but wait for `whenWritable` before the next. */
  write(bytes: Uint8Array): boolean;
  /** Resolves when the buffer has drained or the stream has ended. */
  whenWritable(): Promise<void>;
  /** Half-closes the stream. Responses still arrive. */
  end(): void;
  /** Cancels the stream. The sink later gets a failure with code `cancelled`. */
  cancel(): void;
  /** Stops reading from the socket until `resume`, so that the server slows down. One more message may arrive. */
  pause(): void;
  resume(): void;
}

export interface Channel {
  /** The endpoint as the user wrote it. */
  readonly endpoint: string;
  /**
   * Connects if needed, and resolves when a member responds. If the endpoint stands for several members, it may be
   * another than before. Rejects with a `CallFailure` whose `sent` is false.
   */
  ready(timeoutMs: number, signal?: AbortSignal): Promise<void>;
  /**
   * Checks that the connection still works and its member serves, before a request that cannot be repeated. Returns
   * undefined if it was used a moment ago. Rejects like `ready`.
   */
  verify?(): Promise<void> | undefined;
  /** Rejects with a `CallFailure`. The timeout includes the wait for a connection. */
  unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array>;
  /** Opens a stream. For a server-streaming call, `write` once and then `end`. */
  stream(path: string, metadata: Metadata, sink: StreamSink): StreamCall;
  /** Closes the connection and cancels its calls. */
  close(): void;
}

/** Creates the channel to an endpoint, which connects on first use. */
export type Connect = (endpoint: string) => Channel;
