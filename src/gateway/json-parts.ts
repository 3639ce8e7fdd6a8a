/** Makes the JSON of a long answer while it is sent: the same text as `json-write.ts`, in parts of limited size. */
import protobuf from 'protobufjs';
import { asBuffer } from '../base/bytes.ts';
import { answerPartBytes } from '../base/limits.ts';
import type { KeyVersion } from '../state/key-version.ts';
import type { LongAnswer, Piece } from '../wire/long-answer.ts';
import type { JsonField, JsonMessage } from './json-fields.ts';
import { messageJson } from './json-write.ts';

/** Bytes of a value encoded as base64 at once: whole groups of three. */
const base64Bytes = 3 * 2 ** 14;
/** Bytes of a list that are decoded at once. */
const runBytesMax = 8 * 1024;

export function* jsonParts(message: JsonMessage, answer: LongAnswer): Generator<string> {
  let part = '';
  for (const text of textsOf(message, answer.pieces)) {
    part += text;
    if (part.length < answerPartBytes) continue;
    yield part;
    part = '';
  }
  if (part !== '') yield part;
}

function* textsOf(message: JsonMessage, pieces: readonly Piece[]): Generator<string> {
  yield '{';
  let comma = '';
  for (let at = 0; at < pieces.length; ) {
    const piece = pieces[at] as Piece;
    at++;
    if (piece instanceof Uint8Array) {
      let isEmpty = true;
      for (const members of membersOf(message, piece)) {
        yield isEmpty ? `${comma}${members}` : members;
        isEmpty = false;
      }
      if (isEmpty) continue;
    } else {
      if (('found' in piece && piece.found.versions.length === 0) || ('made' in piece && piece.count === 0)) continue;
      const field = fieldOf(message, piece.field);
      yield `${comma}"${field.name}":${field.repeated ? '[' : ''}`;
      if ('found' in piece) yield* keyValues(piece.found.versions, piece.found.withValues);
      else if ('made' in piece) {
        for (let i = 0; i < piece.count; i++) {
          if (i > 0) yield ',';
          yield* textsOf(field.message(), piece.made(i));
        }
      } else {
        yield* textsOf(field.message(), piece.pieces);
        // Following pieces of the same field belong to the same list.
        for (; field.repeated; at++) {
          const next = pieces[at];
          if (next === undefined || !('pieces' in next) || next.field !== piece.field) break;
          yield ',';
          yield* textsOf(field.message(), next.pieces);
        }
      }
      if (field.repeated) yield ']';
    }
    comma = ',';
  }
  yield '}';
}

/** The members of encoded fields, in texts that are not empty. Long lists among them are decoded a run at a time. */
function* membersOf(message: JsonMessage, bytes: Uint8Array): Generator<string> {
  if (bytes.length <= runBytesMax) {
    const members = messageJson(message, bytes).slice(1, -1);
    if (members !== '') yield members;
    return;
  }
  /** The last field that was written, and what is left to write of it. */
  let last: { readonly field: number; readonly end: string } | undefined;
  for (const { field, run } of runsOf(bytes)) {
    const member = messageJson(message, run).slice(1, -1);
    if (member === '') continue;
    const end = member.endsWith(']') ? ']' : '';
    const open = member.slice(0, member.length - end.length);
    if (last === undefined) yield open;
    else yield field === last.field ? `,${open.slice(open.indexOf('[') + 1)}` : `${last.end},${open}`;
    last = { field, end };
  }
  if (last?.end === ']') yield last.end;
}

/** Cuts a message where its field changes, and between the items of a long list. */
function* runsOf(bytes: Uint8Array): Generator<{ readonly field: number; readonly run: Uint8Array }> {
  const reader = protobuf.Reader.create(asBuffer(bytes));
  let [from, field] = [0, 0];
  while (reader.pos < reader.len) {
    const at = reader.pos;
    const tag = reader.uint32();
    reader.skipType(tag & 7);
    if (at > from && (tag >>> 3 !== field || at - from >= runBytesMax)) {
      yield { field, run: bytes.subarray(from, at) };
      from = at;
    }
    field = tag >>> 3;
  }
  yield { field, run: bytes.subarray(from) };
}

function fieldOf({ type, fields }: JsonMessage, number: number): JsonField {
  const name = type.fieldsById[number]?.name;
  const field = fields.find(({ property }) => property === name);
  if (field === undefined) throw new Error(`${type.fullName} has no field ${number}`);
  return field;
}

function* keyValues(versions: Iterable<KeyVersion>, withValues: boolean): Generator<string> {
  let before = '{';
  for (const each of versions) {
    const { createRevision, modRevision, version, lease } = each;
    const members: string[] = [];
    const number = (name: string, value: number | bigint): void => {
      if (value !== 0 && value !== 0n) members.push(`"${name}":"${value}"`);
    };
    if (each.keyLength > 0) members.push(`"key":"${each.keyBytes.toString('base64')}"`);
    number('create_revision', createRevision);
    number('mod_revision', modRevision);
    number('version', version);
    yield before + members.join(',');
    if (withValues && each.valueLength > 0) {
      const value = each.valueBytes;
      yield `${members.length > 0 ? ',' : ''}"value":"`;
      for (let at = 0; at < value.length; at += base64Bytes) yield value.toString('base64', at, at + base64Bytes);
      yield '"';
      members.push('');
    }
    if (lease !== 0n) yield `${members.length > 0 ? ',' : ''}"lease":"${lease}"`;
    before = '},{';
  }
  yield '}';
}
