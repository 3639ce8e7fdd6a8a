/** Counts the bytes of requests that wait, by connection, and refuses further ones beyond a limit. Keeps V6. */
import { waitingBytesMax } from '../base/limits.ts';
import { rpcError } from '../wire/errors.ts';

/** A connection with less than this waiting is refused only at twice the limit, so that one client cannot shut others out. */
export const modestBytesMax = 1024 * 1024;

export class WaitingBytes {
  readonly #bytesMax: number;
  #bytes = 0;
  /** By the address of a connection, while some of its requests wait. */
  readonly #bytesOf = new Map<string, number>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Throws if there is no room. Else returns what to call, once, when the request waits no more. */
  enter(peer: string, requestBytes: number): () => void {
    const isModest = (this.#bytesOf.get(peer) ?? 0) < modestBytesMax;
    if (this.#bytes >= (isModest ? 2 : 1) * this.#bytesMax) throw rpcError('tooManyRequests');
    const bytes = Math.min(requestBytes, waitingBytesMax / 4);
    this.#count(peer, bytes);
    return () => this.#count(peer, -bytes);
  }

  #count(peer: string, more: number): void {
    const bytes = (this.#bytesOf.get(peer) ?? 0) + more;
    if (bytes === 0) this.#bytesOf.delete(peer);
    else this.#bytesOf.set(peer, bytes);
    this.#bytes += more;
  }
}
