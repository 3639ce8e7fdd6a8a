/** The part of a large answer that is being written, and the bytes of versions in it, each a field with a KeyValue. */
import { answerPartBytes } from '../base/limits.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { VersionFields } from '../state/version-fields.ts';
import {
  halvesFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalvesField,
  putLength,
  putNumberField,
} from './proto-fields.ts';

/** A part ends after so many fields, as it may hold 30,000. Messages up to this size are written at once. */
export const piecesPerPartMax = 1_024;
const smallMessageBytesMax = 2_048;
/** Tag, length, numbers and lease of a KeyValue: all but its key and value. */
export const versionHeadBytesMax = 80;
/** Above this length a loop over words is slower than a call into native code. Values that are kept apart are far longer. */
const wordsBytesMax = 768;

/** Of the version that is being measured or written. Not kept over a pause. */
const fields = new VersionFields();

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

/** Size of the field that holds a version. */
export function versionFieldSize(version: KeyVersion, withValue: boolean): number {
  return lengthFieldSize(sizeOf(fields.read(version), withValue));
}

/** RangeResponse for a single key: its version if it is shown, and `count`. `header` is a whole field. */
export function keyAnswer(
  header: Uint8Array,
  version: KeyVersion | undefined,
  withValue: boolean,
  count: number,
): Uint8Array {
  const size = version === undefined ? 0 : sizeOf(fields.read(version), withValue);
  const bytes = Buffer.allocUnsafe(header.length + (size === 0 ? 0 : lengthFieldSize(size)) + numberFieldSize(count));
  let at = putCopy(bytes, 0, header);
  if (version !== undefined) {
    at = version.copyKey(bytes, putBytesHead(bytes, putLength(bytes, at, 2, size), 1, fields.keyLength));
    at = putNumbers(bytes, at, fields);
    if (withValue) at = version.copyValue(bytes, putBytesHead(bytes, at, 5, fields.valueLength));
    at = putHalvesField(bytes, at, 6, fields.leaseHigh, fields.leaseLow);
  }
  putNumberField(bytes, at, 4, count);
  return bytes;
}

export class Part {
  buffer: Buffer;
  #view: DataView;
  at = 0;
  pieces = 0;

  /** `bytes`: the size of an answer that is written in one piece. */
  constructor(bytes?: number) {
    this.buffer = bytes === undefined ? partBuffer() : Buffer.allocUnsafeSlow(bytes);
    this.#view = new DataView(this.buffer.buffer);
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
    this.#view = new DataView(this.buffer.buffer);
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
    const { buffer } = this;
    const size = sizeOf(fields.read(version), withValue);
    if (lengthFieldSize(size) > this.room) return false;
    const { keyStart, keyLength, valueLength } = fields;
    const { view } = version.block;
    let at = putBytesHead(buffer, putLength(buffer, this.at, field, size), 1, keyLength);
    at = keyLength > wordsBytesMax ? version.copyKey(buffer, at) : copyWords(view, keyStart, keyLength, this.#view, at);
    at = putNumbers(buffer, at, fields);
    if (withValue) {
      at = putBytesHead(buffer, at, 5, valueLength);
      if (valueLength > wordsBytesMax) at = version.copyValue(buffer, at);
      else at = copyWords(view, keyStart + keyLength, valueLength, this.#view, at);
    }
    this.at = putHalvesField(buffer, at, 6, fields.leaseHigh, fields.leaseLow);
    return true;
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

function sizeOf(of: VersionFields, withValue: boolean): number {
  const numbers = numberFieldSize(of.createRevision) + numberFieldSize(of.modRevision) + numberFieldSize(of.version);
  const bytes = bytesFieldSize(of.keyLength) + (withValue ? bytesFieldSize(of.valueLength) : 0);
  return numbers + bytes + halvesFieldSize(of.leaseHigh, of.leaseLow);
}

function bytesFieldSize(length: number): number {
  return length === 0 ? 0 : lengthFieldSize(length);
}

function putBytesHead(bytes: Buffer, at: number, field: number, length: number): number {
  return length === 0 ? at : putLength(bytes, at, field, length);
}

function putNumbers(bytes: Buffer, start: number, of: VersionFields): number {
  let at = putNumberField(bytes, start, 2, of.createRevision);
  at = putNumberField(bytes, at, 3, of.modRevision);
  return putNumberField(bytes, at, 4, of.version);
}

/** Copies eight bytes at a time as doubles, up to the first NaN, whose bits V8 may change. Returns the end of the copy. */
function copyWords(from: DataView, start: number, length: number, to: DataView, at: number): number {
  let i = 0;
  for (; i + 32 <= length; i += 32) {
    const a = from.getFloat64(start + i, true);
    const b = from.getFloat64(start + i + 8, true);
    const c = from.getFloat64(start + i + 16, true);
    const d = from.getFloat64(start + i + 24, true);
    if (Number.isNaN(a) || Number.isNaN(b) || Number.isNaN(c) || Number.isNaN(d)) break;
    to.setFloat64(at + i, a, true);
    to.setFloat64(at + i + 8, b, true);
    to.setFloat64(at + i + 16, c, true);
    to.setFloat64(at + i + 24, d, true);
  }
  for (; i + 4 <= length; i += 4) to.setInt32(at + i, from.getInt32(start + i, true), true);
  for (; i < length; i++) to.setInt8(at + i, from.getInt8(start + i));
  return at + length;
}
