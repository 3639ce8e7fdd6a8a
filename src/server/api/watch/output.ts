/** Writes the responses of one watch stream in order, and tracks whether the client keeps up (W12). */
import type { Outgoing } from '../../../transport/rpc/service.ts';
import { WatchResponses } from '../wire/encode/watch-responses.ts';

export class WatchOutput {
  /** Responses with events, which are collected until `flush`. */
  readonly batch = new WatchResponses();
  readonly #outgoing: Outgoing;
  readonly #onChange: () => void;
  #isSendBufferFull = false;
  #isSendingLarge = false;
  readonly #behindLarge: Uint8Array[] = [];

  /** `onChange` is called whenever `isBlocked` may have changed. */
  constructor(outgoing: Outgoing, onChange: () => void) {
    this.#outgoing = outgoing;
    this.#onChange = onChange;
  }

  get isBlocked(): boolean {
    return this.#isSendBufferFull || this.#isSendingLarge;
  }

  write(response: Uint8Array): void {
    if (this.#isSendingLarge) this.#behindLarge.push(response);
    else {
      this.flush();
      this.#applyBackpressure(this.#outgoing.write(response));
    }
  }

  flush(): void {
    const messages = this.batch.take();
    if (messages !== undefined) this.#applyBackpressure(messages.send(this.#outgoing));
  }

  /** Until `endLarge`, the caller writes a large response to `outgoing` in parts, and other responses wait. */
  beginLarge(): void {
    this.flush();
    this.#isSendingLarge = true;
    this.#onChange();
  }

  endLarge(): void {
    this.#isSendingLarge = false;
    for (const response of this.#behindLarge.splice(0)) this.#applyBackpressure(this.#outgoing.write(response));
    this.#onChange();
  }

  #applyBackpressure(isWritable: boolean): void {
    if (isWritable || this.#isSendBufferFull) return;
    this.#isSendBufferFull = true;
    this.#onChange();
    this.#outgoing.whenWritable().then(() => {
      this.#isSendBufferFull = false;
      this.#onChange();
    });
  }
}
