/** Navigates well-formed JSON text by offset, and builds values only on demand. */

type ValueKind = 'object' | 'array' | 'string' | 'number' | 'bool' | 'null';

export class JsonText {
  readonly #text: string;
  readonly #ends = new Map<number, number>();

  constructor(text: string) {
    this.#text = text;
  }

  skipWhitespace(offset: number): number {
    if (this.#text.charCodeAt(offset) > 0x20) return offset;
    spaces.lastIndex = offset;
    return offset + (spaces.exec(this.#text)?.[0].length ?? 0);
  }

  kind(offset: number): ValueKind {
    switch (this.#text[offset]) {
      case '{':
        return 'object';
      case '[':
        return 'array';
      case '"':
        return 'string';
      case 't':
      case 'f':
        return 'bool';
      case 'n':
        return 'null';
      default:
        return 'number';
    }
  }

  /** The text of a literal or number, or of a string without its quotes. */
  raw(offset: number): string {
    const end = this.#end(offset);
    return this.#text[offset] === '"' ? this.#text.slice(offset + 1, end - 1) : this.#text.slice(offset, end);
  }

  string(offset: number): string {
    const raw = this.raw(offset);
    // Replace unpaired surrogates with U+FFFD, as Go's encoding/json does.
    return raw.includes('\\') ? String(JSON.parse(`"${raw}"`)).toWellFormed() : raw;
  }

  /** Names of an object's members, and the starts of their values. */
  *members(offset: number): Generator<readonly [string, number]> {
    for (let key = this.skipWhitespace(offset + 1); this.#text[key] === '"';) {
      const start = this.#next(key);
      yield [this.string(key), start];
      key = this.#next(start);
    }
  }

  /** The token that errors quote: a literal, a number, a string with its quotes, or a bracket. */
  token(offset: number): string {
    const kind = this.kind(offset);
    return this.#text.slice(offset, kind === 'object' || kind === 'array' ? offset + 1 : this.#end(offset));
  }

  /** `line 1:8`, counted from the start of the value. */
  position(offset: number): string {
    let [line, column] = [1, 1];
    for (let before = this.skipWhitespace(0); before < offset; before++) {
      const code = this.#text.charCodeAt(before);
      if (code === 0x0a) {
        line++;
        column = 1;
      } else if (code < 0xdc00 || code > 0xdfff) column++;
    }
    return `line ${line}:${column}`;
  }

  /** Starts of an array's items. */
  *items(offset: number): Generator<number> {
    const first = this.skipWhitespace(offset + 1);
    if (this.#text[first] === ']') return;
    for (let item = first; ; item = this.#next(item)) {
      yield item;
      if (this.#text[this.skipWhitespace(this.#end(item))] === ']') return;
    }
  }

  /** Skips the value or key at `offset` and the comma or colon after it. */
  #next(offset: number): number {
    return this.skipWhitespace(this.skipWhitespace(this.#end(offset)) + 1);
  }

  /** End of the value that starts at `offset`. */
  #end(offset: number): number {
    const first = this.#text[offset];
    if (first === '"') return this.#stringEnd(offset);
    if (first !== '{' && first !== '[') {
      literalOrNumber.lastIndex = offset;
      return offset + (literalOrNumber.exec(this.#text)?.[0].length ?? 0);
    }
    return this.#ends.get(offset) ?? this.#compositeEnd(offset);
  }

  #compositeEnd(offset: number): number {
    const open: number[] = [];
    for (let end = offset; ; end++) {
      const char = this.#text[end];
      if (char === '"') end = this.#stringEnd(end) - 1;
      else if (char === '{' || char === '[') {
        const cached = this.#ends.get(end);
        if (cached === undefined) open.push(end);
        else end = cached - 1;
      } else if (char === '}' || char === ']') {
        const start = open.pop() ?? offset;
        if (end - start > rescanCharsMax) this.#ends.set(start, end + 1);
        if (open.length === 0) return end + 1;
      }
    }
  }

  #stringEnd(offset: number): number {
    let end = this.#text.indexOf('"', offset + 1);
    while (this.#isEscaped(end)) end = this.#text.indexOf('"', end + 1);
    return end + 1;
  }

  /** Whether an odd number of backslashes precedes the character at `offset`. */
  #isEscaped(offset: number): boolean {
    let before = offset;
    while (this.#text[before - 1] === '\\') before--;
    return (offset - before) % 2 === 1;
  }
}

const spaces = /[ \t\r\n]*/y;
const literalOrNumber = /[-+.\w]*/y;
/** The ends of longer objects and arrays are cached, so that deep nesting does not cause repeated scans. */
const rescanCharsMax = 64;
