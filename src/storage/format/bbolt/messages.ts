/**
 * Encodes and decodes the simple protobuf messages in etcd's files, without a schema. A message is an array whose
 * element `i` is the field with number `i + 1`.
 */

import {
  bigIntFieldSize,
  bytesFieldSize,
  bytesType,
  lengthFieldSize,
  numberFieldSize,
  putBigIntField,
  putBytesField,
  putLength,
  putNumberField,
  varintType,
} from '../../../base/binary/protobuf.ts';
import { emptyBytes } from '../../../base/bytes.ts';

type Field = bigint | number | Uint8Array;

/** The sizes of the other wire types, which have a fixed width. */
const fixedBytesByType: Partial<Record<number, number>> = { 1: 8, 5: 4 };

/** Numbers the fields from 1, and omits those that are zero or empty. */
export function encodeMessage(fields: readonly Field[]): Buffer {
  const bytes = Buffer.allocUnsafe(fields.reduce((size: number, field) => size + fieldSize(field), 0));
  let offset = 0;
  fields.forEach((field, i) => {
    if (typeof field === 'number') offset = putNumberField(bytes, offset, i + 1, field);
    else if (typeof field === 'bigint') offset = putBigIntField(bytes, offset, i + 1, field);
    else offset = putBytesField(bytes, offset, i + 1, field);
  });
  return bytes;
}

/** The encoded length of a message, from the lengths of its byte fields and the values of its integer fields. */
export function messageLength(byteLengths: readonly number[], integers: readonly (number | bigint)[]): number {
  let length = 0;
  for (const size of byteLengths) length += bytesFieldSize(size);
  for (const number of integers) length += fieldSize(number);
  return length;
}

function fieldSize(field: Field): number {
  if (typeof field === 'number') return numberFieldSize(field);
  return typeof field === 'bigint' ? bigIntFieldSize(field) : bytesFieldSize(field.length);
}

/** Encodes one length-delimited field, even if it is empty. `number` must be below 16. */
export function encodeField(number: number, value: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(lengthFieldSize(value.length));
  bytes.set(value, putLength(bytes, 0, number, value.length));
  return bytes;
}

/** Decodes the fields numbered 1 to `count`. Returns undefined if the message is malformed. */
export function decodeFields(bytes: Buffer, count: number): (Field | undefined)[] | undefined {
  const fields: (Field | undefined)[] = new Array(count).fill(undefined);
  let offset = 0;
  /** Returns a number for values of up to four bytes, and otherwise a bigint. */
  const varint = (): number | bigint => {
    let low = 0;
    for (let i = 0; i < 4; i++) {
      const byte = bytes[offset++] ?? 0;
      low |= (byte & 127) << (7 * i);
      if (byte < 128) return low;
    }
    let all = BigInt(low);
    for (let i = 4; i < 10; i++) {
      const byte = bytes[offset++] ?? 0;
      all |= BigInt(byte & 127) << BigInt(7 * i);
      if (byte < 128) return BigInt.asIntN(64, all);
    }
    // The varint is too long. An offset beyond the end marks the message as malformed.
    offset = bytes.length + 1;
    return 0;
  };
  while (offset < bytes.length) {
    const tag = Number(varint());
    const type = tag & 7;
    const size = type === varintType ? 0 : type === bytesType ? Number(varint()) : fixedBytesByType[type];
    if (size === undefined || size < 0) return undefined;
    const field = type === varintType ? varint() : bytes.subarray(offset, offset + size);
    offset += size;
    const number = Math.floor(tag / 8);
    if (number >= 1 && number <= count) fields[number - 1] = field;
  }
  return offset === bytes.length ? fields : undefined;
}

export function asNumber(field: Field | undefined): number | bigint {
  return field instanceof Uint8Array ? 0 : (field ?? 0);
}

export function asBytes(field: Field | undefined): Uint8Array {
  return field instanceof Uint8Array ? field : emptyBytes;
}
