/**
 * Closes connections that clients have half-closed, a limited number per event loop iteration. Hundreds may close at once, as when a proxy
 * restarts, and closing one with TLS takes 0.1 ms.
 */
import type { Socket } from 'node:net';

export const closesPerIterationMax = 32;

export class CloseQueue {
  readonly #waiting: Socket[] = [];
  /** How many more may be closed in this iteration. */
  #remaining = closesPerIterationMax;

  add(socket: Socket): void {
    if (this.#remaining === 0) this.#waiting.push(socket);
    else this.#end(socket);
  }

  #end(socket: Socket): void {
    if (this.#remaining === closesPerIterationMax) setImmediate(() => this.#closeNextBatch());
    this.#remaining--;
    socket.end();
  }

  #closeNextBatch(): void {
    this.#remaining = closesPerIterationMax;
    for (const socket of this.#waiting.splice(0, closesPerIterationMax)) this.#end(socket);
  }
}
