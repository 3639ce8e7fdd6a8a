/**
 * Ends our side of connections whose clients have ended theirs, some in each turn of the event loop. Hundreds may leave at once, as behind
 * a proxy that restarts, and to end one with TLS takes a tenth of a millisecond.
 */
import type { Socket } from 'node:net';

export const endingsPerTurnMax = 32;

export class Endings {
  readonly #waiting: Socket[] = [];
  /** How many more may end in this turn. */
  #left = endingsPerTurnMax;

  add(socket: Socket): void {
    if (this.#left === 0) this.#waiting.push(socket);
    else this.#end(socket);
  }

  #end(socket: Socket): void {
    if (this.#left-- === endingsPerTurnMax) setImmediate(() => this.#turn());
    socket.end();
  }

  #turn(): void {
    this.#left = endingsPerTurnMax;
    for (const socket of this.#waiting.splice(0, endingsPerTurnMax)) this.#end(socket);
  }
}
