/**
 * Collects and validates the headers of a request (RFC 9113 §8.2, §8.3). Consecutive requests with an identical header
 * block share one `RequestHeaders` object.
 */
import { headerListBytesMax } from '../../base/limits.ts';
import { type FieldSink, HpackDecoder } from './hpack/decoder.ts';
import { fieldKinds, type HeaderField } from './hpack/header-field.ts';

/** Longer blocks are not cached, because they rarely repeat. */
const cachedBlockBytesMax = 128;

export class RequestHeaders implements FieldSink {
  method = '';
  path = '';
  authority: string | undefined;
  contentType: string | undefined;
  grpcTimeout: string | undefined;
  grpcEncoding: string | undefined;
  /** Undefined if the client sent none. */
  contentLength: number | undefined;
  malformed = false;
  /** Trailers must not have pseudo-header fields. */
  hasPseudoFields = false;
  /** The header list size, as HPACK counts it. */
  listBytes = 0;
  /** Regular fields, in the order received. */
  readonly fields: HeaderField[] = [];
  #scheme = '';

  /** The header list exceeds our limit. Fields beyond the limit were dropped. */
  get tooLarge(): boolean {
    return this.listBytes > headerListBytesMax;
  }

  /** Whether it is a request that HTTP/2 allows. */
  get isValidRequest(): boolean {
    return !this.malformed && this.method !== '' && this.#scheme !== '' && this.path !== '';
  }

  /** First value of a regular field. */
  get(name: string): string | undefined {
    for (const field of this.fields) if (field.name === name) return field.value;
    return undefined;
  }

  onField(field: HeaderField): void {
    this.listBytes += field.bytes;
    if (this.tooLarge) return;
    const { kind, value } = field;
    if (kind >= fieldKinds.method && kind <= fieldKinds.authority) {
      this.#addPseudoField(kind, value);
      return;
    }
    this.fields.push(field);
    switch (kind) {
      case fieldKinds.malformed:
        this.malformed = true;
        break;
      case fieldKinds.contentType:
        this.contentType ??= value;
        break;
      case fieldKinds.grpcTimeout:
        this.grpcTimeout ??= value;
        break;
      case fieldKinds.grpcEncoding:
        this.grpcEncoding ??= value;
        break;
      case fieldKinds.contentLength:
        if (!/^\d{1,15}$/.test(value) || this.contentLength !== undefined) this.malformed = true;
        else this.contentLength = Number(value);
    }
  }

  /** Each pseudo-header field may occur once, before all regular fields. Only `:authority` may be empty. */
  #addPseudoField(kind: number, value: string): void {
    this.hasPseudoFields = true;
    if (this.fields.length > 0) this.malformed = true;
    if (kind === fieldKinds.method) {
      this.malformed ||= this.method !== '' || value === '';
      this.method = value;
    } else if (kind === fieldKinds.scheme) {
      this.malformed ||= this.#scheme !== '' || value === '';
      this.#scheme = value;
    } else if (kind === fieldKinds.path) {
      this.malformed ||= this.path !== '' || value === '';
      this.path = value;
    } else {
      this.malformed ||= this.authority !== undefined;
      this.authority = value;
    }
  }
}

export class RequestHeadersReader {
  readonly #decoder = new HpackDecoder();
  /** The last block that did not change the dynamic table. */
  #lastBlock = Buffer.allocUnsafe(0);
  #lastVersion = -1;
  #last: RequestHeaders | undefined;

  /** Several requests may share the result. Throws a `ConnectionError`. */
  read(bytes: Uint8Array, from: number, to: number): RequestHeaders {
    if (this.#last !== undefined && this.#isCached(bytes, from, to)) return this.#last;
    const before = this.#decoder.version;
    const headers = new RequestHeaders();
    this.#decoder.read(bytes, from, to, headers);
    if (this.#decoder.version === before && to - from <= cachedBlockBytesMax) {
      this.#lastBlock = Buffer.from(bytes.subarray(from, to));
      this.#lastVersion = before;
      this.#last = headers;
    }
    return headers;
  }

  #isCached(bytes: Uint8Array, from: number, to: number): boolean {
    const block = this.#lastBlock;
    if (block.length !== to - from || this.#lastVersion !== this.#decoder.version) return false;
    for (let i = 0; i < block.length; i++) if (block[i] !== bytes[from + i]) return false;
    return true;
  }
}
