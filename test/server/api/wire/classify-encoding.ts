/**
 * Classifies bytes by whether all protobuf decoders agree on them. For example, etcd's rejects a varint of more than 64
 * bits, whereas ours truncates it.
 */
import protobuf from 'protobufjs';
import { lookupType } from '../../../../src/server/api/wire/codec.ts';

/** Every decoder accepts `valid` bytes and rejects `malformed` ones. Decoders disagree on `ambiguous` ones. */
export type Encoding = 'valid' | 'malformed' | 'ambiguous';

export function classifyEncoding(typeName: string, bytes: Uint8Array): Encoding {
  return walk(lookupType(typeName), bytes, 0);
}

function walk(type: protobuf.Type, bytes: Uint8Array, depth: number): Encoding {
  let offset = 0;
  while (offset < bytes.length) {
    const tag = readVarint(bytes, offset);
    if (tag === undefined) return classifyBadVarint(bytes, offset);
    offset = tag.end;
    const [number, wireType] = [Math.floor(tag.value / 8), tag.value % 8];
    if (number === 0 || number >= 2 ** 29) return 'malformed';
    // A field with the wrong wire type counts as unknown.
    const known = type.fieldsById[number];
    const field = known !== undefined && wireType === wireTypeOf(known) ? known : undefined;
    if (wireType === 0) {
      const value = readVarint(bytes, offset);
      if (value === undefined) return classifyBadVarint(bytes, offset);
      offset = value.end;
    } else if (wireType === 1 || wireType === 5) {
      offset += wireType === 1 ? 8 : 4;
      if (offset > bytes.length) return 'malformed';
    } else if (wireType === 2) {
      const length = readVarint(bytes, offset);
      if (length === undefined) return classifyBadVarint(bytes, offset);
      offset = length.end + length.value;
      if (length.value >= 2 ** 31) return 'ambiguous';
      if (offset > bytes.length) return 'malformed';
      if (field?.resolvedType instanceof protobuf.Type) {
        if (depth > 100) return 'ambiguous';
        const inner = walk(field.resolvedType, bytes.subarray(length.end, offset), depth + 1);
        if (inner !== 'valid') return inner;
      }
    } else return 'ambiguous';
  }
  return 'valid';
}

/** Every decoder rejects a truncated varint, but some accept one of more than ten bytes. */
function classifyBadVarint(bytes: Uint8Array, offset: number): Encoding {
  return bytes.length - offset < 10 ? 'malformed' : 'ambiguous';
}

function wireTypeOf(field: protobuf.Field): number {
  if (field.repeated && field.packed) return 2;
  if (field.resolvedType instanceof protobuf.Enum) return 0;
  return field.resolvedType !== null || field.type === 'bytes' || field.type === 'string' ? 2 : 0;
}

/** Loses bits beyond 2^53, which no length and no tag has. */
function readVarint(bytes: Uint8Array, from: number): { readonly value: number; readonly end: number } | undefined {
  let value = 0;
  for (let i = 0; i < 10; i++) {
    const byte = bytes[from + i];
    if (byte === undefined) return undefined;
    // More than 64 bits.
    if (i === 9 && byte > 1) return undefined;
    value += (byte & 0x7f) * 2 ** (7 * i);
    if (byte < 0x80) return { value, end: from + i + 1 };
  }
  return undefined;
}
