/**
 * Limits the txns that a member has taken from their sockets, but not yet proposed or answered. To read and prepare a long txn takes many
 * turns, in which sockets bring more, and each takes several times the memory of its request.
 */
import { waitingBytesMax } from '../base/limits.ts';
import { rpcError } from '../wire/errors.ts';

/** Smaller requests are never refused here: the limit of streams bounds them. */
const refusedBytesMin = 1024;

export class TxnBacklog {
  #bytes = 0;

  /** Throws unless there is room for another long txn. */
  mustTake(requestBytes: number): void {
    if (requestBytes >= refusedBytesMin && this.#bytes >= waitingBytesMax) throw rpcError('tooManyRequests');
  }

  /** Counts a txn while `work` lasts, also if its caller has left. */
  async during<T>(requestBytes: number, work: Promise<T>): Promise<T> {
    const bytes = Math.min(requestBytes, waitingBytesMax / 4);
    this.#bytes += bytes;
    try {
      return await work;
    } finally {
      this.#bytes -= bytes;
    }
  }
}
