/**
 * Writes the header blocks of answers in HPACK (RFC 7541 §6). The first answer puts the common fields into the client's table; later ones
 * refer to them by index. Owns what we know of that table. Blocks must be sent in the order in which they are written.
 */
import { FrameWriter } from './frame-writer.ts';
import { flags, frameHeadBytes, framePayloadBytesMax, frameTypes, headerTableBytesDefault } from './words.ts';

/** End of a call: gRPC's code, and its text encoded for a header. */
export interface EndStatus {
  readonly code: number;
  readonly text: string;
}

/** Extra header field of one answer: its lower-case name, and its value. */
export type HeadField = readonly [string, string];

const staticContentType = 31;
const staticStatus = 8;
const staticStatus200 = 0x80 | staticStatus;
/** Index of the newest field in the client's table. */
const dynamicFirst = 62;
/** First octets: a literal that joins the table, a literal that does not, and a table size of zero. */
const literalKept = 0x40;
const literalOnly = 0x00;
const tableSizeZero = 0x20;
const plainLengthMax = 127;
/** The first octet and the two lengths of a literal field. */
const literalOverheadMax = 11;
const okStatus: EndStatus = { code: 0, text: '' };
const endsBlock = flags.endHeaders;
const endsBoth = flags.endHeaders | flags.endStream;

export class AnswerHeads {
  /** We may add fields to the client's table. */
  #keeps = true;
  /** The client must still be told that we leave its table empty. */
  #sizeOwed = false;
  #headKept = false;
  #statusKept = false;

  /** Applies the client's table size. Below the default we leave the table empty, from the next block on. */
  tableSize(bytes: number): void {
    if (bytes >= headerTableBytesDefault || !this.#keeps) return;
    this.#keeps = false;
    this.#sizeOwed = true;
  }

  /** Writes the head of an answer with a body. */
  head(out: FrameWriter, stream: number, field?: HeadField): void {
    const at = this.#begin(out, stream, endsBlock);
    this.#answerHead(out, field);
    out.measured(at);
  }

  /** Writes the status after the body. */
  trailers(out: FrameWriter, stream: number, status: EndStatus): void {
    const at = this.#begin(out, stream, endsBoth);
    this.#status(out, status);
    out.measured(at);
  }

  /** Writes head and status in one block, for a call that ends without a message. */
  headAndTrailers(out: FrameWriter, stream: number, status: EndStatus, field?: HeadField): void {
    const at = this.#begin(out, stream, endsBoth);
    this.#answerHead(out, field);
    this.#status(out, status);
    out.measured(at);
  }

  /** Writes the headers of a response that is not gRPC. They may be of any size: the writer grows as needed. */
  httpStatus(out: FrameWriter, stream: number, status: number, fields: readonly HeadField[] = [], ends = true): void {
    const block = this.#httpBlock(status, fields);
    for (let from = 0; from < block.length; from += framePayloadBytesMax) {
      const to = Math.min(block.length, from + framePayloadBytesMax);
      const frameFlags = (to === block.length ? flags.endHeaders : 0) | (from === 0 && ends ? flags.endStream : 0);
      out.reserve(frameHeadBytes + to - from);
      out.head(to - from, from === 0 ? frameTypes.headers : frameTypes.continuation, frameFlags, stream);
      out.raw(block, from, to);
    }
  }

  #httpBlock(status: number, fields: readonly HeadField[]): Uint8Array {
    const block = new FrameWriter(
      fields.reduce((sum, [name, value]) => sum + name.length + value.length + literalOverheadMax, literalOverheadMax),
    );
    this.#updateTableSize(block);
    block.byte(literalOnly | staticStatus);
    text(block, String(status));
    for (const field of fields) literal(block, field);
    return block.written;
  }

  #updateTableSize(out: FrameWriter): void {
    if (this.#sizeOwed) out.byte(tableSizeZero);
    this.#sizeOwed = false;
  }

  #begin(out: FrameWriter, stream: number, frameFlags: number): number {
    const at = out.length;
    out.head(0, frameTypes.headers, frameFlags, stream);
    this.#updateTableSize(out);
    return at;
  }

  #answerHead(out: FrameWriter, field: HeadField | undefined): void {
    out.byte(staticStatus200);
    this.#contentType(out);
    if (field !== undefined) literal(out, field);
  }

  #contentType(out: FrameWriter): void {
    if (this.#keeps && this.#headKept) {
      out.byte(0x80 | (this.#statusKept ? dynamicFirst + 2 : dynamicFirst));
      return;
    }
    if (this.#keeps) out.byte(literalKept | staticContentType);
    else {
      // Index 31 does not fit into 4 bits.
      out.byte(literalOnly | 15);
      out.byte(staticContentType - 15);
    }
    text(out, 'application/grpc');
    this.#headKept = true;
  }

  #status(out: FrameWriter, status: EndStatus): void {
    const plain = status.code === okStatus.code && status.text === okStatus.text;
    if (plain && this.#keeps && this.#headKept && this.#statusKept) {
      out.byte(0x80 | (dynamicFirst + 1));
      out.byte(0x80 | dynamicFirst);
      return;
    }
    const kept = plain && this.#keeps;
    this.#statusKept ||= kept;
    out.byte(kept ? literalKept : literalOnly);
    text(out, 'grpc-status');
    text(out, String(status.code));
    out.byte(kept ? literalKept : literalOnly);
    text(out, 'grpc-message');
    text(out, status.text);
  }
}

function literal(out: FrameWriter, [name, value]: HeadField): void {
  out.byte(literalOnly);
  text(out, name);
  text(out, value);
}

/** Writes a string without Huffman coding. */
function text(out: FrameWriter, letters: string): void {
  let length = letters.length;
  if (length < plainLengthMax) out.byte(length);
  else {
    out.byte(plainLengthMax);
    for (length -= plainLengthMax; length >= 0x80; length >>>= 7) out.byte(0x80 | (length & 0x7f));
    out.byte(length);
  }
  for (let at = 0; at < letters.length; at++) out.byte(letters.charCodeAt(at));
}
