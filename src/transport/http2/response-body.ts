/**
 * The messages of one response that are not yet written into DATA frames. A gRPC message is sent behind a prefix, which
 * is generated while writing, so that the message need not be copied. A frame may begin and end anywhere, even within a
 * prefix.
 */
import { emptyBytes } from '../../base/bytes.ts';
import { waitingMessageBytes } from '../../base/limits.ts';
import type { FrameWriter } from './frame-writer.ts';

/** The prefix is a compressed flag, which is 0 here, and the length in four bytes. */
export const grpcPrefixBytes = 5;

export class ResponseBody {
  #unsentBytes = 0;
  #unsentMessages = 0;
  /** The first message, how much of its prefix is still to write, and how much of the message itself is written. */
  #message: Uint8Array = emptyBytes;
  #prefixBytesLeft = 0;
  #offset = 0;
  /** The messages after the first. Most responses have only one, so this is created on demand. */
  #later: MessageQueue | undefined;

  /** Includes the prefixes. */
  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  /** Includes a message that is partly written. */
  get unsentMessages(): number {
    return this.#unsentMessages;
  }

  /** The memory charged for the messages: their bytes, plus a fixed overhead each. */
  get bufferedBytes(): number {
    return this.#unsentBytes + this.#unsentMessages * waitingMessageBytes;
  }

  /** The unsent bytes of the first message. */
  get firstMessageBytes(): number {
    return this.#prefixBytesLeft + this.#message.length - this.#offset;
  }

  /** `prefixBytes` is `grpcPrefixBytes`, or 0 for bytes that are sent as they are. */
  add(message: Uint8Array, prefixBytes: number): void {
    this.#unsentBytes += prefixBytes + message.length;
    if (this.#unsentMessages++ === 0) this.#setFirst(message, prefixBytes);
    else {
      this.#later ??= new MessageQueue();
      this.#later.add(message, prefixBytes);
    }
  }

  /** Moves the next `bytes`, at most `unsentBytes`, to `out`. */
  writeTo(out: FrameWriter, bytes: number): void {
    this.#unsentBytes -= bytes;
    for (let left = bytes; left > 0;) {
      left -= this.#writePrefix(out, left);
      left -= this.#writeMessage(out, left);
      if (this.firstMessageBytes === 0) this.#removeFirst();
    }
  }

  clear(): void {
    this.#unsentBytes = 0;
    this.#unsentMessages = 0;
    this.#later = undefined;
    this.#setFirst(emptyBytes, 0);
  }

  /** Returns how many bytes it has written. */
  #writePrefix(out: FrameWriter, bytesMax: number): number {
    const { length } = this.#message;
    const count = Math.min(this.#prefixBytesLeft, bytesMax);
    if (count === grpcPrefixBytes) {
      out.writeByte(0);
      out.writeUint32(length);
    } else {
      const from = grpcPrefixBytes - this.#prefixBytesLeft;
      for (let index = from; index < from + count; index++) out.writeByte(prefixByte(length, index));
    }
    this.#prefixBytesLeft -= count;
    return count;
  }

  /** Returns how many bytes it has written. */
  #writeMessage(out: FrameWriter, bytesMax: number): number {
    const count = Math.min(this.#message.length - this.#offset, bytesMax);
    out.writeBytes(this.#message, this.#offset, this.#offset + count);
    this.#offset += count;
    return count;
  }

  #removeFirst(): void {
    if (--this.#unsentMessages === 0 || this.#later === undefined) this.clear();
    else {
      const prefixBytes = this.#later.prefix;
      this.#setFirst(this.#later.take(), prefixBytes);
    }
  }

  #setFirst(message: Uint8Array, prefixBytes: number): void {
    this.#message = message;
    this.#prefixBytesLeft = prefixBytes;
    this.#offset = 0;
  }
}

function prefixByte(messageLength: number, index: number): number {
  return index === 0 ? 0 : (messageLength >>> (8 * (grpcPrefixBytes - 1 - index))) & 0xff;
}

/** Consumed elements are removed from the arrays in batches of this size. */
const consumedMax = 64;

/** The messages that wait behind the first. */
class MessageQueue {
  readonly #messages: Uint8Array[] = [];
  readonly #prefixes: number[] = [];
  #next = 0;

  add(message: Uint8Array, prefix: number): void {
    this.#messages.push(message);
    this.#prefixes.push(prefix);
  }

  /** The prefix length of the message that `take` returns next. */
  get prefix(): number {
    return this.#prefixes[this.#next] as number;
  }

  /** Removes the oldest message. The queue must not be empty. */
  take(): Uint8Array {
    const message = this.#messages[this.#next] as Uint8Array;
    // Lets the message be collected before the arrays are compacted.
    this.#messages[this.#next] = emptyBytes;
    if (++this.#next === consumedMax) {
      this.#messages.splice(0, consumedMax);
      this.#prefixes.splice(0, consumedMax);
      this.#next = 0;
    }
    return message;
  }
}
