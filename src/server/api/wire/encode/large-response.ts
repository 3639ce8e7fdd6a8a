/**
 * A large response that is encoded chunk by chunk while it is sent, so that it is never in memory as a whole. It is a
 * tree of `Piece`s: bytes that are already encoded, references to the store's immutable key versions, and nested
 * messages.
 *
 * gRPC sends the length of a response first, and protobuf that of each nested message. So the tree is traversed twice:
 * `measure` computes the sizes, and `chunks` writes the bytes. Both run in steps, between which other requests run. A
 * property test compares the output with that of the encoders for small responses.
 */

import { assert } from '../../../../base/assert.ts';
import { lengthFieldSize, putCopy, putLength } from '../../../../base/binary/protobuf.ts';
import { responsePartBytes } from '../../../../base/limits.ts';
import { PauseCounter, type Steps } from '../../../../base/steps.ts';
import type { VersionRefs } from '../../../../core/store/commands/outcome.ts';
import type { KeyVersion } from '../../../../core/store/mvcc/memory/key-version.ts';
import type { Scheduler } from '../../../../platform/scheduler.ts';
import type { ChunkedMessage } from '../../../../transport/rpc/service.ts';
import { ChunkWriter, piecesPerChunkMax, recycleChunk, versionOverheadBytesMax } from './chunk-writer.ts';
import { versionFieldSize } from './version.ts';

/** One or more consecutive fields of a message. */
export type Piece = Uint8Array | VersionList | NestedMessage | LazyMessages;

/** A repeated KeyValue field. */
interface VersionList {
  readonly field: number;
  readonly found: VersionRefs;
}

/** A field that holds a message. */
export interface NestedMessage {
  readonly field: number;
  readonly pieces: readonly Piece[];
  /** Set by `measure`. */
  size: number;
}

/** A repeated field of small messages, which are built on demand to save memory. */
interface LazyMessages {
  readonly field: number;
  readonly count: number;
  readonly build: (index: number) => readonly Piece[];
}

/** The numbers of versions and of pieces that are measured per step. */
const versionsPerStep = 256;
const piecesPerStep = 256;

const sizeInvariant = 'the encoded size of a response must equal its measured size';

export class LargeResponse implements ChunkedMessage {
  #pieces: readonly Piece[] = [];
  readonly #builder: Steps<readonly Piece[]> | undefined;
  #length = 0;

  /** Takes the pieces, or a generator that builds them in steps. */
  constructor(pieces: readonly Piece[] | Steps<readonly Piece[]>) {
    if ('next' in pieces) this.#builder = pieces;
    else this.#pieces = pieces;
  }

  /** Valid once `measure` has finished. */
  get pieces(): readonly Piece[] {
    return this.#pieces;
  }

  /** The size in bytes, valid once `measure` has finished. */
  get length(): number {
    return this.#length;
  }

  /** Computes `length` in steps. It must finish before any other method is called. */
  *measure(): Steps<void> {
    if (this.#builder !== undefined) this.#pieces = yield* this.#builder;
    this.#length = yield* this.#measurePieces(this.pieces, new PauseCounter(piecesPerStep));
  }

  /** Encodes the response in chunks of up to `responsePartBytes`. */
  *chunks(): Generator<Uint8Array> {
    const writer = new ChunkWriter();
    yield* this.#write(this.pieces, writer);
    if (writer.offset > 0) yield writer.take();
  }

  recycle(chunk: Uint8Array): void {
    recycleChunk(chunk);
  }

  /** Encodes the whole response at once, into one buffer. */
  toBytes(): Uint8Array {
    const writer = new ChunkWriter(this.#length);
    this.#put(this.pieces, writer);
    assert(writer.freeBytes === 0, sizeInvariant);
    return writer.buffer;
  }

  *#measurePieces(pieces: readonly Piece[], pauses: PauseCounter): Steps<number> {
    let size = 0;
    for (const piece of pieces) {
      if (piece instanceof Uint8Array) size += piece.length;
      else if ('pieces' in piece) {
        piece.size = yield* this.#measurePieces(piece.pieces, pauses);
        size += lengthFieldSize(piece.size);
        if (pauses.due()) yield;
      } else if ('build' in piece) {
        for (let i = 0; i < piece.count; i++) {
          size += lengthFieldSize(piecesSize(piece.build(i)));
          if (pauses.due()) yield;
        }
      } else {
        const { length } = piece.found.versions;
        for (let from = 0; from < length; from += versionsPerStep) {
          size += versionsSize(piece.found, from, Math.min(from + versionsPerStep, length));
          yield;
        }
      }
    }
    return size;
  }

  /** Writes pieces that are known to fit into the current chunk. */
  #put(pieces: readonly Piece[], writer: ChunkWriter): void {
    writer.pieceCount += pieces.length;
    for (const piece of pieces) {
      if (piece instanceof Uint8Array) writer.offset = putCopy(writer.buffer, writer.offset, piece);
      else if ('pieces' in piece) {
        writer.offset = putLength(writer.buffer, writer.offset, piece.field, piece.size);
        this.#put(piece.pieces, writer);
      } else if ('build' in piece) for (let i = 0; i < piece.count; i++) this.#put([buildMessage(piece, i)], writer);
      else {
        const written = putVersions(writer, piece, 0);
        assert(written === piece.found.versions.length, sizeInvariant);
      }
    }
  }

  /** Writes pieces of any size, and yields each chunk as it becomes full. */
  *#write(pieces: readonly Piece[], writer: ChunkWriter): Generator<Uint8Array> {
    for (const piece of pieces) {
      if (++writer.pieceCount > piecesPerChunkMax) yield writer.take();
      if (piece instanceof Uint8Array) yield* writer.writeFields(piece);
      else if ('pieces' in piece) {
        if (writer.freeBytes < versionOverheadBytesMax) yield writer.take();
        writer.offset = putLength(writer.buffer, writer.offset, piece.field, piece.size);
        // Generators within generators are slow, and most messages are small.
        if (writer.fitsInline(piece.size)) this.#put(piece.pieces, writer);
        else yield* this.#write(piece.pieces, writer);
      } else if ('build' in piece) {
        for (let i = 0; i < piece.count; i++) {
          const inner = buildMessage(piece, i);
          if (writer.fitsInline(lengthFieldSize(inner.size))) this.#put([inner], writer);
          else yield* this.#write([inner], writer);
        }
      } else {
        const { versions, withValues } = piece.found;
        for (let i = 0; ;) {
          i = putVersions(writer, piece, i);
          if (i === versions.length) break;
          // The next version does not fit. It goes into a new chunk or, if that is too small too, into several.
          if (writer.offset > 0) yield writer.take();
          else yield* writer.writeLargeVersion(piece.field, versions.at(i++) as KeyVersion, withValues);
        }
      }
    }
  }
}

/** Writes versions, starting at index `from`, while they fit. Returns the index of the first one not written. */
function putVersions(
  writer: ChunkWriter,
  { field, found: { versions, withValues } }: VersionList,
  from: number,
): number {
  let i = from;
  while (i < versions.length && writer.tryWriteVersion(field, versions.at(i) as KeyVersion, withValues)) i++;
  return i;
}

function versionsSize({ versions, withValues }: VersionRefs, from: number, to: number): number {
  let size = 0;
  for (let i = from; i < to; i++) size += versionFieldSize(versions.at(i) as KeyVersion, withValues);
  return size;
}

/** Computes the size of a few pieces without yielding. Like `measure`, it also sets the `size` of nested messages. */
export function piecesSize(pieces: readonly Piece[]): number {
  let size = 0;
  for (const piece of pieces) {
    if (piece instanceof Uint8Array) {
      size += piece.length;
    } else if ('found' in piece) {
      size += versionsSize(piece.found, 0, piece.found.versions.length);
    } else if ('build' in piece) {
      for (let i = 0; i < piece.count; i++) size += lengthFieldSize(buildMessage(piece, i).size);
    } else {
      piece.size = piecesSize(piece.pieces);
      size += lengthFieldSize(piece.size);
    }
  }
  return size;
}

function buildMessage({ field, build }: LazyMessages, index: number): NestedMessage {
  const pieces = build(index);
  return { field, pieces, size: piecesSize(pieces) };
}

/** Computes the length of a response. Returns it encoded if it fits into one chunk. */
export function measureResponse(
  response: LargeResponse,
  scheduler: Scheduler,
  client: string,
): Promise<Uint8Array | LargeResponse> {
  function* steps(): Steps<Uint8Array | LargeResponse> {
    yield* response.measure();
    return response.length <= responsePartBytes ? response.toBytes() : response;
  }
  return scheduler.runSteps('bulk', steps(), client);
}
