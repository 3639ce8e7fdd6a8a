/** The static table (RFC 7541 appendix A) and the dynamic table (§2.3.2, §4) of an HPACK decoder. */

import { headerTableBytesDefault } from '../protocol.ts';
import { HeaderField } from './header-field.ts';

const staticFields: readonly HeaderField[] = [
  [':authority', ''],
  [':method', 'GET'],
  [':method', 'POST'],
  [':path', '/'],
  [':path', '/index.html'],
  [':scheme', 'http'],
  [':scheme', 'https'],
  [':status', '200'],
  [':status', '204'],
  [':status', '206'],
  [':status', '304'],
  [':status', '400'],
  [':status', '404'],
  [':status', '500'],
  ['accept-charset', ''],
  ['accept-encoding', 'gzip, deflate'],
  ...[
    'accept-language',
    'accept-ranges',
    'accept',
    'access-control-allow-origin',
    'age',
    'allow',
    'authorization',
    'cache-control',
    'content-disposition',
    'content-encoding',
    'content-language',
    'content-length',
    'content-location',
    'content-range',
    'content-type',
    'cookie',
    'date',
    'etag',
    'expect',
    'expires',
    'from',
    'host',
    'if-match',
    'if-modified-since',
    'if-none-match',
    'if-range',
    'if-unmodified-since',
    'last-modified',
    'link',
    'location',
    'max-forwards',
    'proxy-authenticate',
    'proxy-authorization',
    'range',
    'referer',
    'refresh',
    'retry-after',
    'server',
    'set-cookie',
    'strict-transport-security',
    'transfer-encoding',
    'user-agent',
    'vary',
    'via',
    'www-authenticate',
  ].map((name): readonly [string, string] => [name, '']),
].map(([name = '', value = '']) => new HeaderField(name, value));

/** The number of empty fields, of 32 bytes each (§4.1), that fit into the table. It is a power of two. */
const entriesMax = headerTableBytesDefault / 32;

export class HeaderTable {
  /** Ring buffer; `#newest` is the index of the newest field. */
  readonly #ring: (HeaderField | undefined)[] = [];
  #newest = 0;
  #count = 0;
  #bytes = 0;
  #bytesMax = headerTableBytesDefault;
  /** Incremented on every change of the table. */
  version = 0;

  /** Looks up an HPACK index, from 1; undefined if unknown. */
  get(index: number): HeaderField | undefined {
    if (index <= staticFields.length) return staticFields[index - 1];
    const age = index - staticFields.length - 1;
    return age < this.#count ? this.#ring[(this.#newest - age) & (entriesMax - 1)] : undefined;
  }

  /** Adds a field and evicts the oldest as needed. A field larger than the table empties it. */
  add(field: HeaderField): void {
    this.version++;
    this.#evict(this.#bytesMax - field.bytes);
    if (field.bytes > this.#bytesMax) return;
    this.#newest = (this.#newest + 1) & (entriesMax - 1);
    this.#ring[this.#newest] = field;
    this.#count++;
    this.#bytes += field.bytes;
  }

  /** Applies the size that the client's encoder chose. Returns false if it exceeds our limit. */
  resize(bytesMax: number): boolean {
    if (bytesMax > headerTableBytesDefault) return false;
    this.version++;
    this.#bytesMax = bytesMax;
    this.#evict(bytesMax);
    return true;
  }

  /** Evicts the oldest fields until the table's size is at most `targetBytes`. */
  #evict(targetBytes: number): void {
    while (this.#count > 0 && this.#bytes > targetBytes) {
      const position = (this.#newest - this.#count + 1) & (entriesMax - 1);
      this.#bytes -= this.#ring[position]?.bytes ?? 0;
      this.#ring[position] = undefined;
      this.#count--;
    }
  }
}
