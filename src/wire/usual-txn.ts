/**
 * Reads the request of a usual txn by hand, as locks, elections and Kubernetes send it: a compare of one key's revision or version, one put
 * or delete if it holds, and a read of one key or nothing if it fails. Any other txn, encoding or mistake is left to protobufjs and
 * `services/txn-check.ts`, so that all are read and refused alike; a property test compares both.
 */
import { asBuffer, emptyBytes } from '../base/bytes.ts';
import { int64From } from '../base/halves.ts';
import { Viewed } from '../base/viewed.ts';
import type { Compare, DeleteRange, Put, Range, Txn } from '../state/command.ts';
import { compareResults, compareTargets } from './convert.ts';
import { bytesType, varintType } from './proto-fields.ts';

/** Numbers of fields. A compare's operand follows its key, by the number of its target. */
const TXN = { compare: 1, success: 2, failure: 3 } as const;
const COMPARE = { result: 1, target: 2, key: 3, operand: 4 } as const;
const OP = { range: 1, put: 2, deleteRange: 3 } as const;
/** Inside an operation: all have a key, only a put has the others. */
const IN_OP = { key: 1, value: 2, lease: 3 } as const;
/** Targets up to this one compare numbers: version, create, mod. */
const numberTargetMax = 2;

/** Undefined unless the txn is such a one, and valid. Keys and value are views of `request`. */
export function usualTxnOf(request: Uint8Array): Txn | undefined {
  const fields = new FieldReader(asBuffer(request));
  const compare = readCompare(fields);
  const write = compare === undefined ? undefined : readWrite(fields);
  if (compare === undefined || write === undefined) return undefined;
  const failure = fields.isAtEnd ? [] : readFailure(fields);
  if (failure === undefined || !fields.isUsual) return undefined;
  return { type: 'txn', compares: [compare], success: [write], failure };
}

function readCompare(fields: FieldReader): Compare | undefined {
  if (!fields.enter(TXN.compare)) return undefined;
  const result = compareResults[fields.number(COMPARE.result)];
  const targetNumber = fields.number(COMPARE.target);
  const target = compareTargets[targetNumber];
  if (result === undefined || target === undefined || targetNumber > numberTargetMax) return undefined;
  const key = fields.key(COMPARE.key);
  const operand = fields.number(COMPARE.operand + targetNumber);
  fields.leave();
  return { target, result, key, rangeEnd: emptyBytes, operand };
}

function readWrite(fields: FieldReader): Put | DeleteRange | undefined {
  if (!fields.enter(TXN.success)) return undefined;
  if (fields.enterLast(OP.put)) {
    const key = fields.key(IN_OP.key);
    const value = fields.bytes(IN_OP.value);
    const lease = fields.int64(IN_OP.lease);
    fields.leave();
    return { type: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
  }
  if (!fields.enterLast(OP.deleteRange)) return undefined;
  const key = fields.key(IN_OP.key);
  fields.leave();
  return { type: 'deleteRange', key, rangeEnd: emptyBytes, prevKv: false };
}

function readFailure(fields: FieldReader): Range[] | undefined {
  if (!fields.enterLast(TXN.failure) || !fields.enterLast(OP.range)) return undefined;
  const key = fields.key(IN_OP.key);
  fields.leave();
  return [
    {
      type: 'range',
      key,
      rangeEnd: emptyBytes,
      limit: 0,
      revision: 0,
      sortOrder: 'none',
      sortTarget: 'key',
      keysOnly: false,
      countOnly: false,
      minModRevision: 0,
      maxModRevision: 0,
      minCreateRevision: 0,
      maxCreateRevision: 0,
    },
  ];
}

/** Takes the fields that it is asked for, in that order. One that is not the next has its default. */
class FieldReader {
  /** Once this is false, what is read means nothing. */
  isUsual = true;
  readonly #request: Viewed;
  #at = 0;
  /** Of the innermost message. */
  #end: number;
  /** The upper half of the last varint. */
  #high = 0;

  constructor(request: Buffer) {
    this.#request = new Viewed(request);
    this.#end = request.length;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#end;
  }

  /** Goes into an inner message. Returns whether it is the next field. */
  enter(field: number): boolean {
    if (!this.#takeTag(field, bytesType)) return false;
    const length = this.#length();
    this.#end = this.#at + length;
    return true;
  }

  /** The same for one that must be the last field. */
  enterLast(field: number): boolean {
    const end = this.#end;
    const isNext = this.enter(field);
    if (this.#end !== end) this.isUsual = false;
    return isNext;
  }

  /** Goes back to the outermost message. No field may be left. */
  leave(): void {
    if (!this.isAtEnd) this.isUsual = false;
    this.#end = this.#request.bytes.length;
  }

  bytes(field: number): Uint8Array {
    const length = this.#takeTag(field, bytesType) ? this.#length() : 0;
    this.#at += length;
    return length === 0 ? emptyBytes : this.#request.part(this.#at - length, this.#at);
  }

  /** The same, not empty. */
  key(field: number): Uint8Array {
    const key = this.bytes(field);
    if (key.length === 0) this.isUsual = false;
    return key;
  }

  int64(field: number): bigint {
    if (!this.#takeTag(field, varintType)) return 0n;
    const low = this.#varint();
    return int64From(this.#high, low);
  }

  /** A safe integer, 0 or more. */
  number(field: number): number {
    return this.#takeTag(field, varintType) ? this.#count() : 0;
  }

  #takeTag(field: number, wireType: number): boolean {
    const isNext = this.#at < this.#end && this.#request.bytes[this.#at] === ((field << 3) | wireType);
    if (isNext) this.#at++;
    return isNext;
  }

  /** Of bytes that are there. */
  #length(): number {
    const length = this.#count();
    if (length <= this.#end - this.#at) return length;
    this.isUsual = false;
    return 0;
  }

  #count(): number {
    const low = this.#varint() >>> 0;
    if (this.#high >>> 21 !== 0) this.isUsual = false;
    return this.#high === 0 ? low : this.#high * 2 ** 32 + low;
  }

  /** Returns the lower half. Only the shortest form of 64 bits is usual. */
  #varint(): number {
    const { bytes } = this.#request;
    let low = 0;
    this.#high = 0;
    for (let shift = 0; shift < 64 && this.#at < this.#end; shift += 7) {
      const byte = bytes[this.#at++] as number;
      if (shift < 32) low |= (byte & 0x7f) << shift;
      if (shift >= 28) this.#high |= shift === 28 ? (byte & 0x7f) >>> 4 : (byte & 0x7f) << (shift - 32);
      if (byte >= 0x80) continue;
      if ((shift > 0 && byte === 0) || (shift === 63 && byte > 1)) break;
      return low;
    }
    this.isUsual = false;
    return 0;
  }
}
