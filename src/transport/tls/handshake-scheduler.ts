/**
 * Paces TLS handshakes so that they do not delay lease renewals. Hundreds of clients may connect at once, for example after a restart, and
 * a handshake takes from half a millisecond to several, depending on its curve and key.
 */
import type { Socket } from 'node:net';

/** Limits on the handshakes started in one event loop iteration: their number and their total time. */
const batchSizeMax = 8;
const batchMsMax = 2;
/**
 * Concurrent handshakes per client address. Their second messages may all arrive together, and each costs as much to process as the
 * ClientHello.
 */
const perAddressMax = 16;

interface AddressQueue {
  /** Handshakes that are scheduled or in progress. */
  activeCount: number;
  readonly waiting: { readonly socket: Socket; readonly begin: (done: () => void) => void }[];
}

export class HandshakeScheduler {
  /** Each function begins one handshake. A batch is scheduled or running whenever there are any. */
  readonly #admitted: (() => void)[] = [];
  readonly #byAddress = new Map<string, AddressQueue>();

  /** Schedules `begin`, which is skipped if the socket closes first. The handshake counts until `done` is called or the socket closes. */
  add(socket: Socket, begin: (done: () => void) => void): void {
    const address = socket.remoteAddress ?? '';
    const queue = this.#byAddress.get(address) ?? { activeCount: 0, waiting: [] };
    this.#byAddress.set(address, queue);
    queue.waiting.push({ socket, begin });
    this.#admit(address, queue);
  }

  /** Admits waiting handshakes up to the per-address limit. */
  #admit(address: string, queue: AddressQueue): void {
    while (queue.activeCount < perAddressMax) {
      const next = queue.waiting.shift();
      if (next === undefined) break;
      const { socket, begin } = next;
      if (socket.destroyed) continue;
      const done = (): void => {
        socket.off('close', done);
        queue.activeCount--;
        this.#admit(address, queue);
      };
      socket.once('close', done);
      queue.activeCount++;
      this.#admitted.push(() => {
        if (!socket.destroyed) begin(done);
      });
      if (this.#admitted.length === 1) this.#scheduleBatch();
    }
    if (queue.activeCount === 0) this.#byAddress.delete(address);
  }

  #scheduleBatch(): void {
    setImmediate(() => this.#runBatch(batchSizeMax, performance.now() + batchMsMax));
  }

  /** Starts at most `count` handshakes, and none after `untilMs`. */
  #runBatch(count: number, untilMs: number): void {
    this.#admitted[0]?.();
    // Node processes the ClientHello in a tick that runs before this one, so the batch's time includes that work.
    process.nextTick(() => {
      this.#admitted.shift();
      if (this.#admitted.length === 0) return;
      if (count > 1 && performance.now() < untilMs) this.#runBatch(count - 1, untilMs);
      else this.#scheduleBatch();
    });
  }
}
