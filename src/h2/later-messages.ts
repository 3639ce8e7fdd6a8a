/** Messages that wait behind a stream's first one, each with the prefix bytes that it needs. */
import { emptyBytes } from '../base/bytes.ts';

/** Taken messages whose places stay at the front of the arrays. */
const takenMax = 64;

export class LaterMessages {
  readonly #messages: Uint8Array[] = [];
  readonly #prefixes: number[] = [];
  #next = 0;

  add(message: Uint8Array, prefix: number): void {
    this.#messages.push(message);
    this.#prefixes.push(prefix);
  }

  /** Of the message that `take` returns next. */
  get prefix(): number {
    return this.#prefixes[this.#next] as number;
  }

  /** Removes the oldest message; there is one. */
  take(): Uint8Array {
    const message = this.#messages[this.#next] as Uint8Array;
    // Frees its memory before that of its neighbours.
    this.#messages[this.#next] = emptyBytes;
    if (++this.#next === takenMax) {
      this.#messages.splice(0, takenMax);
      this.#prefixes.splice(0, takenMax);
      this.#next = 0;
    }
    return message;
  }
}
