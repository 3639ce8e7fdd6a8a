/**
 * grpc-go estimates the bandwidth-delay product (BDP) with a PING that it sends on receiving data, unless one is
 * outstanding. For small responses this doubles the packets and wake-ups. So the acknowledgement is deferred until
 * enough data has been sent for the estimate to matter (docs/decisions/0055). grpc-go has no timeout for this PING, and
 * checks liveness with another one.
 */
import type { ControlFrames } from './control-frames.ts';
import { hasPayload } from './frame-reader.ts';
import { flags } from './protocol.ts';

/** The fixed payload of grpc-go's BDP PING, by which it is recognized. */
const bdpPayload = Buffer.from([2, 4, 16, 16, 9, 14, 7, 7]);
/** A quarter of the initial window. grpc-go enlarges a window only if two thirds of it arrive during one PING. */
const sampleBytesMin = 16 * 1024;

export class BdpPings {
  readonly #control: ControlFrames;
  #isDeferred = false;
  /** Cleared for good by the first large write. Every late acknowledgement lowers the estimate, stalling the window. */
  #mayDefer = true;
  /** Bytes sent since the last acknowledgement. */
  #sentBytes = 0;

  constructor(control: ControlFrames) {
    this.#control = control;
  }

  /** Returns false if the caller must acknowledge this PING now. Any deferred acknowledgement is queued first. */
  tryDefer(bytes: Uint8Array, from: number): boolean {
    if (this.#isDeferred) this.#queueDeferredAck();
    else if (this.#mayDefer && hasPayload(bytes, from, bdpPayload)) {
      if (this.#sentBytes < sampleBytesMin) this.#isDeferred = true;
      else this.#sentBytes = 0;
    }
    return this.#isDeferred;
  }

  /** Counts bytes sent to the client. Once there are enough, queues the deferred acknowledgement and returns true. */
  recordSent(count: number): boolean {
    this.#sentBytes += count;
    if (count >= sampleBytesMin) this.#mayDefer = false;
    if (!this.#isDeferred || this.#sentBytes < sampleBytesMin) return false;
    this.#queueDeferredAck();
    return true;
  }

  #queueDeferredAck(): void {
    this.#isDeferred = false;
    this.#sentBytes = 0;
    this.#control.queuePing(flags.ack, bdpPayload);
  }
}
