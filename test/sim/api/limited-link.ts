/**
 * One direction of a peer connection with limited bandwidth. Messages pass through the real send queue, flow control
 * and codec, and then through a socket buffer, in which nothing overtakes.
 */
import { peerFrameBytesMax, peerQueueBytesMax } from '../../../src/base/limits.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { Timeline } from '../../../src/testing/timeline.ts';
import { Outbox } from '../../../src/transport/peer/outbox.ts';
import { SendWindow } from '../../../src/transport/peer/send-window.ts';
import { Reassembler } from '../../../src/transport/peer/wire/fragments.ts';
import { type FrameBytes, FrameParser } from '../../../src/transport/peer/wire/frame.ts';
import { decodePeerMessage } from '../../../src/transport/peer/wire/message-codec.ts';

/** What the process, the kernel and the network buffer together. */
const socketBytesMax = 1024 * 1024;
const pingBytes = 17;
const roundTripMs = 1;

export class LimitedLink {
  bytesPerMs = Number.POSITIVE_INFINITY;
  /** The other direction, which carries the pongs. */
  reverse: LimitedLink = this;
  readonly #timeline: Timeline;
  readonly #deliver: (message: PeerMessage) => void;
  readonly #outbox = new Outbox();
  readonly #window = new SendWindow();
  readonly #parser = new FrameParser(peerFrameBytesMax);
  readonly #reassembler = new Reassembler();
  #socketBytes = 0;
  /** When everything in the socket will have been transmitted. */
  #drainedAtMs = 0;
  #isClosed = false;

  constructor(timeline: Timeline, deliver: (message: PeerMessage) => void) {
    this.#timeline = timeline;
    this.#deliver = deliver;
  }

  send(message: PeerMessage): void {
    this.#outbox.push(message, peerQueueBytesMax);
    this.#flush();
  }

  /** Drops everything that has not arrived. */
  close(): void {
    this.#isClosed = true;
  }

  #flush(): void {
    for (const frame of this.#outbox.take(socketBytesMax - this.#socketBytes, this.#window.freeBytes)) {
      if (frame.isBulk === true) this.#window.recordSent(frame.bytes);
      this.#transmit(frame.bytes, () => this.#receive(frame));
    }
    if (!this.#window.needsPing) return;
    const sentMs = this.#timeline.nowMs;
    this.#window.recordPing(sentMs);
    const onPong = (): void => {
      this.#window.acknowledge(sentMs, this.#timeline.nowMs);
      this.#flush();
      this.#timeline.markQuiet();
    };
    this.#transmit(pingBytes, () => this.reverse.#transmit(pingBytes, () => this.#timeline.after(roundTripMs, onPong)));
  }

  #transmit(bytes: number, onArrival: () => void): void {
    this.#socketBytes += bytes;
    this.#drainedAtMs = Math.max(this.#drainedAtMs, this.#timeline.nowMs) + bytes / this.bytesPerMs;
    this.#timeline.at(this.#drainedAtMs, () => {
      this.#timeline.markQuiet();
      if (this.#isClosed) return;
      this.#socketBytes -= bytes;
      onArrival();
      this.#flush();
    });
  }

  #receive({ pieces }: FrameBytes): void {
    this.#parser.push(Buffer.concat(pieces));
    for (let part = this.#parser.next(); part !== undefined; part = this.#parser.next()) {
      const frame = typeof part !== 'string' && part.type === 'part' ? this.#reassembler.push(part.body) : part;
      if (typeof frame === 'string') throw new Error(`a peer link carried an invalid frame: ${frame}`);
      if (frame === undefined) continue;
      const decoded = decodePeerMessage(frame.body, frame.owned);
      if (!decoded.ok) throw new Error(`a peer link carried an invalid message: ${decoded.reason}`);
      this.#deliver(decoded.message);
    }
  }
}
