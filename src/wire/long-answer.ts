/**
 * A large answer, encoded while it is sent. Holds a list of versions of the state, which never change, and encodes a part at a time. Its
 * size must be sent first, so the list is read twice, both times in steps that leave others their turn. A property test holds the bytes to
 * those of `answer-encode.ts`.
 */
import { answerPartBytes } from '../base/limits.ts';
import { Pauses, type Steps } from '../base/steps.ts';
import type { KeyVersion } from '../state/key-version.ts';
import type { Found } from '../state/outcome.ts';
import {
  halvesFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalvesField,
  putLength,
  putNumberField,
} from './proto-fields.ts';
import { readTurns } from './read-turns.ts';

/** Fields of a message, in order. */
export type Piece = Uint8Array | Listed | Inner | Many;

/** Versions, each a field with a KeyValue. */
export interface Listed {
  readonly field: number;
  readonly found: Found;
}

/** A field that holds a message. */
export interface Inner {
  readonly field: number;
  readonly pieces: readonly Piece[];
  /** Set by `sizing`. */
  size: number;
}

/** Fields that hold small messages, made when they are written, as so many pieces would need much memory. */
export interface Many {
  readonly field: number;
  readonly count: number;
  readonly made: (index: number) => readonly Piece[];
}

/** Versions and fields whose sizes are added up in one step. */
const sizesPerStep = 256;
const piecesPerStep = 512;
/** A part ends after so many fields, as it may hold 30,000. Messages up to this size are written at once. */
const piecesPerPartMax = 2_048;
const smallMessageBytesMax = 2_048;
/** Tag, length, numbers and lease of a KeyValue: all but its key and value. */
const versionHeadBytesMax = 80;

export class LongAnswer {
  #pieces: readonly Piece[] = [];
  readonly #building: Steps<readonly Piece[]> | undefined;
  #length = 0;

  /** The pieces may be made in steps. */
  constructor(pieces: readonly Piece[] | Steps<readonly Piece[]>) {
    if ('next' in pieces) this.#building = pieces;
    else this.#pieces = pieces;
  }

  /** Complete once `sizing` has finished. */
  get pieces(): readonly Piece[] {
    return this.#pieces;
  }

  /** Size in bytes, once `sizing` has finished. */
  get length(): number {
    return this.#length;
  }

  /** Computes `length`, and yields between steps. Comes before all else. */
  *sizing(): Steps<void> {
    if (this.#building !== undefined) this.#pieces = yield* this.#building;
    this.#length = yield* this.#sizeOf(this.pieces, new Pauses(piecesPerStep));
  }

  /** The whole answer in parts of up to `answerPartBytes`. */
  *parts(): Generator<Uint8Array> {
    const part = new Part();
    yield* this.#write(this.pieces, part);
    if (part.at > 0) yield part.take();
  }

  /** The whole answer in one piece. */
  whole(): Uint8Array {
    return Buffer.concat([...this.parts()], this.#length);
  }

  *#sizeOf(pieces: readonly Piece[], pauses: Pauses): Steps<number> {
    let size = 0;
    for (const piece of pieces) {
      if (piece instanceof Uint8Array) size += piece.length;
      else if ('pieces' in piece) {
        piece.size = yield* this.#sizeOf(piece.pieces, pauses);
        size += lengthFieldSize(piece.size);
        if (pauses.due()) yield false;
      } else if ('made' in piece) {
        for (let i = 0; i < piece.count; i++) {
          size += lengthFieldSize(sizeNow(piece.made(i)));
          if (pauses.due()) yield false;
        }
      } else {
        const { versions, withValues } = piece.found;
        for (let from = 0; from < versions.length; from += sizesPerStep) {
          const to = Math.min(from + sizesPerStep, versions.length);
          for (let i = from; i < to; i++)
            size += lengthFieldSize(versionSize(versions.at(i) as KeyVersion, withValues));
          yield false;
        }
      }
    }
    return size;
  }

  /** Writes pieces that fit. */
  #put(pieces: readonly Piece[], part: Part): void {
    part.pieces += pieces.length;
    for (const piece of pieces) {
      if (piece instanceof Uint8Array) part.at = putCopy(part.buffer, part.at, piece);
      else if ('pieces' in piece) {
        part.at = putLength(part.buffer, part.at, piece.field, piece.size);
        this.#put(piece.pieces, part);
      } else if ('made' in piece) for (let i = 0; i < piece.count; i++) this.#put([innerAt(piece, i)], part);
      else for (const version of piece.found.versions) part.version(piece.field, version, piece.found.withValues);
    }
  }

  *#write(pieces: readonly Piece[], part: Part): Generator<Uint8Array> {
    for (const piece of pieces) {
      if (++part.pieces > piecesPerPartMax) yield part.take();
      if (piece instanceof Uint8Array) yield* part.bytes(piece);
      else if ('pieces' in piece) {
        if (part.room < versionHeadBytesMax) yield part.take();
        part.at = putLength(part.buffer, part.at, piece.field, piece.size);
        // Generators within generators are slow, and most messages are small.
        if (part.takesAtOnce(piece.size)) this.#put(piece.pieces, part);
        else yield* this.#write(piece.pieces, part);
      } else if ('made' in piece) {
        for (let i = 0; i < piece.count; i++) {
          const inner = innerAt(piece, i);
          if (part.takesAtOnce(lengthFieldSize(inner.size))) this.#put([inner], part);
          else yield* this.#write([inner], part);
        }
      } else {
        const { versions, withValues } = piece.found;
        for (const version of versions) {
          const bytesMax = versionHeadBytesMax + version.keyLength + (withValues ? version.valueLength : 0);
          if (part.room < bytesMax) {
            if (part.at > 0) yield part.take();
            if (part.room < bytesMax) {
              yield* part.large(piece.field, version, withValues);
              continue;
            }
          }
          part.version(piece.field, version, withValues);
        }
      }
    }
  }
}

/** The size of pieces that one step makes. */
export function sizeNow(pieces: readonly Piece[]): number {
  let size = 0;
  for (const piece of pieces) {
    if (piece instanceof Uint8Array) size += piece.length;
    else if ('found' in piece) {
      const { versions, withValues } = piece.found;
      for (const version of versions) size += lengthFieldSize(versionSize(version, withValues));
    } else if ('made' in piece) for (let i = 0; i < piece.count; i++) size += lengthFieldSize(innerAt(piece, i).size);
    else {
      piece.size = sizeNow(piece.pieces);
      size += lengthFieldSize(piece.size);
    }
  }
  return size;
}

function innerAt({ field, made }: Many, index: number): Inner {
  const pieces = made(index);
  return { field, pieces, size: sizeNow(pieces) };
}

/** The part that is being written. */
class Part {
  buffer = Buffer.allocUnsafeSlow(answerPartBytes);
  at = 0;
  pieces = 0;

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
    this.buffer = Buffer.allocUnsafeSlow(answerPartBytes);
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

  /** Writes a version that fits. */
  version(field: number, version: KeyVersion, withValue: boolean): void {
    const { buffer } = this;
    let at = putLength(buffer, this.at, field, versionSize(version, withValue));
    at = version.copyKey(buffer, putBytesHead(buffer, at, 1, version.keyLength));
    at = putNumbers(buffer, at, version);
    if (withValue) at = version.copyValue(buffer, putBytesHead(buffer, at, 5, version.valueLength));
    this.at = putLease(buffer, at, version);
  }

  /** Writes a version that is longer than a part, with its key and value cut. */
  *large(field: number, version: KeyVersion, withValue: boolean): Generator<Uint8Array> {
    const valueLength = withValue ? version.valueLength : 0;
    this.at = putLength(this.buffer, this.at, field, versionSize(version, withValue));
    this.at = putBytesHead(this.buffer, this.at, 1, version.keyLength);
    yield* this.#cut(version.keyLength, (from, to) => version.copyKey(this.buffer, this.at, from, to));
    if (this.room < versionHeadBytesMax) yield this.take();
    this.at = putBytesHead(this.buffer, putNumbers(this.buffer, this.at, version), 5, valueLength);
    yield* this.#cut(valueLength, (from, to) => version.copyValue(this.buffer, this.at, from, to));
    if (this.room < versionHeadBytesMax) yield this.take();
    this.at = putLease(this.buffer, this.at, version);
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

function versionSize(version: KeyVersion, withValue: boolean): number {
  const { createRevision, modRevision, version: number } = version;
  let size = bytesFieldSize(version.keyLength) + numberFieldSize(createRevision) + numberFieldSize(modRevision);
  size += numberFieldSize(number);
  if (withValue) size += bytesFieldSize(version.valueLength);
  return version.hasLease ? size + halvesFieldSize(version.leaseHigh, version.leaseLow) : size;
}

function bytesFieldSize(length: number): number {
  return length === 0 ? 0 : lengthFieldSize(length);
}

function putBytesHead(bytes: Buffer, at: number, field: number, length: number): number {
  return length === 0 ? at : putLength(bytes, at, field, length);
}

function putNumbers(bytes: Buffer, start: number, version: KeyVersion): number {
  let at = putNumberField(bytes, start, 2, version.createRevision);
  at = putNumberField(bytes, at, 3, version.modRevision);
  return putNumberField(bytes, at, 4, version.version);
}

function putLease(bytes: Buffer, at: number, { hasLease, leaseHigh, leaseLow }: KeyVersion): number {
  return hasLease ? putHalvesField(bytes, at, 6, leaseHigh, leaseLow) : at;
}

/** Returns the answer with its length known, or as bytes if it is short. */
export async function measured(answer: LongAnswer, caller: string): Promise<Uint8Array | LongAnswer> {
  await readTurns.work(answer.sizing(), caller);
  return answer.length <= answerPartBytes ? answer.whole() : answer;
}
