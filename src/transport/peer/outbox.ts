/**
 * The bounded send queue for one member. It has two FIFO lanes, and a message's type selects one
 * (`wire/message-types.ts`). Urgent messages overtake bulk messages, so that heartbeats, renewals and health reports do
 * not wait for replication. A bulk message is sent in fragments (`Fragmenter`) if it is large for the link. A full
 * queue rejects new messages, so the queued ones have no gaps.
 * Invariants: V13 (leases survive one faulty member).
 */
import { assert } from '../../base/assert.ts';
import { peerFrameBytesMax, peerPartBytes, peerPartBytesMin, peerReassembledBytesMax } from '../../base/limits.ts';
import type { PeerMessage } from '../../core/node/peer-message.ts';
import { Fragmenter } from './wire/fragments.ts';
import { type FrameBytes, FrameWriter, seal } from './wire/frame.ts';
import { estimateMessageBytes, writePeerMessage } from './wire/message-codec.ts';
import { messageTypes } from './wire/message-types.ts';

/** One or more frames that are dequeued together. */
interface Batch {
  /** The buffers to write, in order. */
  pieces: readonly Buffer[];
  /** The bytes that are still queued. */
  bytes: number;
  messages: number;
  readonly isBulk: boolean;
  /** Whether this is a single frame that may be sent in fragments. It has no checksum yet. */
  readonly isDivisible: boolean;
  /** Set once the first fragment has been dequeued. */
  fragmenter: Fragmenter | undefined;
}

/** Dequeued batches are removed from their array once there are this many. */
const dequeuedBatchesMax = 1024;

/** A FIFO queue of encoded messages. Small consecutive ones are joined into one batch. */
class Lane {
  readonly #isBulk: boolean;
  readonly #writer = new FrameWriter();
  #batches: Batch[] = [];
  /** Index of the oldest batch that is still queued. */
  #first = 0;
  bytes = 0;
  messages = 0;

  constructor({ isBulk }: { readonly isBulk: boolean }) {
    this.#isBulk = isBulk;
  }

  /** Returns false for a message that is too large. */
  push(message: PeerMessage): boolean {
    // `seal` adds a frame's checksum. That is put off for a frame that may be split, as each fragment gets its own.
    const frame = this.#writer.unsealed('message', (writer) => writePeerMessage(writer, message));
    const { pieces, bytes } = frame;
    // The receiver reassembles one frame at a time, so only one lane may use fragments.
    const isDivisible = this.#isBulk && bytes > peerPartBytesMin && bytes <= peerReassembledBytesMax;
    if (!isDivisible && bytes > peerFrameBytesMax) return false;
    if (!isDivisible) seal(frame);
    const last = this.#first < this.#batches.length ? this.#batches.at(-1) : undefined;
    const coalesced = last === undefined ? undefined : coalesce(last, frame);
    if (last !== undefined && coalesced !== undefined) {
      last.pieces = [coalesced];
      last.bytes += bytes;
      last.messages++;
    } else this.#batches.push({ pieces, bytes, messages: 1, isBulk: this.#isBulk, isDivisible, fragmenter: undefined });
    this.bytes += bytes;
    this.messages++;
    return true;
  }

  /** Dequeues the next batch, or a fragment of it if it exceeds `fragmentBytes`. */
  take(fragmentBytes = Number.POSITIVE_INFINITY): FrameBytes | undefined {
    const batch = this.#batches[this.#first];
    if (batch === undefined) return undefined;
    if (batch.isDivisible && batch.bytes > fragmentBytes) batch.fragmenter ??= new Fragmenter(batch);
    if (batch.fragmenter === undefined) {
      this.#remove(batch);
      return batch.isDivisible ? seal(batch) : batch;
    }
    const fragment = batch.fragmenter.next(fragmentBytes) as FrameBytes;
    const dequeuedBytes = batch.bytes - batch.fragmenter.remainingBytes;
    this.bytes -= dequeuedBytes;
    batch.bytes = batch.fragmenter.remainingBytes;
    if (batch.bytes === 0) this.#remove(batch);
    return { ...fragment, isBulk: true };
  }

  /** Removes the oldest batch. */
  #remove({ bytes, messages }: Batch): void {
    this.bytes -= bytes;
    this.messages -= messages;
    assert(this.bytes >= 0 && this.messages >= 0, 'outbox: counters must not be negative');
    this.#first++;
    if (this.#first === this.#batches.length) this.clear();
    else if (this.#first >= dequeuedBatchesMax) {
      this.#batches = this.#batches.slice(this.#first);
      this.#first = 0;
    }
  }

  clear(): void {
    this.#batches = [];
    this.#first = 0;
    this.bytes = 0;
    this.messages = 0;
  }
}

/** Joins buffers that are adjacent in memory, so consecutive small messages become one write without a copy. */
function coalesce(last: Batch, frame: FrameBytes): Buffer | undefined {
  const [before] = last.pieces;
  const [after] = frame.pieces;
  if (before === undefined || after === undefined || last.pieces.length > 1 || frame.pieces.length > 1) {
    return undefined;
  }
  const adjacent = before.buffer === after.buffer && before.byteOffset + before.byteLength === after.byteOffset;
  if (!adjacent || last.isDivisible || last.bytes + frame.bytes > peerPartBytesMin) return undefined;
  return Buffer.from(before.buffer, before.byteOffset, last.bytes + frame.bytes);
}

export class Outbox {
  readonly #urgent = new Lane({ isBulk: false });
  readonly #bulk = new Lane({ isBulk: true });

  get bytes(): number {
    return this.#urgent.bytes + this.#bulk.bytes;
  }

  get messages(): number {
    return this.#urgent.messages + this.#bulk.messages;
  }

  /** Encodes and queues the message. Returns false if its lane would exceed `bytesMax`, or the message is too large. */
  push(message: PeerMessage, bytesMax: number): boolean {
    const lane = messageTypes[message.type].isUrgent ? this.#urgent : this.#bulk;
    // A message counts as at most half of the limit, because one that is larger than the limit must be sent too.
    if (lane.bytes + Math.min(estimateMessageBytes(message), bytesMax / 2) > bytesMax) return false;
    return lane.push(message);
  }

  /** Dequeues `bytesMax`, urgent messages first, and up to `bulkBytesMax` of bulk ones. One frame may exceed either. */
  take(bytesMax: number, bulkBytesMax = bytesMax): readonly FrameBytes[] {
    const frames: FrameBytes[] = [];
    for (let bytes = 0, bulkBytes = 0; bytes < bytesMax;) {
      const frame = this.#urgent.take() ?? this.#takeBulk(bulkBytesMax - bulkBytes);
      if (frame === undefined) break;
      frames.push(frame);
      bytes += frame.bytes;
      if (frame.isBulk === true) bulkBytes += frame.bytes;
    }
    return frames;
  }

  /** Fragments are as large as `freeBytes` allows, within the limits of their size. */
  #takeBulk(freeBytes: number): FrameBytes | undefined {
    if (freeBytes <= 0) return undefined;
    return this.#bulk.take(Math.min(peerPartBytes, Math.max(peerPartBytesMin, Math.floor(freeBytes))));
  }

  /** Drops all messages after their connection is lost. Returns their number. */
  clear(): number {
    const { messages } = this;
    this.#urgent.clear();
    this.#bulk.clear();
    return messages;
  }
}
