/**
 * Splits large frames into fragments and reassembles them, so that a heartbeat waits for at most one fragment. Other
 * frames may come between fragments, but the fragments of two frames are never interleaved.
 *
 * A fragment's body is `remaining bytes u32le · data`. The concatenated data is `type u8 · body` of the original frame.
 *
 * On the wire a fragment is called a `part`. It holds at most `peerPartBytes` of data.
 */
import { peerPartBytes, peerReassembledBytesMax } from '../../../base/limits.ts';
import { decodeFrameType, type Frame, type FrameBytes, FrameWriter, seal, typeOffset } from './frame.ts';

const remainingFieldBytes = 4;

/** Splits one frame. Fragments are built on demand: checksumming them all at once would block the event loop. */
export class Fragmenter {
  /** The writer's buffer is small, because large data is passed by reference. */
  readonly #writer = new FrameWriter(1024);
  /** The data that is not in a fragment yet, and its size. */
  readonly #pieces: Buffer[];
  #remaining: number;

  /** `frame` needs no checksum, because each fragment gets its own. */
  constructor({ pieces, bytes }: FrameBytes) {
    const [header, ...rest] = pieces as [Buffer, ...Buffer[]];
    this.#pieces = [header.subarray(typeOffset), ...rest];
    this.#remaining = bytes - typeOffset;
  }

  get remainingBytes(): number {
    return this.#remaining;
  }

  /** Returns a fragment with at most `bytesMax` of data, or undefined after the last one. */
  next(bytesMax = peerPartBytes): FrameBytes | undefined {
    if (this.#remaining === 0) return undefined;
    const slices = this.#take(Math.min(this.#remaining, bytesMax));
    const fragment = this.#writer.unsealed('part', (writer) => {
      writer.u32(this.#remaining);
      for (const piece of slices) writer.raw(piece);
    });
    return seal(fragment);
  }

  #take(bytes: number): Buffer[] {
    const slices: Buffer[] = [];
    for (let missing = bytes; missing > 0;) {
      const piece = this.#pieces.shift() as Buffer;
      slices.push(piece.subarray(0, missing));
      if (piece.length > missing) this.#pieces.unshift(piece.subarray(missing));
      missing -= piece.length;
    }
    this.#remaining -= bytes;
    return slices;
  }
}

/** Reassembles one frame at a time. */
export class Reassembler {
  #buffer: Buffer | undefined;
  #filled = 0;

  /** Adds the body of a fragment. Returns the frame after its last fragment, or an error text for an invalid one. */
  push(body: Buffer): Frame | string | undefined {
    if (body.length <= remainingFieldBytes) return 'an empty part';
    const remaining = body.readUInt32LE(0);
    const piece = body.subarray(remainingFieldBytes);
    const bytes = this.#filled + piece.length + remaining;
    if (bytes > peerReassembledBytesMax) return 'frame too large';
    // The OS commits this memory only as it is written.
    this.#buffer ??= Buffer.allocUnsafeSlow(bytes);
    if (bytes !== this.#buffer.length) return 'a part of another frame';
    this.#filled += piece.copy(this.#buffer, this.#filled);
    if (remaining > 0) return undefined;
    const frame = this.#buffer;
    this.#buffer = undefined;
    this.#filled = 0;
    const type = decodeFrameType(frame[0]);
    if (type === undefined || type === 'part') return 'unknown frame type';
    return { type, body: frame.subarray(1), owned: true };
  }
}
