/**
 * The head of a request: the fields that gRPC needs, checked against HTTP/2's rules (RFC 9113 §8.2, §8.3). Owns a connection's last head,
 * which requests with the same header block share.
 */
import { headerListBytesMax } from '../base/limits.ts';
import { fieldKinds, type HeaderField } from './header-field.ts';
import { type FieldSink, HpackDecoder } from './hpack-decoder.ts';

export class RequestHead implements FieldSink {
  method = '';
  path = '';
  authority: string | undefined;
  contentType: string | undefined;
  grpcTimeout: string | undefined;
  grpcEncoding: string | undefined;
  /** Undefined if the client sent none. */
  contentLength: number | undefined;
  /** Breaks HTTP/2's rules. */
  malformed = false;
  /** Has pseudo-fields, so it is no trailer. */
  pseudo = false;
  #scheme = '';
  #bytes = 0;
  readonly #fields: HeaderField[] = [];

  /** Size by HPACK's rule. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Exceeds our limit. Fields beyond it were dropped. */
  get tooLarge(): boolean {
    return this.#bytes > headerListBytesMax;
  }

  /** Whether it is a request that HTTP/2 allows. */
  get wellFormed(): boolean {
    return !this.malformed && this.method !== '' && this.#scheme !== '' && this.path !== '';
  }

  /** Regular fields, in the order received. */
  get fields(): readonly HeaderField[] {
    return this.#fields;
  }

  /** First value of a regular field. */
  get(name: string): string | undefined {
    for (const field of this.#fields) if (field.name === name) return field.value;
    return undefined;
  }

  field(field: HeaderField): void {
    this.#bytes += field.bytes;
    if (this.tooLarge) return;
    const { kind, value } = field;
    if (kind >= fieldKinds.method && kind <= fieldKinds.authority) {
      this.#pseudoField(kind, value);
      return;
    }
    this.#fields.push(field);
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

  /** Each occurs once, before all others. Only `:authority` may be empty. */
  #pseudoField(kind: number, value: string): void {
    this.pseudo = true;
    if (this.#fields.length > 0) this.malformed = true;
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

export class HeadReader {
  readonly #decoder = new HpackDecoder();
  /** Last block, kept if reading it again gives the same head. */
  #lastBlock = Buffer.allocUnsafe(0);
  #lastVersion = -1;
  #last: RequestHead | undefined;

  /** Several requests may share the returned head. Throws a `ConnectionFault`. */
  read(bytes: Uint8Array, from: number, to: number): RequestHead {
    if (this.#last !== undefined && this.#isLast(bytes, from, to)) return this.#last;
    const before = this.#decoder.version;
    const head = new RequestHead();
    this.#decoder.read(bytes, from, to, head);
    if (this.#decoder.version === before && to - from <= rememberedBytesMax) {
      this.#lastBlock = Buffer.from(bytes.subarray(from, to));
      this.#lastVersion = before;
      this.#last = head;
    }
    return head;
  }

  #isLast(bytes: Uint8Array, from: number, to: number): boolean {
    const block = this.#lastBlock;
    if (block.length !== to - from || this.#lastVersion !== this.#decoder.version) return false;
    for (let at = 0; at < block.length; at++) if (block[at] !== bytes[from + at]) return false;
    return true;
  }
}

/** Longer blocks are not remembered, as they rarely repeat. */
const rememberedBytesMax = 128;
