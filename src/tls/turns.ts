/**
 * Decides when TLS handshakes begin. Hundreds of clients may come at once, for example after a restart, and leases must not wait for them:
 * a handshake takes half a millisecond to several, by its curve and key. Knows nothing of TLS.
 */
import type { Socket } from 'node:net';

/** In a turn of the event loop no more handshakes begin than this, and none after this time. */
const perTurnMax = 8;
const perTurnMsMax = 2;
/** Handshakes of one address at a time. Their clients' answers may arrive together, and take as long again. */
const perAddressMax = 16;

interface Comer {
  readonly socket: Socket;
  readonly begin: () => void;
}

interface Neighbours {
  /** Those whose handshake may begin, or has begun and is not over. */
  admitted: number;
  readonly waiting: { readonly socket: Socket; readonly begin: (over: () => void) => void }[];
}

export class HandshakeTurns {
  /** While there are any, one turn follows the other. */
  readonly #admitted: Comer[] = [];
  readonly #byAddress = new Map<string, Neighbours>();

  /** Calls `begin` when it is the socket's turn, if it is still open. The handshake ends with `over`, or with the socket. */
  add(socket: Socket, begin: (over: () => void) => void): void {
    const address = socket.remoteAddress ?? '';
    const neighbours = this.#byAddress.get(address) ?? { admitted: 0, waiting: [] };
    this.#byAddress.set(address, neighbours);
    neighbours.waiting.push({ socket, begin });
    this.#admit(address, neighbours);
  }

  /** Admits those of an address who wait, as long as there is room. */
  #admit(address: string, neighbours: Neighbours): void {
    while (neighbours.admitted < perAddressMax) {
      const next = neighbours.waiting.shift();
      if (next === undefined) break;
      const { socket, begin } = next;
      if (socket.destroyed) continue;
      const over = (): void => {
        socket.off('close', over);
        neighbours.admitted--;
        this.#admit(address, neighbours);
      };
      socket.once('close', over);
      neighbours.admitted++;
      this.#admitted.push({ socket, begin: () => begin(over) });
      if (this.#admitted.length === 1) this.#turnLater();
    }
    if (neighbours.admitted === 0) this.#byAddress.delete(address);
  }

  #turnLater(): void {
    setImmediate(() => this.#begin(perTurnMax, performance.now() + perTurnMsMax));
  }

  /** Begins the next handshakes of this turn: so many, until so late. */
  #begin(count: number, untilMs: number): void {
    const { socket, begin } = this.#admitted[0] as Comer;
    if (!socket.destroyed) begin();
    // What the client has sent is worked on in the next tick, before the one that is asked for here.
    process.nextTick(() => {
      this.#admitted.shift();
      if (this.#admitted.length === 0) return;
      if (count > 1 && performance.now() < untilMs) this.#begin(count - 1, untilMs);
      else this.#turnLater();
    });
  }
}
