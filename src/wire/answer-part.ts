/** The part of a large answer that is being written. */
import { answerPartBytes } from '../base/limits.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { VersionFields } from '../state/version-fields.ts';
import { putCopy, putHalvesField, putLength } from './proto-fields.ts';
import { putUsual } from './usual-version.ts';
import { putBytesHead, putNumbers, putVersion, sizeOf } from './version-encode.ts';

/** A part ends after so many fields, as it may hold 30,000. Messages up to this size are written at once. */
export const piecesPerPartMax = 1_024;
const smallMessageBytesMax = 2_048;
/** Tag, length, numbers and lease of a KeyValue: all but its key and value. */
export const versionHeadBytesMax = 80;

/** Buffers of parts that are sent. They are used again, as new memory is in no cache of the processor. */
const unused: Buffer[] = [];
const unusedMax = 8;
/** The buffer of each part that is under way. */
const buffers = new WeakMap<Uint8Array, Buffer>();

/** Takes back the memory of a part that nobody reads any more. Ignores other bytes. */
export function recycle(part: Uint8Array): void {
  const buffer = buffers.get(part);
  if (buffers.delete(part) && buffer !== undefined && unused.length < unusedMax) unused.push(buffer);
}

function partBuffer(): Buffer {
  return unused.pop() ?? Buffer.allocUnsafeSlow(answerPartBytes);
}

export class Part {
  buffer: Buffer;
  view: DataView;
  at = 0;
  pieces = 0;

  /** `bytes`: the size of an answer that is written in one piece. */
  constructor(bytes?: number) {
    this.buffer = bytes === undefined ? partBuffer() : Buffer.allocUnsafeSlow(bytes);
    this.view = new DataView(this.buffer.buffer);
  }

  get room(): number {
    return this.buffer.length - this.at;
  }

  takesAtOnce(bytes: number): boolean {
    return bytes <= Math.min(this.room, smallMessageBytesMax) && this.pieces < piecesPerPartMax;
  }

  take(): Uint8Array {
    const bytes = this.buffer.subarray(0, this.at);
    this.at = 0;
    this.pieces = 0;
    // A short part would keep the whole buffer.
    if (bytes.length < answerPartBytes / 2) return Buffer.from(bytes);
    buffers.set(bytes, this.buffer);
    this.buffer = partBuffer();
    this.view = new DataView(this.buffer.buffer);
    return bytes;
  }

  *bytes(piece: Uint8Array): Generator<Uint8Array> {
    for (let from = 0; from < piece.length; ) {
      if (this.room === 0) yield this.take();
      const to = Math.min(piece.length, from + this.room);
      this.at = putCopy(this.buffer, this.at, piece.subarray(from, to));
      from = to;
    }
  }

  /** Writes a version, unless there is no room for it. Returns whether it did. */
  version(field: number, version: KeyVersion, withValue: boolean): boolean {
    const end =
      putUsual(this, field, version.block, version.at, withValue) ||
      putVersion(this.buffer, this.view, this.at, field, version, withValue);
    if (end >= 0) this.at = end;
    return end >= 0;
  }

  /** Writes a version that is longer than a part into an empty one, with its key and value cut. */
  *large(field: number, version: KeyVersion, withValue: boolean): Generator<Uint8Array> {
    const own = new VersionFields().read(version);
    const valueLength = withValue ? own.valueLength : 0;
    this.at = putLength(this.buffer, this.at, field, sizeOf(own, withValue));
    this.at = putBytesHead(this.buffer, this.at, 1, own.keyLength);
    yield* this.#cut(own.keyLength, (from, to) => version.copyKey(this.buffer, this.at, from, to));
    if (this.room < versionHeadBytesMax) yield this.take();
    this.at = putBytesHead(this.buffer, putNumbers(this.buffer, this.at, own), 5, valueLength);
    yield* this.#cut(valueLength, (from, to) => version.copyValue(this.buffer, this.at, from, to));
    if (this.room < versionHeadBytesMax) yield this.take();
    this.at = putHalvesField(this.buffer, this.at, 6, own.leaseHigh, own.leaseLow);
  }

  *#cut(length: number, copy: (from: number, to: number) => number): Generator<Uint8Array> {
    for (let from = 0; from < length; ) {
      if (this.room === 0) yield this.take();
      const to = Math.min(length, from + this.room);
      this.at = copy(from, to);
      from = to;
    }
  }
}
