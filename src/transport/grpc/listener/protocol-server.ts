/**
 * The interface between `ClientListener`, which manages sockets and deadlines, and the HTTP/1.1 and HTTP/2 servers
 * (docs/internals/transport.md#the-listener).
 *
 * `Http1Server` and `GrpcServer` implement `ProtocolServer`.
 */
import type { Socket } from 'node:net';
import type { UploadAccount } from '../../../base/upload-budget.ts';

/** A connection whose protocol is known. */
export interface AcceptedConnection {
  /**
   * A plaintext or established TLS socket. None of its bytes have been consumed, and it has an 'error' listener. An
   * HTTP/1.1 socket stays open when the client half-closes it.
   */
  readonly socket: Socket;
  /**
   * Makes the connection time out `ms` from now. Pass Infinity if the server detects dead clients itself. Until the
   * first call, the deadline is `firstRequestMsMax` after the connection was accepted.
   */
  setTimeout(ms: number): void;
  /** Sets a callback that runs once at the deadline. Without one, the connection is destroyed. */
  onTimeout(callback: (() => void) | undefined): void;
  /** Registers the connection with the send budget. `count` returns its buffered bytes, and is called rarely. */
  trackBufferedBytes(count: () => number): void;
  /**
   * Charges `bytes` to the send budget. Returns false if they do not fit, in which case the response should be
   * rejected.
   */
  tryReserve(bytes: number): boolean;
  /** The send budget is nearly exhausted, so a further response would probably be rejected. */
  readonly full: boolean;
  /** Its share of the memory for incomplete requests. */
  readonly uploads: UploadAccount;
}

/** Serves one protocol on the connections it is given. It owns them and may end them at any time. */
export interface ProtocolServer {
  serve(connection: AcceptedConnection): void;
  /** Closes idle connections and lets open requests finish. */
  drain(): void;
  /** Ends the grace period. It may write to the remaining connections, which the listener then destroys. */
  close(): void;
}
