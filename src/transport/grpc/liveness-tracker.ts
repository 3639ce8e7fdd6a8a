/**
 * Tracks when a client's connection was last active, which helps to explain why a lease was lost. A tracker outlives
 * its connection, so it releases the connection on close.
 */
import type { Socket } from 'node:net';
import type { ConnectionLiveness } from '../rpc/service.ts';

interface OpenConnection {
  /** When input was last read, by `performance.now()`. */
  readonly lastReadMs: number;
  readonly http2: { readonly isPingOutstanding: boolean };
  ping(nowMs: number): void;
}

export class LivenessTracker implements ConnectionLiveness {
  readonly ports: ConnectionLiveness['ports'];
  #connection: OpenConnection | undefined;
  #lastReceivedMs = 0;
  /** The time of the close, by `performance.now()`. */
  closedAtMs: number | undefined;

  constructor(connection: OpenConnection, { localPort, remotePort }: Socket) {
    this.#connection = connection;
    this.ports =
      localPort === undefined || remotePort === undefined ? undefined : { local: localPort, remote: remotePort };
  }

  get lastReceivedMs(): number {
    return this.#connection?.lastReadMs ?? this.#lastReceivedMs;
  }

  /** Does nothing while a PING is outstanding, because a second one would postpone the keepalive timeout. */
  ping(): void {
    if (this.#connection?.http2.isPingOutstanding === false) this.#connection.ping(performance.now());
  }

  markClosed(): void {
    if (this.#connection === undefined) return;
    this.#lastReceivedMs = this.#connection.lastReadMs;
    this.closedAtMs = performance.now();
    this.#connection = undefined;
  }
}
