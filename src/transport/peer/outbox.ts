/**
 * The bounded send queue for one member. It has two FIFO lanes: elections and heartbeats overtake appends and forwarded requests, so that a
 * large message on a slow link does not look like a dead leader. A large message is sent in fragments (`Fragmenter`). Everything except
 * appends and commands overtakes it, so that reads and renewals do not wait for it. A full queue rejects new messages, so the queued ones
 * have no gaps.
 */
import { assert } from '../../base/assert.ts';
import { peerFrameBytesMax, peerPartBytes } from '../../base/limits.ts';
import type { PeerMessage } from '../../node/peer-message.ts';
import { Fragmenter } from './wire/fragments.ts';
import { type FrameBytes, FrameWriter, seal } from './wire/frame.ts';
import { estimateMessageBytes, writePeerMessage } from './wire/message-codec.ts';
import { messageTypes } from './wire/message-types.ts';

/** One or more complete frames that are dequeued together. */
interface Batch {
  /** The buffers to write, in order. */
  pieces: readonly Buffer[];
  bytes: number;
  messages: number;
  /** Set instead of `pieces` for a fragmented message. */
  readonly fragments?: Fragmenter;
}

/** Frames are coalesced up to this size. */
const coalesceBytesMax = 64 * 1024;
/** Dequeued batches are removed from their array once there are this many. */
const dequeuedBatchesMax = 1024;

class Lane {
  readonly #writer = new FrameWriter();
  #batches: Batch[] = [];
  /** Index of the oldest batch that is still queued. */
  #first = 0;
  /** Fragmented messages that are queued or being sent. */
  fragmentedCount = 0;

  /** Returns the bytes queued; undefined for a message that is too large. */
  push(message: PeerMessage, reassembledBytesMax: number): number | undefined {
    const frame = this.#writer.unsealed('message', (writer) => writePeerMessage(writer, message));
    if (frame.bytes > peerPartBytes && frame.bytes <= reassembledBytesMax) {
      const fragments = new Fragmenter(frame);
      this.#batches.push({ pieces: [], bytes: fragments.bytes, messages: 1, fragments });
      this.fragmentedCount++;
      return fragments.bytes;
    }
    if (frame.bytes > peerFrameBytesMax) return undefined;
    seal(frame);
    const last = this.#first < this.#batches.length ? this.#batches.at(-1) : undefined;
    const coalesced = last === undefined ? undefined : coalesce(last, frame);
    if (last !== undefined && coalesced !== undefined) {
      last.pieces = [coalesced];
      last.bytes += frame.bytes;
      last.messages++;
    } else this.#batches.push({ pieces: frame.pieces, bytes: frame.bytes, messages: 1 });
    return frame.bytes;
  }

  /** Dequeues the next batch or fragment. For a fragment, `messages` is 1 if it completes its message, and otherwise 0. */
  take(allowFragments = true): Batch | undefined {
    const batch = this.#batches[this.#first];
    if (batch === undefined || (batch.fragments !== undefined && !allowFragments)) return undefined;
    const fragment = batch.fragments?.next();
    if (fragment !== undefined) {
      batch.bytes -= fragment.bytes;
      if (batch.bytes > 0) return { ...fragment, messages: 0 };
      this.fragmentedCount--;
    }
    this.#first++;
    if (this.#first === this.#batches.length) this.clear();
    else if (this.#first >= dequeuedBatchesMax) {
      this.#batches = this.#batches.slice(this.#first);
      this.#first = 0;
    }
    return fragment === undefined ? batch : { ...fragment, messages: 1 };
  }

  clear(): void {
    this.#batches = [];
    this.#first = 0;
    this.fragmentedCount = 0;
  }
}

/** Returns one buffer spanning both if they are adjacent in memory, so that consecutive small messages become one write without a copy. */
function coalesce(last: Batch, frame: FrameBytes): Buffer | undefined {
  const [before] = last.pieces;
  const [after] = frame.pieces;
  if (before === undefined || after === undefined || last.pieces.length > 1 || frame.pieces.length > 1)
    return undefined;
  const adjacent = before.buffer === after.buffer && before.byteOffset + before.byteLength === after.byteOffset;
  if (!adjacent || last.bytes + frame.bytes > coalesceBytesMax) return undefined;
  return Buffer.from(before.buffer, before.byteOffset, last.bytes + frame.bytes);
}

export class Outbox {
  readonly #urgent = new Lane();
  readonly #bulk = new Lane();
  #bytes = 0;
  #messages = 0;

  get bytes(): number {
    return this.#bytes;
  }

  get messages(): number {
    return this.#messages;
  }

  /**
   * Encodes and queues the message. Returns false if the queue would exceed `bytesMax`, or the message is too large for the member.
   * `reassembledBytesMax` is the largest message that the member accepts in fragments.
   */
  push(message: PeerMessage, bytesMax: number, reassembledBytesMax: number): boolean {
    if (this.#bytes + Math.min(estimateMessageBytes(message), bytesMax / 2) > bytesMax) return false;
    const overtakes = messageTypes[message.type].isUrgent || (this.#bulk.fragmentedCount > 0 && !isBulky(message));
    const bytes = (overtakes ? this.#urgent : this.#bulk).push(message, reassembledBytesMax);
    if (bytes === undefined) return false;
    this.#bytes += bytes;
    this.#messages++;
    return true;
  }

  /** Dequeues `bytesMax`, rounded up to whole frames, urgent ones first. Fragmented messages wait if `allowFragments` is false. */
  take(bytesMax: number, allowFragments = true): readonly FrameBytes[] {
    const frames: FrameBytes[] = [];
    let bytes = 0;
    while (bytes < bytesMax) {
      const batch = this.#urgent.take() ?? this.#bulk.take(allowFragments);
      if (batch === undefined) break;
      frames.push(batch);
      bytes += batch.bytes;
      this.#messages -= batch.messages;
    }
    this.#bytes -= bytes;
    assert(this.#bytes >= 0 && this.#messages >= 0, 'outbox: counters must not be negative');
    return frames;
  }

  /** Drops all messages after their connection is lost. Returns their number. */
  clear(): number {
    const messages = this.#messages;
    this.#urgent.clear();
    this.#bulk.clear();
    this.#bytes = 0;
    this.#messages = 0;
    return messages;
  }
}

/** Only these messages can be large. Appends must stay in order, because a gap would cause them all to be resent. */
function isBulky({ type }: PeerMessage): boolean {
  return type === 'append' || type === 'forwardCommands';
}
