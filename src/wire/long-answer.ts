/**
 * A large answer, encoded while it is sent. Holds a list of versions of the state, which never change, and encodes a part at a time. Its
 * size must be sent first, so the list is read twice, both times in steps that leave others their turn. A property test holds the bytes to
 * those of `answer-encode.ts`.
 */
import { assert } from '../base/assert.ts';
import { answerPartBytes } from '../base/limits.ts';
import { Pauses, type Steps } from '../base/steps.ts';
import type { KeyVersion } from '../state/key-version.ts';
import type { Found } from '../state/outcome.ts';
import { Part, piecesPerPartMax, versionHeadBytesMax } from './answer-part.ts';
import { lengthFieldSize, putCopy, putLength } from './proto-fields.ts';
import { readTurns } from './read-turns.ts';
import { versionFieldSize } from './version-encode.ts';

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
const piecesPerStep = 256;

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
    const part = new Part(this.#length);
    this.#put(this.pieces, part);
    assert(part.room === 0, 'an answer has the size it was measured at');
    return part.buffer;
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
        const { length } = piece.found.versions;
        for (let from = 0; from < length; from += sizesPerStep) {
          size += versionsSize(piece.found, from, Math.min(from + sizesPerStep, length));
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
      else {
        const written = putVersions(part, piece, 0);
        assert(written === piece.found.versions.length, 'an answer has the size it was measured at');
      }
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
        for (let i = 0; ; ) {
          i = putVersions(part, piece, i);
          if (i === versions.length) break;
          if (part.at > 0) yield part.take();
          else yield* part.large(piece.field, versions.at(i++) as KeyVersion, withValues);
        }
      }
    }
  }
}

/** Writes the versions from `from` on while they fit. Returns the first that does not. */
function putVersions(part: Part, { field, found: { versions, withValues } }: Listed, from: number): number {
  let i = from;
  while (i < versions.length && part.version(field, versions.at(i) as KeyVersion, withValues)) i++;
  return i;
}

function versionsSize({ versions, withValues }: Found, from: number, to: number): number {
  let size = 0;
  for (let i = from; i < to; i++) size += versionFieldSize(versions.at(i) as KeyVersion, withValues);
  return size;
}

/** The size of pieces that one step makes. */
export function sizeNow(pieces: readonly Piece[]): number {
  let size = 0;
  for (const piece of pieces) {
    if (piece instanceof Uint8Array) size += piece.length;
    else if ('found' in piece) size += versionsSize(piece.found, 0, piece.found.versions.length);
    else if ('made' in piece) for (let i = 0; i < piece.count; i++) size += lengthFieldSize(innerAt(piece, i).size);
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

/** Returns the answer with its length known, or as bytes if it is short. */
export async function measured(answer: LongAnswer, caller: string): Promise<Uint8Array | LongAnswer> {
  await readTurns.work(answer.sizing(), caller);
  return answer.length <= answerPartBytes ? answer.whole() : answer;
}
