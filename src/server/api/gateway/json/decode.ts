/**
 * Converts JSON to protobuf like etcd's gateway (protojson), with the same error texts. Field names may use either
 * spelling, unknown names are ignored, integers are exact and may be quoted, enums are names or numbers, and null means
 * unset. As in etcd 3.4 and 3.5, bytes may be a list of numbers and a field may occur twice. The input has passed
 * `JsonScanner`, so it has no syntax errors.
 */
import { messageDepthMax } from '../../../../base/limits.ts';
import { rpcError } from '../../wire/errors.ts';
import { toInt64 } from '../../wire/int64.ts';
import type { JsonField, JsonMessage } from './schema.ts';
import { JsonText } from './text.ts';

/** The JSON does not match the message type. The error text is sent to the client. */
export class JsonError extends Error {
  override readonly name = 'JsonError';
}

/** Input of protobufjs's encoder. */
type MessageObject = Record<string, unknown>;

/** Throws a `JsonError`, or `tooManyOps` for a txn that is nested too deeply. */
export function jsonToProtobuf(message: JsonMessage, json: Buffer): Uint8Array {
  const text = new JsonText(json.toString());
  const start = text.skipWhitespace(0);
  const object = text.kind(start) === 'null' ? {} : readMessage(message, text, start, 0);
  return message.type.encode(object).finish();
}

function readMessage(message: JsonMessage, text: JsonText, offset: number, depth: number): MessageObject {
  if (depth > messageDepthMax) throw rpcError('tooManyOps');
  if (text.kind(offset) !== 'object') throw unexpectedTokenError(text, offset);
  const object: MessageObject = {};
  for (const [name, value] of text.members(offset)) {
    const field = message.byName.get(name);
    if (field === undefined || text.kind(value) === 'null') continue;
    const parsed = field.repeated ? readList(field, text, value, depth) : readValue(field, text, value, depth);
    if (parsed === undefined) continue;
    for (const other of field.oneof ?? []) delete object[other];
    object[field.property] = parsed;
  }
  return object;
}

function readList(field: JsonField, text: JsonText, offset: number, depth: number): unknown[] {
  if (text.kind(offset) !== 'array') throw unexpectedTokenError(text, offset);
  const values = Array.from(text.items(offset), (item) => readValue(field, text, item, depth));
  return values.filter((value) => value !== undefined);
}

/** Undefined for an unknown name of an enum value. */
function readValue(field: JsonField, text: JsonText, offset: number, depth: number): unknown {
  const kind = text.kind(offset);
  switch (field.kind) {
    case 'message':
      return readMessage(field.message(), text, offset, depth + 1);
    case 'bool':
      if (kind !== 'bool') throw invalidValueError(field, text, offset);
      return text.raw(offset) === 'true';
    case 'string':
      if (kind !== 'string') throw invalidValueError(field, text, offset);
      return text.string(offset);
    case 'bytes':
      return readBytes(field, text, offset);
    case 'enum':
      if (kind === 'string') return field.enumNumbers.get(text.string(offset));
      return Number(readInteger(field, text, offset, 'int32'));
    case 'int32':
    case 'uint32':
      return Number(readInteger(field, text, offset, field.kind));
    case 'int64':
    case 'uint64':
      return toInt64(readInteger(field, text, offset, field.kind));
  }
}

function readBytes(field: JsonField, text: JsonText, offset: number): Uint8Array {
  if (text.kind(offset) === 'array') {
    return Uint8Array.from(text.items(offset), (item) => Number(readInteger(field, text, item, 'uint8')));
  }
  const bytes = text.kind(offset) === 'string' ? decodeBase64(text.string(offset)) : undefined;
  if (bytes === undefined) throw invalidValueError(field, text, offset);
  return bytes;
}

const base64Pattern = /^[A-Za-z0-9+/_-]*={0,2}$/;

/** Accepts both alphabets, with or without padding, and ignores line ends. Returns undefined if the text is invalid. */
export function decodeBase64(text: string): Buffer | undefined {
  // `includes` is ten times faster than a regular expression that finds nothing.
  const plain = text.includes('\n') || text.includes('\r') ? text.replace(/[\r\n]/g, '') : text;
  const hasValidLength = plain.endsWith('=') ? plain.length % 4 === 0 : plain.length % 4 !== 1;
  return hasValidLength && base64Pattern.test(plain) ? Buffer.from(plain, 'base64') : undefined;
}

const integerBits = { uint8: 8, int32: 32, uint32: 32, int64: 64, uint64: 64 } as const;

/** Reads a number, with or without quotes. */
function readInteger(field: JsonField, text: JsonText, offset: number, type: keyof typeof integerBits): bigint {
  const kind = text.kind(offset);
  const value = kind === 'number' || kind === 'string' ? parseInteger(text.raw(offset).trim()) : undefined;
  const truncate = type.startsWith('u') ? BigInt.asUintN : BigInt.asIntN;
  if (value === undefined || truncate(integerBits[type], value) !== value) throw invalidValueError(field, text, offset);
  return value;
}

const numberPattern = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([-+]?\d{1,3}))?$/;
/** Longer than any reasonable number, even with trailing zeros. */
const digitsMax = 400;

/** Accepts `1`, `1.0` and `1e2`. Returns undefined if the number is not an integer or is far too large. */
function parseInteger(raw: string): bigint | undefined {
  if (raw === 'null') return 0n;
  const [, sign, whole = '', fraction = '', exponent = '0'] =
    raw.length > digitsMax ? [] : (numberPattern.exec(raw) ?? []);
  if (sign === undefined) return undefined;
  const digits = `${whole}${fraction}`;
  const point = whole.length + Number(exponent);
  if (point > digitsMax || /[1-9]/.test(digits.slice(Math.max(0, point)))) return undefined;
  const value = BigInt(digits.slice(0, Math.max(0, point)).padEnd(point, '0'));
  return sign === '' ? value : -value;
}

/** Most characters of a value that an error quotes. */
const quotedCharsMax = 200;

function invalidValueError(field: JsonField, text: JsonText, offset: number): JsonError {
  const token = text.token(offset).slice(0, quotedCharsMax);
  return new JsonError(
    `proto: (${text.position(offset)}): invalid value for ${field.kind} field ${field.camelName}: ${token}`,
  );
}

function unexpectedTokenError(text: JsonText, offset: number): JsonError {
  const token = text.token(offset).slice(0, quotedCharsMax);
  return new JsonError(`proto: syntax error (${text.position(offset)}): unexpected token ${token}`);
}
