/**
 * Writes and parses the checksummed frames of the peer protocol. A corrupt frame is never accepted.
 * Invariants: S2 (corrupt data is never used), S3 (corrupt members are repaired or stop).
 *
 * `crc32 u32le · length u32le · type u8 · body`
 *
 * The length is that of the body. The CRC covers length, type and body.
 */
import { crc32 } from 'node:zlib';
import { assert } from '../../../base/assert.ts';
import { ScratchBuffer } from '../../../base/binary/scratch-buffer.ts';
import { allocLongLived } from '../../../base/bytes.ts';
import { peerFrameBytesMax, peerPartBytes } from '../../../base/limits.ts';
import { ByteWriter } from './byte-writer.ts';

/** CRC, length and type. */
export const frameHeaderBytes = 9;
const lengthOffset = 4;
export const typeOffset = 8;

/** The frame types and their numbers on the wire. The names are fixed too: error texts sent to peers contain them. */
const typeNumbers = {
  hello: 1,
  /** Why the connection is rejected (`../handshake/rejection.ts`). */
  refusal: 2,
  message: 3,
  ping: 4,
  pong: 5,
  /** The response to a boot query: tells a member without data whether it has run before (`../boot-query.ts`). */
  askAnswer: 6,
  snapshotHead: 7,
  snapshotChunk: 8,
  snapshotEnd: 9,
  /** The receiver has verified the snapshot, and has installed or discarded it. */
  snapshotTaken: 10,
  /** A fragment of a large frame (`fragments.ts`). */
  part: 11,
  /** The cluster id and member list, for a newly added member. */
  joinAnswer: 12,
  /** The secrets with which members authenticate each other (`../handshake/secrets.ts`). */
  marks: 13,
  /** A member's status (`../status.ts`). */
  report: 14,
  /** Like `snapshotChunk`, but with packs instead of separate records. */
  snapshotPack: 15,
  /** A newcomer's question, and the response (`../inquiry.ts`). */
  inquiry: 16,
  inquiryReport: 17,
  /** Asks the dialer of a message connection to move to a new one (`../link.ts`). It has no body. */
  redial: 18,
} as const;
export type FrameType = keyof typeof typeNumbers;

const typeNames: FrameType[] = [];
for (const [type, number] of Object.entries(typeNumbers)) typeNames[number] = type as FrameType;

/** The type with this number on the wire, if there is one. */
export function decodeFrameType(number: number | undefined): FrameType | undefined {
  return typeNames[number ?? 0];
}

/**
 * Holds a fragment that arrived in several reads: up to `peerPartBytes` of data, and its headers. All parsers share it,
 * because `Reassembler` copies it at once.
 */
const fragmentBuffer = new ScratchBuffer(2 * peerPartBytes);

/** A complete frame. The body of a fragment is valid only until any parser returns another frame. */
export interface Frame {
  readonly type: FrameType;
  readonly body: Buffer;
  /**
   * The body occupies most of its underlying buffer. If false, the body should be copied, because retaining it would
   * keep a whole socket read in memory.
   */
  readonly owned: boolean;
}

/** These errors are permanent, because the start of the next frame is unknown. */
export type FrameError = 'frame too large' | 'frame checksum differs' | 'unknown frame type';

/** One or more whole frames, as the buffers to write in order, and their total size. All go to the same connection. */
export interface FrameBytes {
  readonly pieces: readonly Buffer[];
  readonly bytes: number;
  /** Whether they count against the send window (`../send-window.ts`). */
  readonly isBulk?: boolean;
}

/** Builds frames. Consecutive small ones are adjacent in memory, so that `../outbox.ts` can send them as one buffer. */
export class FrameWriter {
  readonly #writer: ByteWriter;

  constructor(slabBytes?: number) {
    this.#writer = new ByteWriter(slabBytes);
  }

  /** Builds a frame with the body that `fill` writes. Returns undefined if it exceeds the frame size limit. */
  frame(type: FrameType, fill: (writer: ByteWriter) => void): FrameBytes | undefined {
    const frame = this.unsealed(type, fill);
    return frame.bytes > peerFrameBytesMax ? undefined : seal(frame);
  }

  /** Builds a frame of any length without its checksum. Pass it to `seal` or to a `Fragmenter`. */
  unsealed(type: FrameType, fill: (writer: ByteWriter) => void): FrameBytes {
    this.#writer.begin(frameHeaderBytes);
    fill(this.#writer);
    const pieces = this.#writer.end();
    const header = pieces[0];
    assert(header !== undefined && header.byteLength >= frameHeaderBytes, 'frame: the header must be in one piece');
    let bytes = 0;
    for (const piece of pieces) bytes += piece.byteLength;
    header.writeUInt32LE(bytes - frameHeaderBytes, lengthOffset);
    header[typeOffset] = typeNumbers[type];
    return { pieces, bytes };
  }
}

/** Adds the checksum, which covers everything after it. */
export function seal(frame: FrameBytes): FrameBytes {
  const header = frame.pieces[0] as Buffer;
  let checksum = crc32(header.subarray(lengthOffset));
  for (let i = 1; i < frame.pieces.length; i++) checksum = crc32(frame.pieces[i] as Buffer, checksum);
  header.writeUInt32LE(checksum, 0);
  return frame;
}

/**
 * Splits a byte stream into frames, however it arrives. `push` each socket read, then call `next` until it returns
 * undefined. Buffers only received bytes: an announced length allocates nothing.
 */
export class FrameParser {
  /** Maximum size of a frame, header included. Small until the handshake is over. */
  frameBytesMax: number;
  /** Bytes of the first chunk before `#offset` are consumed. */
  #chunks: Buffer[] = [];
  #offset = 0;
  #bufferedBytes = 0;
  #error: FrameError | undefined;

  constructor(frameBytesMax: number) {
    this.frameBytesMax = frameBytesMax;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  push(chunk: Buffer): void {
    if (chunk.byteLength === 0) return;
    this.#chunks.push(chunk);
    this.#bufferedBytes += chunk.byteLength;
  }

  /** Returns the next frame, undefined if it is incomplete, or a permanent error. */
  next(): Frame | FrameError | undefined {
    if (this.#error !== undefined) return this.#error;
    if (this.#bufferedBytes < frameHeaderBytes) return undefined;
    const first = this.#joinHeader();
    const total = frameHeaderBytes + first.readUInt32LE(this.#offset + lengthOffset);
    if (total > this.frameBytesMax) return this.#fail('frame too large');
    if (this.#bufferedBytes < total) return undefined;
    const isFragment = first[this.#offset + typeOffset] === typeNumbers.part;
    // `#take` copies a frame that spans chunks into a buffer of its own, or into the shared one if it is a fragment.
    const spansChunks = first.byteLength - this.#offset < total;
    const owned = !isFragment && (spansChunks || fillsMostOfBuffer(total, first));
    const frame = this.#take(total, isFragment);
    if (crc32(frame.subarray(lengthOffset)) !== frame.readUInt32LE(0)) return this.#fail('frame checksum differs');
    const type = decodeFrameType(frame[typeOffset]);
    if (type === undefined) return this.#fail('unknown frame type');
    return { type, body: frame.subarray(frameHeaderBytes), owned };
  }

  #fail(error: FrameError): FrameError {
    this.#error = error;
    this.#chunks = [];
    this.#bufferedBytes = 0;
    return error;
  }

  /** Returns the first chunk, ensuring that it holds the whole header at `#offset`. */
  #joinHeader(): Buffer {
    const first = this.#chunks[0] as Buffer;
    if (first.byteLength - this.#offset >= frameHeaderBytes) return first;
    // Rare: the header arrived in two reads. Joins only the first chunks; `#take` joins the body once.
    let joined = first.subarray(this.#offset);
    let used = 1;
    while (joined.byteLength < frameHeaderBytes) joined = Buffer.concat([joined, this.#chunks[used++] as Buffer]);
    this.#chunks.splice(0, used, joined);
    this.#offset = 0;
    return joined;
  }

  /** Removes `total` buffered bytes. Returns a view if they are in one chunk, and a copy otherwise. */
  #take(total: number, isFragment: boolean): Buffer {
    this.#bufferedBytes -= total;
    const first = this.#chunks[0] as Buffer;
    const inFirst = first.byteLength - this.#offset;
    if (inFirst >= total) {
      const view = first.subarray(this.#offset, this.#offset + total);
      this.#offset += total;
      if (inFirst === total) {
        this.#chunks.shift();
        this.#offset = 0;
      }
      return view;
    }
    const joined = isFragment ? fragmentBuffer.take(total) : allocLongLived(total);
    let used = 0;
    for (let filled = 0; filled < total;) {
      const chunk = this.#chunks[used] as Buffer;
      const copied = chunk.copy(joined, filled, this.#offset);
      filled += copied;
      this.#offset += copied;
      if (this.#offset < chunk.byteLength) break;
      this.#offset = 0;
      used++;
    }
    this.#chunks.splice(0, used);
    return joined;
  }
}

function fillsMostOfBuffer(frameBytes: number, chunk: Buffer): boolean {
  return 2 * frameBytes > chunk.buffer.byteLength;
}
