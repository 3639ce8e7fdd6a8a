/** Decodes the HPACK header blocks (RFC 7541 §6) of one connection into fields, without interpreting them. */
import { asBuffer, emptyBytes } from '../../../base/bytes.ts';
import { ConnectionError, errorCodes } from '../protocol.ts';
import { HeaderField } from './header-field.ts';
import { HeaderTable } from './header-table.ts';
import { decodeHuffman } from './huffman.ts';

export interface FieldSink {
  onField(field: HeaderField): void;
}

/** Octets of an integer after its first. No valid block needs more. */
const integerOctetsMax = 4;

export class HpackDecoder {
  readonly #table = new HeaderTable();
  #bytes = emptyBytes;
  #offset = 0;
  #end = 0;

  /** While the table version is unchanged, equal blocks decode to equal fields. */
  get version(): number {
    return this.#table.version;
  }

  /** Decodes a complete block. Throws a `ConnectionError`, which leaves the table in an unknown state. */
  read(bytes: Uint8Array, from: number, to: number, sink: FieldSink): void {
    this.#bytes = bytes;
    this.#offset = from;
    this.#end = to;
    // The table's size may change only before the first field (§4.2).
    let isAtStart = true;
    while (this.#offset < to) {
      const octet = bytes[this.#offset] as number;
      // The high bits select an indexed field (1), a literal to index (01), another literal (000) or a table size
      // update (001).
      if (octet >= 0x80) sink.onField(this.#lookup(this.#readInteger(7)));
      else if (octet >= 0x40) {
        const field = this.#readLiteral(6);
        this.#table.add(field);
        sink.onField(field);
      } else if (octet < 0x20) sink.onField(this.#readLiteral(4));
      else {
        if (!isAtStart || !this.#table.resize(this.#readInteger(5))) throw compressionError();
        continue;
      }
      isAtStart = false;
    }
    this.#bytes = emptyBytes;
  }

  #lookup(index: number): HeaderField {
    const field = this.#table.get(index);
    if (field === undefined) throw compressionError();
    return field;
  }

  #readLiteral(prefixBits: number): HeaderField {
    const index = this.#readInteger(prefixBits);
    const name = index === 0 ? this.#readString() : this.#lookup(index).name;
    return new HeaderField(name, this.#readString());
  }

  /** Reads an integer with a prefix of `prefixBits` bits (§5.1). */
  #readInteger(prefixBits: number): number {
    const prefixMask = (1 << prefixBits) - 1;
    let value = this.#readOctet() & prefixMask;
    if (value < prefixMask) return value;
    for (let octets = 0; octets < integerOctetsMax; octets++) {
      const octet = this.#readOctet();
      value += (octet & 0x7f) << (7 * octets);
      if (octet < 0x80) return value;
    }
    throw compressionError();
  }

  /** Reads a string literal (§5.2) as Latin-1. */
  #readString(): string {
    const isHuffman = ((this.#bytes[this.#offset] ?? 0) & 0x80) !== 0;
    const length = this.#readInteger(7);
    const from = this.#offset;
    const to = from + length;
    if (to > this.#end) throw compressionError();
    this.#offset = to;
    const text = isHuffman ? decodeHuffman(this.#bytes, from, to) : asBuffer(this.#bytes).toString('latin1', from, to);
    if (text === undefined) throw compressionError();
    return text;
  }

  #readOctet(): number {
    if (this.#offset >= this.#end) throw compressionError();
    return this.#bytes[this.#offset++] as number;
  }
}

function compressionError(): ConnectionError {
  return new ConnectionError(errorCodes.compression, 'a header block cannot be read');
}
