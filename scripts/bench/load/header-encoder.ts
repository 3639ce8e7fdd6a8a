/**
 * Encodes the header blocks of gRPC requests. As in real clients, a field enters the dynamic table when first sent, and takes one byte
 * afterwards.
 */

/** Indices of RFC 7541's static table. */
const methodPost = 3;
const schemeHttp = 6;
const names: ReadonlyMap<string, number> = new Map([
  [':authority', 1],
  [':path', 4],
  ['content-type', 31],
  ['user-agent', 58],
]);
const dynamicFrom = 62;

/** The header blocks of one connection. */
export class HeaderEncoder {
  readonly #common: readonly (readonly [name: string, value: string])[];
  /** The server's dynamic table, oldest first. */
  readonly #inserted: string[] = [];
  readonly #blocks = new Map<string, Buffer>();

  constructor(authority: string) {
    this.#common = [
      [':authority', authority],
      ['content-type', 'application/grpc'],
      ['user-agent', 'leasehold-bench'],
      ['te', 'trailers'],
    ];
  }

  /** The next header block. It must be sent, in the order of the calls. */
  next(path: string): Buffer {
    const cached = this.#blocks.get(path);
    if (cached !== undefined) return cached;
    const fields = [[':path', path] as const, ...this.#common];
    const isNew = fields.map(([name, value]) => !this.#inserted.includes(`${name}: ${value}`));
    // A new entry shifts every index.
    this.#blocks.clear();
    const bytes: number[] = [0x80 | methodPost, 0x80 | schemeHttp];
    for (const [name, value] of fields) this.#append(bytes, name, value);
    if (!isNew.includes(true)) this.#blocks.set(path, Buffer.from(bytes));
    return Buffer.from(bytes);
  }

  #append(bytes: number[], name: string, value: string): void {
    const field = `${name}: ${value}`;
    const position = this.#inserted.indexOf(field);
    if (position >= 0) {
      bytes.push(0x80 | (dynamicFrom + this.#inserted.length - 1 - position));
      return;
    }
    this.#inserted.push(field);
    const index = names.get(name) ?? 0;
    bytes.push(0x40 | index);
    for (const text of index === 0 ? [name, value] : [value]) bytes.push(text.length, ...Buffer.from(text, 'latin1'));
  }
}
