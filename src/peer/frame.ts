/**
 * Frames split the byte stream between two members into checked pieces. Owns their layout and the incremental parser; knows no message
 * and no socket. Invariants: S2 (a damaged byte is never accepted), S3.
 *
 *     crc32 u32le · length u32le · type u8 · body (length bytes)        the CRC covers length, type and body
 */
import { crc32 } from 'node:zlib';
import { assert } from '../base/assert.ts';
import { longLivedBytes } from '../base/bytes.ts';
import { peerFrameBytesMax, peerPartBytes } from '../base/limits.ts';
import { ReusedRoom } from '../base/reused-room.ts';
import { ByteWriter } from './byte-writer.ts';

/** CRC, length and type. */
export const frameHeaderBytes = 9;
/** The type stands right before the body. */
export const typeOffset = 8;

/** The type of a frame's body. Its number on the wire never changes its meaning. */
export type FrameType =
  | 'hello'
  | 'refusal'
  | 'message'
  | 'ping'
  | 'pong'
  | 'askAnswer'
  | 'snapshotHead'
  | 'snapshotChunk'
  | 'snapshotEnd'
  | 'snapshotTaken'
  | 'part'
  | 'joinAnswer'
  | 'marks'
  | 'report'
  | 'snapshotPack';

const typeNumbers: Readonly<Record<FrameType, number>> = {
  hello: 1,
  refusal: 2,
  message: 3,
  ping: 4,
  pong: 5,
  askAnswer: 6,
  snapshotHead: 7,
  snapshotChunk: 8,
  snapshotEnd: 9,
  snapshotTaken: 10,
  part: 11,
  joinAnswer: 12,
  marks: 13,
  report: 14,
  snapshotPack: 15,
};
const typeNames: readonly (FrameType | undefined)[] = [
  undefined,
  'hello',
  'refusal',
  'message',
  'ping',
  'pong',
  'askAnswer',
  'snapshotHead',
  'snapshotChunk',
  'snapshotEnd',
  'snapshotTaken',
  'part',
  'joinAnswer',
  'marks',
  'report',
  'snapshotPack',
];

/** The type with this number on the wire, if there is one. */
export function frameTypeOf(number: number | undefined): FrameType | undefined {
  return typeNames[number ?? 0];
}

/** Parts are copied into their whole at once, so all parsers join them here. */
const partRoom = new ReusedRoom(2 * peerPartBytes);

/** A complete frame. That of a part is valid until any parser returns the next one. */
export interface Frame {
  readonly type: FrameType;
  readonly body: Buffer;
  /** The body has most of its memory for itself. Otherwise it is a small part of a socket's read, and must be copied to be kept. */
  readonly owned: boolean;
}

/** Why the stream is unreadable. Final, as the start of the next frame is unknown. */
export type FrameFault = 'frame too large' | 'frame checksum differs' | 'unknown frame type';

/** Bytes for the socket: the pieces of whole frames, in order. Never split between two connections. */
export interface FrameBytes {
  readonly pieces: readonly Buffer[];
  readonly bytes: number;
  /** It is part of a longer one. */
  readonly isPart?: boolean;
}

/** Builds frames. Consecutive small ones are adjacent in memory (see `outbox.ts`). */
export class FrameWriter {
  readonly #writer: ByteWriter;

  constructor(slabBytes?: number) {
    this.#writer = new ByteWriter(slabBytes);
  }

  /** A frame with the body that `fill` writes; undefined if it exceeds the limit of peers. */
  frame(type: FrameType, fill: (writer: ByteWriter) => void): FrameBytes | undefined {
    const frame = this.unsealed(type, fill);
    return frame.bytes > peerFrameBytesMax ? undefined : seal(frame);
  }

  /** The same at any length, without its checksum: for `seal`, or to be sent in parts. */
  unsealed(type: FrameType, fill: (writer: ByteWriter) => void): FrameBytes {
    this.#writer.begin();
    this.#writer.reserve(frameHeaderBytes);
    fill(this.#writer);
    const pieces = this.#writer.end();
    const head = pieces[0];
    assert(head !== undefined && head.byteLength >= frameHeaderBytes, 'frame: the header lies in the first piece');
    let bytes = 0;
    for (const piece of pieces) bytes += piece.byteLength;
    head.writeUInt32LE(bytes - frameHeaderBytes, 4);
    head[typeOffset] = typeNumbers[type];
    return { pieces, bytes };
  }
}

/** Adds the checksum, which covers everything after it. */
export function seal(frame: FrameBytes): FrameBytes {
  const head = frame.pieces[0] as Buffer;
  let sum = crc32(head.subarray(4));
  for (let i = 1; i < frame.pieces.length; i++) sum = crc32(frame.pieces[i] as Buffer, sum);
  head.writeUInt32LE(sum, 0);
  return frame;
}

/**
 * Splits a byte stream into frames, however it arrives. `push` each socket read, then call `next` until it returns undefined. Buffers only
 * received bytes: an announced length allocates nothing.
 */
export class FrameParser {
  /** Maximum size of a frame, header included. Small until the handshake is over. */
  #frameBytesMax: number;
  /** Bytes of the first chunk before `#at` are consumed. */
  #chunks: Buffer[] = [];
  #at = 0;
  #held = 0;
  #fault: FrameFault | undefined;

  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax;
  }

  /** Buffered bytes. */
  get heldBytes(): number {
    return this.#held;
  }

  /** Allows longer frames, after the handshake. */
  allow(frameBytesMax: number): void {
    this.#frameBytesMax = frameBytesMax;
  }

  push(chunk: Buffer): void {
    if (chunk.byteLength === 0) return;
    this.#chunks.push(chunk);
    this.#held += chunk.byteLength;
  }

  /** The next whole frame; undefined if bytes are missing; or a permanent fault. */
  next(): Frame | FrameFault | undefined {
    if (this.#fault !== undefined) return this.#fault;
    if (this.#held < frameHeaderBytes) return undefined;
    const first = this.#joinHeader();
    const total = frameHeaderBytes + first.readUInt32LE(this.#at + 4);
    if (total > this.#frameBytesMax) return this.#fail('frame too large');
    if (this.#held < total) return undefined;
    const isPart = first[this.#at + typeOffset] === typeNumbers.part;
    const owned = !isPart && (first.byteLength - this.#at < total || 2 * total > first.buffer.byteLength);
    const frame = this.#take(total, isPart);
    const sum = crc32(frame.subarray(4));
    if (sum !== frame.readUInt32LE(0)) return this.#fail('frame checksum differs');
    const type = frameTypeOf(frame[typeOffset]);
    if (type === undefined) return this.#fail('unknown frame type');
    return { type, body: frame.subarray(frameHeaderBytes), owned };
  }

  #fail(fault: FrameFault): FrameFault {
    this.#fault = fault;
    this.#chunks = [];
    this.#held = 0;
    return fault;
  }

  /** The first chunk, with the whole header at `#at`. */
  #joinHeader(): Buffer {
    const first = this.#chunks[0] as Buffer;
    if (first.byteLength - this.#at >= frameHeaderBytes) return first;
    // Rare: the header arrived in two reads. Joins only the first chunks; `#take` joins the body once.
    let joined = first.subarray(this.#at);
    let used = 1;
    while (joined.byteLength < frameHeaderBytes) joined = Buffer.concat([joined, this.#chunks[used++] as Buffer]);
    this.#chunks.splice(0, used, joined);
    this.#at = 0;
    return joined;
  }

  /** Removes `total` buffered bytes: a view if they are in one chunk, else joined in new memory, or in that of parts. */
  #take(total: number, isPart: boolean): Buffer {
    this.#held -= total;
    const first = this.#chunks[0] as Buffer;
    const inFirst = first.byteLength - this.#at;
    if (inFirst >= total) {
      const view = first.subarray(this.#at, this.#at + total);
      this.#at += total;
      if (inFirst === total) this.#dropChunks(1, 0);
      return view;
    }
    const joined = isPart ? partRoom.take(total) : longLivedBytes(total);
    let filled = first.copy(joined, 0, this.#at);
    let used = 1;
    while (filled < total) {
      const chunk = this.#chunks[used] as Buffer;
      const copied = chunk.copy(joined, filled, 0, Math.min(chunk.byteLength, total - filled));
      filled += copied;
      if (copied < chunk.byteLength) {
        this.#dropChunks(used, copied);
        return joined;
      }
      used++;
    }
    this.#dropChunks(used, 0);
    return joined;
  }

  #dropChunks(count: number, at: number): void {
    if (count === this.#chunks.length) this.#chunks = [];
    else this.#chunks.splice(0, count);
    this.#at = at;
  }
}
