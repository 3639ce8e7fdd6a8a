/**
 * Prints messages as JSON, byte for byte like etcd's gateway (golang/protobuf's jsonpb): declared names in declared
 * order, zeros omitted, 64-bit numbers in quotes, bytes as base64, enums by name.
 */
import { asBuffer } from '../../../../base/bytes.ts';
import { jsonResponseCharsMax } from '../../../../base/limits.ts';
import { rpcError } from '../../wire/errors.ts';
import { type Int, toBigInt } from '../../wire/int64.ts';
import { jsonString } from './go-quote.ts';
import type { JsonField, JsonMessage } from './schema.ts';

/** Throws `responseTooLarge` if the JSON would exceed the size limit. */
export function protobufToJson(message: JsonMessage, bytes: Uint8Array): string {
  return formatMessage(message, message.type.decode(asBuffer(bytes)));
}

function formatMessage(message: JsonMessage, decoded: object): string {
  let members = '';
  for (const field of message.fields) {
    // Received fields are own properties; all others are defaults of the prototype.
    if (!message.isPlain && !Object.hasOwn(decoded, field.property)) continue;
    const value: unknown = Reflect.get(decoded, field.property);
    const json = field.repeated
      ? formatList(field, value as readonly unknown[])
      : formatValue(field, value, message.isPlain);
    if (json !== undefined) members = appendItem(members, `"${field.name}":${json}`);
  }
  return `{${members}}`;
}

function formatList(field: JsonField, values: readonly unknown[]): string | undefined {
  if (values.length === 0) return undefined;
  let items = '';
  for (const value of values) items = appendItem(items, `${formatValue(field, value)}`);
  return `[${items}]`;
}

/** Appends to a comma-separated list. Throws if that would exceed the size limit. */
function appendItem(list: string, item: string): string {
  const suffix = list === '' ? item : `,${item}`;
  if (list.length + suffix.length > jsonResponseCharsMax) throw rpcError('responseTooLarge');
  return list + suffix;
}

/** Returns undefined for a zero value, except in a list, a oneof or a plain message. */
function formatValue(field: JsonField, value: unknown, isPlain = false): string | undefined {
  const emitDefault = isPlain || field.repeated || field.oneof !== undefined;
  switch (field.kind) {
    case 'message':
      return value === null ? undefined : formatMessage(field.message(), value as object);
    case 'bytes': {
      const bytes = value as Uint8Array;
      return bytes.length > 0 || emitDefault ? `"${asBuffer(bytes).toString('base64')}"` : undefined;
    }
    case 'string':
      return value !== '' || emitDefault ? jsonString(value as string) : undefined;
    case 'bool':
      return value === true || emitDefault ? String(value) : undefined;
    case 'int64':
    case 'uint64': {
      const number = formatInt64(value as Int);
      return number !== '0' || emitDefault ? `"${number}"` : undefined;
    }
    case 'enum':
      if (value === 0 && !emitDefault) return undefined;
      return formatEnum(field, value as number);
    case 'int32':
    case 'uint32':
      return value !== 0 || emitDefault ? String(value) : undefined;
  }
}

/** A number without a name is printed as it is. */
function formatEnum(field: JsonField, number: number): string {
  const name = field.enumNames.get(number);
  return name === undefined ? String(number) : `"${name}"`;
}

/** Most numbers are small; only ids need a bigint. */
function formatInt64(value: Int): string {
  if (typeof value === 'number') return String(value);
  return value.high === 0 ? String(value.low >>> 0) : toBigInt(value).toString();
}
