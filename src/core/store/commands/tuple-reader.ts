/**
 * Decodes a tuple (a msgpack array) value by value, and checks each type and length. It accepts only the forms that
 * `msgpack.ts` writes. msgpackr's decoder does not fit here: it cannot pause within a large transaction, and it builds
 * any value before that can be checked.
 */

import { BufferView } from '../../../base/binary/buffer-view.ts';
import { int64From, uint64From } from '../../../base/binary/int64.ts';
import { asBuffer } from '../../../base/bytes.ts';

/** Thrown for invalid encodings. The codec catches it and returns an error value for input from peers. */
export class MalformedCommand extends Error {
  override readonly name = 'MalformedCommand';
}

const noBytes = Buffer.alloc(0);

/** The first byte of a msgpack value gives its type. The number in a name is the bits of the value or of its length. */
const TYPE = {
  bin8: 0xc4,
  bin16: 0xc5,
  bin32: 0xc6,
  float64: 0xcb,
  uint8: 0xcc,
  uint16: 0xcd,
  uint32: 0xce,
  uint64: 0xcf,
  int8: 0xd0,
  int16: 0xd1,
  int32: 0xd2,
  int64: 0xd3,
  str8: 0xd9,
  str16: 0xda,
  str32: 0xdb,
  array16: 0xdc,
  array32: 0xdd,
} as const;

/** A read position in untrusted bytes. */
export class Cursor extends BufferView {
  at = 0;
  /** Reads stay below this offset. */
  end: number;

  /** The last key read, and its offset. */
  #key: Uint8Array = noBytes;
  #keyStart = 0;

  constructor(bytes: Uint8Array) {
    super(asBuffer(bytes));
    this.end = bytes.length;
  }

  /** Consumes `count` bytes and returns their offset. Throws if the input is too short. */
  take(count: number): number {
    const { at } = this;
    if (count > this.end - at) throw new MalformedCommand('unexpected end of input');
    this.at = at + count;
    return at;
  }

  /**
   * Returns a view of the key in [start, at). A txn often names a key twice, in a compare and in a put. If the bytes
   * equal those of the last key, that view is returned again. This saves an allocation, and lets `trySinglePut`
   * compare the two keys with `===`.
   */
  keyFrom(start: number): Uint8Array {
    const { view, at } = this;
    const shift = this.#keyStart - start;
    let end = at;
    // Compare backwards, because keys usually differ near the end.
    if (at - start === this.#key.length) {
      while (end - start >= 4 && view.getInt32(end - 4) === view.getInt32(end - 4 + shift)) end -= 4;
      while (end > start && view.getInt8(end - 1) === view.getInt8(end - 1 + shift)) end--;
      if (end === start) return this.#key;
    }
    this.#key = this.subarray(start, at);
    this.#keyStart = start;
    return this.#key;
  }

  finish(): void {
    if (this.at !== this.end) throw new MalformedCommand('trailing bytes after the last field');
  }
}

/** Reads the values of one tuple in order. Read a nested tuple to its end before the next value. */
export class TupleReader {
  readonly #cursor: Cursor;
  #remaining: number;

  constructor(cursor: Cursor) {
    this.#cursor = cursor;
    this.#remaining = readTupleLength(cursor);
  }

  /** Opens the next value, which must be a nested tuple. */
  inner(): TupleReader {
    this.#consumeField();
    return new TupleReader(this.#cursor);
  }

  end(): void {
    if (this.#remaining > 0) throw new MalformedCommand('too many fields');
  }

  get done(): boolean {
    return this.#remaining === 0;
  }

  /** Calls `read` until this tuple has no values left. */
  rest<T>(read: (fields: TupleReader) => T): T[] {
    const items: T[] = [];
    while (this.#remaining > 0) items.push(read(this));
    return items;
  }

  /** Reads a safe integer. */
  int(): number {
    this.#consumeField();
    const cursor = this.#cursor;
    const first = cursor.bytes[cursor.take(1)] as number;
    // A number up to 127 is its own first byte.
    return first < 0x80 ? first : readLongNumber(cursor, first);
  }

  /** Reads a safe integer that is not negative. */
  count(): number {
    const value = this.int();
    if (value < 0) throw new MalformedCommand('a count is expected');
    return value;
  }

  /** Reads a bit set of `bits` flags. */
  flags(bits: number): number {
    const value = this.count();
    if (value >= 1 << bits) throw new MalformedCommand('unknown flags');
    return value;
  }

  uint64(): bigint {
    const value = this.#bigint();
    if (value < 0n) throw new MalformedCommand('a uint64 is expected');
    return value;
  }

  int64(): bigint {
    const value = this.#bigint();
    if (value > INT64_MAX) throw new MalformedCommand('an int64 is expected');
    return value;
  }

  /** Reads a binary value without copying it. */
  bytes(): Uint8Array {
    const start = this.#takeBytes();
    const cursor = this.#cursor;
    return start === cursor.at ? noBytes : cursor.subarray(start, cursor.at);
  }

  /** Like `bytes`, but returns the same view for a repeated key. */
  key(): Uint8Array {
    return this.#cursor.keyFrom(this.#takeBytes());
  }

  /** Consumes a binary value and returns the offset of its contents. */
  #takeBytes(): number {
    this.#consumeField();
    const cursor = this.#cursor;
    const first = cursor.bytes[cursor.take(1)] as number;
    const { view } = cursor;
    let length: number;
    if (first === TYPE.bin8) length = view.getUint8(cursor.take(1));
    else if (first === TYPE.bin16) length = view.getUint16(cursor.take(2));
    else if (first === TYPE.bin32) length = view.getUint32(cursor.take(4));
    else throw new MalformedCommand('bytes are expected');
    return cursor.take(length);
  }

  text(): string {
    this.#consumeField();
    const cursor = this.#cursor;
    const first = cursor.bytes[cursor.take(1)] as number;
    const { view } = cursor;
    let length: number;
    // The first byte of a short string contains its length.
    if (first >= 0xa0 && first <= 0xbf) length = first & 0x1f;
    else if (first === TYPE.str8) length = view.getUint8(cursor.take(1));
    else if (first === TYPE.str16) length = view.getUint16(cursor.take(2));
    else if (first === TYPE.str32) length = view.getUint32(cursor.take(4));
    else throw new MalformedCommand('a string is expected');
    const start = cursor.take(length);
    return cursor.bytes.toString('utf8', start, start + length);
  }

  /** Reads a compare's operand, whose type only its first byte tells. */
  scalar(): number | bigint | Uint8Array {
    const { bytes, at, end } = this.#cursor;
    const first = at < end ? (bytes[at] as number) : 0;
    if (first === TYPE.uint64 || first === TYPE.int64) return this.#bigint();
    return first >= TYPE.bin8 && first <= TYPE.bin32 ? this.bytes() : this.int();
  }

  /** Reads an index into `choices`. */
  choice<T>(choices: readonly T[]): T {
    const chosen = choices[this.count()];
    if (chosen === undefined) throw new MalformedCommand('an unknown choice');
    return chosen;
  }

  /** Reads a tuple of tuples, decoding each with `read`. */
  list<T>(read: (fields: TupleReader) => T): T[] {
    const list = this.inner();
    if (list.done) return [];
    // Most lists have one item, and pushing to an empty array would allocate capacity for 17.
    const items = [list.#item(read)];
    while (!list.done) items.push(list.#item(read));
    return items;
  }

  #item<T>(read: (fields: TupleReader) => T): T {
    const inner = this.inner();
    const item = read(inner);
    inner.end();
    return item;
  }

  #bigint(): bigint {
    this.#consumeField();
    const cursor = this.#cursor;
    const first = cursor.bytes[cursor.take(1)] as number;
    if (first !== TYPE.int64 && first !== TYPE.uint64) throw new MalformedCommand('an id is expected');
    const at = cursor.take(8);
    const hi = cursor.view.getInt32(at);
    const lo = cursor.view.getInt32(at + 4);
    return first === TYPE.int64 ? int64From(hi, lo) : uint64From(hi, lo);
  }

  #consumeField(): void {
    if (this.#remaining <= 0) throw new MalformedCommand('a field is missing');
    this.#remaining -= 1;
  }
}

/** Decodes the tuple that fills `bytes` with `read`. Returns undefined if it is malformed. */
export function decodeTuple<T>(bytes: Uint8Array, read: (fields: TupleReader) => T): T | undefined {
  try {
    const cursor = new Cursor(bytes);
    const fields = new TupleReader(cursor);
    const decoded = read(fields);
    fields.end();
    cursor.finish();
    return decoded;
  } catch {
    // Any error counts, because no input from a peer or a damaged record may stop the member.
    return undefined;
  }
}

const INT64_MAX = 2n ** 63n - 1n;

function readTupleLength(cursor: Cursor): number {
  const first = cursor.bytes[cursor.take(1)] as number;
  // The first byte of a short array contains its length.
  if (first >= 0x90 && first <= 0x9f) return first & 0x0f;
  if (first === TYPE.array16) return cursor.view.getUint16(cursor.take(2));
  if (first === TYPE.array32) return cursor.view.getUint32(cursor.take(4));
  throw new MalformedCommand('a tuple is expected');
}

/** Reads a negative or multi-byte number. Large numbers are encoded as doubles. */
function readLongNumber(cursor: Cursor, first: number): number {
  const { view } = cursor;
  // A number from -32 to -1 is a single signed byte.
  if (first >= 0xe0) return first - 0x100;
  switch (first) {
    case TYPE.uint8:
      return view.getUint8(cursor.take(1));
    case TYPE.uint16:
      return view.getUint16(cursor.take(2));
    case TYPE.uint32:
      return view.getUint32(cursor.take(4));
    case TYPE.int8:
      return view.getInt8(cursor.take(1));
    case TYPE.int16:
      return view.getInt16(cursor.take(2));
    case TYPE.int32:
      return view.getInt32(cursor.take(4));
    case TYPE.float64: {
      const value = view.getFloat64(cursor.take(8));
      if (Number.isSafeInteger(value)) return value;
      throw new MalformedCommand('a number is expected');
    }
    default:
      throw new MalformedCommand('a number is expected');
  }
}
