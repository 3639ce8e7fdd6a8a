/**
 * Paces TLS handshakes so that they do not delay lease renewals. Hundreds of clients may connect at once, for example
 * after a restart, and a handshake takes from half a millisecond to several, depending on its curve and key.
 */

import type { Socket } from 'node:net';
import type { Scheduler } from '../../platform/scheduler.ts';

/**
 * Concurrent handshakes per client address. Their second messages may all arrive together, and each costs as much to
 * process as the ClientHello.
 */
const perAddressMax = 16;

interface AddressQueue {
  /** Handshakes that are scheduled or in progress. */
  activeCount: number;
  readonly waiting: { readonly socket: Socket; readonly begin: (done: () => void) => void }[];
}

export class HandshakeQueue {
  readonly #scheduler: Scheduler;
  readonly #byAddress = new Map<string, AddressQueue>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Schedules `begin` unless the socket closes first. The handshake counts until `done` or the socket closes. */
  add(socket: Socket, begin: (done: () => void) => void): void {
    const address = socket.remoteAddress ?? '';
    const queue = this.#byAddress.get(address) ?? { activeCount: 0, waiting: [] };
    this.#byAddress.set(address, queue);
    queue.waiting.push({ socket, begin });
    this.#startWaiting(address, queue);
  }

  /** Starts waiting handshakes up to the per-address limit. */
  #startWaiting(address: string, queue: AddressQueue): void {
    while (queue.activeCount < perAddressMax) {
      const next = queue.waiting.shift();
      if (next === undefined) break;
      const { socket, begin } = next;
      if (socket.destroyed) continue;
      const done = (): void => {
        socket.off('close', done);
        queue.activeCount--;
        this.#startWaiting(address, queue);
      };
      socket.once('close', done);
      queue.activeCount++;
      void this.#scheduler.pauseInOrder('handshakes').then(() => (socket.destroyed ? undefined : begin(done)));
    }
    if (queue.activeCount === 0) this.#byAddress.delete(address);
  }
}
