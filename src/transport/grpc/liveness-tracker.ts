/**
 * Tracks when a client's connection was last active, which helps to explain why a lease was lost. The record outlives the connection, so it
 * holds very little.
 */
import type { Socket } from 'node:net';
import type { ConnectionLiveness } from '../../api/wire/transport.ts';

interface OpenConnection {
  /** When input was last read, by `performance.now()`. */
  readonly nowMs: number;
  /** `alive` means that the client has acknowledged the last PING. */
  readonly http2: { readonly alive: boolean };
  ping(nowMs: number): void;
}

export class LivenessTracker implements ConnectionLiveness {
  readonly ports: ConnectionLiveness['ports'];
  #connection: OpenConnection | undefined;
  #lastReceivedMs = 0;
  closedMs: number | undefined;

  constructor(connection: OpenConnection, { localPort, remotePort }: Socket) {
    this.#connection = connection;
    this.ports =
      localPort === undefined || remotePort === undefined ? undefined : { local: localPort, remote: remotePort };
  }

  get lastReceivedMs(): number {
    return this.#connection?.nowMs ?? this.#lastReceivedMs;
  }

  /** Does nothing while a PING is outstanding, because a second one would postpone the keepalive timeout. */
  ping(): void {
    if (this.#connection?.http2.alive === true) this.#connection.ping(performance.now());
  }

  markClosed(): void {
    if (this.#connection === undefined) return;
    this.#lastReceivedMs = this.#connection.nowMs;
    this.closedMs = performance.now();
    this.#connection = undefined;
  }
}
