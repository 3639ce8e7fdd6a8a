/**
 * Encodes a large response as JSON incrementally. The text equals that of `protobufToJson`, but comes in parts of
 * bounded size.
 *
 * The input is a list of `Piece`s: encoded protobuf fields, a list of key-values (`found`), a nested message
 * (`pieces`), or a list of messages that are built on demand (`build`). A run is a slice of consecutive protobuf fields
 * with the same number.
 */
import protobuf from 'protobufjs';
import { asBuffer } from '../../../../base/bytes.ts';
import { responsePartBytes } from '../../../../base/limits.ts';
import type { KeyVersion } from '../../../../core/store/mvcc/memory/key-version.ts';
import type { LargeResponse, Piece } from '../../wire/encode/large-response.ts';
import { protobufToJson } from './encode.ts';
import type { JsonField, JsonMessage } from './schema.ts';

/** Bytes encoded as base64 at a time. A multiple of three needs no padding. */
const base64ChunkBytes = 3 * 2 ** 14;
/** Bytes of a list that are decoded at once. */
const runBytesMax = 8 * 1024;

export function* encodeJsonParts(message: JsonMessage, response: LargeResponse): Generator<string> {
  let part = '';
  for (const text of encodePieces(message, response.pieces)) {
    part += text;
    if (part.length < responsePartBytes) continue;
    yield part;
    part = '';
  }
  if (part !== '') yield part;
}

function* encodePieces(message: JsonMessage, pieces: readonly Piece[]): Generator<string> {
  yield '{';
  let comma = '';
  for (let index = 0; index < pieces.length;) {
    const piece = pieces[index] as Piece;
    index++;
    if (piece instanceof Uint8Array) {
      let isEmpty = true;
      for (const members of encodeMembers(message, piece)) {
        yield isEmpty ? `${comma}${members}` : members;
        isEmpty = false;
      }
      if (isEmpty) continue;
    } else {
      if (('found' in piece && piece.found.versions.length === 0) || ('build' in piece && piece.count === 0)) continue;
      const field = findField(message, piece.field);
      yield `${comma}"${field.name}":${field.repeated ? '[' : ''}`;
      if ('found' in piece) yield* encodeKeyValues(piece.found.versions, piece.found.withValues);
      else if ('build' in piece) {
        for (let i = 0; i < piece.count; i++) {
          if (i > 0) yield ',';
          yield* encodePieces(field.message(), piece.build(i));
        }
      } else {
        yield* encodePieces(field.message(), piece.pieces);
        // Following pieces of the same field belong to the same list.
        for (; field.repeated; index++) {
          const next = pieces[index];
          if (next === undefined || !('pieces' in next) || next.field !== piece.field) break;
          yield ',';
          yield* encodePieces(field.message(), next.pieces);
        }
      }
      if (field.repeated) yield ']';
    }
    comma = ',';
  }
  yield '}';
}

/** Yields the JSON members for encoded fields, as non-empty strings. Long lists are decoded one run at a time. */
function* encodeMembers(message: JsonMessage, bytes: Uint8Array): Generator<string> {
  if (bytes.length <= runBytesMax) {
    const members = protobufToJson(message, bytes).slice(1, -1);
    if (members !== '') yield members;
    return;
  }
  /** The last field written, and its pending closing bracket. */
  let last: { readonly field: number; readonly end: string } | undefined;
  for (const { field, run } of splitRuns(bytes)) {
    const member = protobufToJson(message, run).slice(1, -1);
    if (member === '') continue;
    const end = member.endsWith(']') ? ']' : '';
    const open = member.slice(0, member.length - end.length);
    if (last === undefined) yield open;
    else yield field === last.field ? `,${open.slice(open.indexOf('[') + 1)}` : `${last.end},${open}`;
    last = { field, end };
  }
  if (last?.end === ']') yield last.end;
}

/** Splits a message where the field number changes, and between the items of a long list. */
function* splitRuns(bytes: Uint8Array): Generator<{ readonly field: number; readonly run: Uint8Array }> {
  const reader = protobuf.Reader.create(asBuffer(bytes));
  let [from, field] = [0, 0];
  while (reader.pos < reader.len) {
    const offset = reader.pos;
    const tag = reader.uint32();
    reader.skipType(tag & 7);
    if (offset > from && (tag >>> 3 !== field || offset - from >= runBytesMax)) {
      yield { field, run: bytes.subarray(from, offset) };
      from = offset;
    }
    field = tag >>> 3;
  }
  yield { field, run: bytes.subarray(from) };
}

function findField({ type, fields }: JsonMessage, number: number): JsonField {
  const name = type.fieldsById[number]?.name;
  const field = fields.find(({ property }) => property === name);
  if (field === undefined) throw new Error(`${type.fullName} has no field ${number}`);
  return field;
}

function* encodeKeyValues(versions: Iterable<KeyVersion>, withValues: boolean): Generator<string> {
  let separator = '{';
  for (const kv of versions) {
    const { createRevision, modRevision, version, lease } = kv;
    const members: string[] = [];
    const addNumber = (name: string, value: number | bigint): void => {
      if (value !== 0 && value !== 0n) members.push(`"${name}":"${value}"`);
    };
    if (kv.keyLength > 0) members.push(`"key":"${kv.keyBytes.toString('base64')}"`);
    addNumber('create_revision', createRevision);
    addNumber('mod_revision', modRevision);
    addNumber('version', version);
    yield separator + members.join(',');
    const hasValue = withValues && kv.valueLength > 0;
    if (hasValue) {
      const value = kv.valueBytes;
      yield `${members.length > 0 ? ',' : ''}"value":"`;
      for (let offset = 0; offset < value.length; offset += base64ChunkBytes) {
        yield value.toString('base64', offset, offset + base64ChunkBytes);
      }
      yield '"';
    }
    if (lease !== 0n) yield `${members.length > 0 || hasValue ? ',' : ''}"lease":"${lease}"`;
    separator = '},{';
  }
  yield '}';
}
