/**
 * The send queue for one member. Owns the order, the size limit and the choice of dropped messages; knows no socket. It has two lanes:
 * elections and heartbeats overtake appends and forwards, so that a megabyte on a slow line never looks like a dead leader. While a long
 * message waits or is sent in parts, everything but appends and commands overtakes it, as a client may wait for each of them. Each lane
 * keeps its order. A full queue refuses new messages, so the queued ones have no gaps.
 */
import { assert } from '../base/assert.ts';
import { peerFrameBytesMax, peerPartBytes } from '../base/limits.ts';
import type { PeerMessage } from '../node/peer-message.ts';
import { peerMessageBytes, writePeerMessage } from './codec.ts';
import { type FrameBytes, FrameWriter, seal } from './frame.ts';
import { Parts } from './parts.ts';

/** The result of queueing a message. */
export type Queued = 'queued' | 'queueFull' | 'tooLarge';

/** Whole frames, in one piece of memory or in pieces that belong together. */
interface Unit {
  pieces: readonly Buffer[];
  bytes: number;
  messages: number;
  /** One long message, instead of `pieces`. */
  readonly parts?: Parts;
}

/** Maximum size of joined frames; a larger frame stays alone. */
const joinBytesMax = 64 * 1024;

class Lane {
  readonly #writer = new FrameWriter();
  #units: Unit[] = [];
  #first = 0;
  /** Long messages that wait or are being sent. */
  long = 0;

  /** Returns the bytes queued; undefined for a message that is too large. */
  push(message: PeerMessage, joinedBytesMax: number): number | undefined {
    const frame = this.#writer.unsealed('message', (writer) => writePeerMessage(writer, message));
    if (frame.bytes > peerPartBytes && frame.bytes <= joinedBytesMax) {
      const parts = new Parts(frame);
      this.#units.push({ pieces: [], bytes: parts.bytes, messages: 1, parts });
      this.long++;
      return parts.bytes;
    }
    if (frame.bytes > peerFrameBytesMax) return undefined;
    seal(frame);
    const last = this.#first < this.#units.length ? this.#units[this.#units.length - 1] : undefined;
    const joined = last === undefined ? undefined : join(last, frame);
    if (last !== undefined && joined !== undefined) {
      last.pieces = [joined];
      last.bytes += frame.bytes;
      last.messages++;
    } else this.#units.push({ pieces: frame.pieces, bytes: frame.bytes, messages: 1 });
    return frame.bytes;
  }

  take(parts: boolean): Unit | undefined {
    const unit = this.#units[this.#first];
    if (unit === undefined || (unit.parts !== undefined && !parts)) return undefined;
    const part = unit.parts?.next();
    if (part !== undefined) {
      unit.bytes -= part.bytes;
      if (unit.bytes > 0) return { ...part, messages: 0 };
      this.long--;
    }
    this.#first++;
    if (this.#first === this.#units.length) this.clear();
    else if (this.#first >= 1024) {
      this.#units = this.#units.slice(this.#first);
      this.#first = 0;
    }
    return part === undefined ? unit : { ...part, messages: 1 };
  }

  clear(): void {
    this.#units = [];
    this.#first = 0;
    this.long = 0;
  }
}

/** One buffer over both frames if they are adjacent in memory: the small messages of a turn become one write, without a copy. */
function join(last: Unit, frame: FrameBytes): Buffer | undefined {
  const [before] = last.pieces;
  const [after] = frame.pieces;
  if (before === undefined || after === undefined || last.pieces.length > 1 || frame.pieces.length > 1)
    return undefined;
  const adjacent = before.buffer === after.buffer && before.byteOffset + before.byteLength === after.byteOffset;
  if (!adjacent || last.bytes + frame.bytes > joinBytesMax) return undefined;
  return Buffer.from(before.buffer, before.byteOffset, last.bytes + frame.bytes);
}

export class Outbox {
  readonly #urgent = new Lane();
  readonly #bulk = new Lane();
  #bytes = 0;
  #messages = 0;

  /** Queued bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Queued messages. */
  get messages(): number {
    return this.#messages;
  }

  /** Encodes and queues the message unless that would exceed `bytesMax`. `joinedBytesMax`: the longest frame that the member joins. */
  push(message: PeerMessage, bytesMax: number, joinedBytesMax: number): Queued {
    if (this.#bytes + Math.min(peerMessageBytes(message), bytesMax / 2) > bytesMax) return 'queueFull';
    const overtakes = isUrgent(message) || (this.#bulk.long > 0 && !isBulky(message));
    const bytes = (overtakes ? this.#urgent : this.#bulk).push(message, joinedBytesMax);
    if (bytes === undefined) return 'tooLarge';
    this.#bytes += bytes;
    this.#messages++;
    return 'queued';
  }

  /** The next frames to write, urgent ones first: `bytesMax`, rounded up to whole frames. Without `parts`, long messages wait. */
  take(bytesMax: number, parts: boolean): readonly FrameBytes[] {
    const frames: FrameBytes[] = [];
    let bytes = 0;
    while (bytes < bytesMax) {
      const unit = this.#urgent.take(true) ?? this.#bulk.take(parts);
      if (unit === undefined) break;
      frames.push(unit);
      bytes += unit.bytes;
      this.#messages -= unit.messages;
    }
    this.#bytes -= bytes;
    assert(this.#bytes >= 0 && this.#messages >= 0, 'outbox: what comes in goes out');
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

/** Only these may be long. Appends keep their order, as a gap would have them all sent again. */
function isBulky({ type }: PeerMessage): boolean {
  return type === 'append' || type === 'forwardCommands';
}

/**
 * Whether a message may overtake others. Raft accepts messages in any order, and these do not depend on an earlier append: a heartbeat's
 * commit never exceeds the entries that the receiver is known to have.
 */
function isUrgent(message: PeerMessage): boolean {
  switch (message.type) {
    case 'preVote':
    case 'preVoteReply':
    case 'vote':
    case 'voteReply':
    case 'heartbeat':
    case 'heartbeatReply':
    case 'health':
      return true;
    default:
      return false;
  }
}
