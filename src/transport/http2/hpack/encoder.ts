/**
 * Encodes response header blocks in HPACK (RFC 7541 §6). A field is either a *literal* or an index into a table that
 * both sides know: the RFC's *static table* (1 to 61), followed by the connection's *dynamic table*. A literal "with
 * indexing" enters the dynamic table at index 62, and moves the older entries up.
 *
 * Only three fields are ever added, once each and in this order. A successful response then needs one byte for each:
 *
 *     content-type: application/grpc   62, and 64 once the other two are added by the first successful response
 *     grpc-status: 0                   63
 *     grpc-message: (empty)            62
 *
 * The client builds its table as it reads, so blocks must be sent in the order in which they are encoded.
 */
import { FrameWriter } from '../frame-writer.ts';
import { flags, frameHeaderBytes, framePayloadBytesMax, frameTypes, headerTableBytesDefault } from '../protocol.ts';

/** The gRPC status code and the percent-encoded `grpc-message`. */
export interface GrpcStatus {
  readonly code: number;
  readonly text: string;
}

/** A lower-case field name and its value. */
export type ResponseField = readonly [string, string];

/** Indexes in the static table. A literal that refers to an entry takes only its name. */
const staticContentType = 31;
const staticStatus200 = 8;
/** Index of the newest entry in the dynamic table. */
const dynamicFirst = 62;
/** The bits that select the representation of a field in its first octet (§6). */
const indexedField = 0x80;
const literalWithIndexing = 0x40;
const literalWithoutIndexing = 0x00;
/** A dynamic table size update to zero. */
const tableSizeZero = 0x20;
const lengthPrefixMax = 127;
/** The first octet and the two lengths of a literal field. */
const literalOverheadMax = 1 + 2 * 5;
const trailersFlags = flags.endHeaders | flags.endStream;

export class HpackEncoder {
  #usesDynamicTable = true;
  /** The next block must begin with a dynamic table size update. */
  #sizeUpdatePending = false;
  /** Whether `content-type` has been added to the dynamic table, and whether the two status fields have. */
  #contentTypeIndexed = false;
  #statusIndexed = false;

  /** Applies SETTINGS_HEADER_TABLE_SIZE. A size below the default disables the dynamic table from the next block on. */
  setTableSize(bytes: number): void {
    if (bytes >= headerTableBytesDefault || !this.#usesDynamicTable) return;
    this.#usesDynamicTable = false;
    this.#sizeUpdatePending = true;
  }

  /** Writes the headers of a gRPC response that has messages. */
  writeHeaders(out: FrameWriter, stream: number, field?: ResponseField): void {
    const offset = this.#beginFrame(out, stream, flags.endHeaders);
    this.#writeResponseFields(out, field);
    out.finishFrame(offset);
  }

  writeTrailers(out: FrameWriter, stream: number, status: GrpcStatus): void {
    const offset = this.#beginFrame(out, stream, trailersFlags);
    this.#writeStatus(out, status);
    out.finishFrame(offset);
  }

  /** Writes a Trailers-Only response, for an RPC that ends without a message. */
  writeTrailersOnly(out: FrameWriter, stream: number, status: GrpcStatus, field?: ResponseField): void {
    const offset = this.#beginFrame(out, stream, trailersFlags);
    this.#writeResponseFields(out, field);
    this.#writeStatus(out, status);
    out.finishFrame(offset);
  }

  /** Writes the headers of a response that is not gRPC. They may be of any size: the writer grows as needed. */
  writeHttpHeaders(
    out: FrameWriter,
    stream: number,
    status: number,
    fields: readonly ResponseField[],
    endStream: boolean,
  ): void {
    const block = this.#encodeHttpBlock(status, fields);
    for (let from = 0; from < block.length; from += framePayloadBytesMax) {
      const to = Math.min(block.length, from + framePayloadBytesMax);
      const frameFlags = (to === block.length ? flags.endHeaders : 0) | (from === 0 && endStream ? flags.endStream : 0);
      out.reserve(frameHeaderBytes + to - from);
      out.writeFrameHeader(to - from, from === 0 ? frameTypes.headers : frameTypes.continuation, frameFlags, stream);
      out.writeBytes(block, from, to);
    }
  }

  #encodeHttpBlock(status: number, fields: readonly ResponseField[]): Uint8Array {
    const block = new FrameWriter(
      fields.reduce((sum, [name, value]) => sum + name.length + value.length + literalOverheadMax, literalOverheadMax),
    );
    this.#updateTableSize(block);
    // The index supplies only the name, `:status`, and the value follows.
    block.writeByte(literalWithoutIndexing | staticStatus200);
    writeString(block, String(status));
    for (const field of fields) writeLiteral(block, field);
    return block.written;
  }

  #updateTableSize(out: FrameWriter): void {
    if (this.#sizeUpdatePending) out.writeByte(tableSizeZero);
    this.#sizeUpdatePending = false;
  }

  #beginFrame(out: FrameWriter, stream: number, frameFlags: number): number {
    const offset = out.length;
    out.writeFrameHeader(0, frameTypes.headers, frameFlags, stream);
    this.#updateTableSize(out);
    return offset;
  }

  #writeResponseFields(out: FrameWriter, field: ResponseField | undefined): void {
    out.writeByte(indexedField | staticStatus200);
    this.#writeContentType(out);
    if (field !== undefined) writeLiteral(out, field);
  }

  #writeContentType(out: FrameWriter): void {
    if (this.#usesDynamicTable && this.#contentTypeIndexed) {
      out.writeByte(indexedField | (this.#statusIndexed ? dynamicFirst + 2 : dynamicFirst));
      return;
    }
    if (this.#usesDynamicTable) out.writeByte(literalWithIndexing | staticContentType);
    else {
      // This form has 4 bits for the index. 15 means that the next byte holds the rest.
      out.writeByte(literalWithoutIndexing | 15);
      out.writeByte(staticContentType - 15);
    }
    writeString(out, 'application/grpc');
    this.#contentTypeIndexed = true;
  }

  #writeStatus(out: FrameWriter, status: GrpcStatus): void {
    const isOk = status.code === 0 && status.text === '';
    if (isOk && this.#usesDynamicTable && this.#contentTypeIndexed && this.#statusIndexed) {
      out.writeByte(indexedField | (dynamicFirst + 1));
      out.writeByte(indexedField | dynamicFirst);
      return;
    }
    const shouldIndex = isOk && this.#usesDynamicTable;
    this.#statusIndexed ||= shouldIndex;
    out.writeByte(shouldIndex ? literalWithIndexing : literalWithoutIndexing);
    writeString(out, 'grpc-status');
    writeString(out, String(status.code));
    out.writeByte(shouldIndex ? literalWithIndexing : literalWithoutIndexing);
    writeString(out, 'grpc-message');
    writeString(out, status.text);
  }
}

function writeLiteral(out: FrameWriter, [name, value]: ResponseField): void {
  out.writeByte(literalWithoutIndexing);
  writeString(out, name);
  writeString(out, value);
}

/** Writes a length and a string, without Huffman coding. A length from 127 on continues in 7-bit groups (§5.1). */
function writeString(out: FrameWriter, value: string): void {
  let length = value.length;
  if (length < lengthPrefixMax) out.writeByte(length);
  else {
    out.writeByte(lengthPrefixMax);
    for (length -= lengthPrefixMax; length >= 0x80; length >>>= 7) out.writeByte(0x80 | (length & 0x7f));
    out.writeByte(length);
  }
  for (let offset = 0; offset < value.length; offset++) out.writeByte(value.charCodeAt(offset));
}
