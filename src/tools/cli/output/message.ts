/**
 * Encodes any response as JSON or protobuf. Names, order and omitted empty fields match etcdctl, which prints Go
 * structs. The fields of leasehold's own messages are printed in camel case.
 */
import { encode, type Messages, type Sparse } from '../../../client/wire/codec.ts';
import { declarations, type MessageName, messageOf } from '../../../proto/declarations.ts';
import type { JsonObject, JsonValue } from './go-format.ts';

/** A message as JSON. `hexIds` prints cluster and member ids as hexadecimal text, even if 0. */
export function messageJson<N extends MessageName>(name: N, message: Messages[N], hexIds = false): JsonObject {
  const { fullName, fields } = declarations[name];
  const entries = Object.entries(fields).map(([label, field]) => {
    const value = (message as Readonly<Record<string, unknown>>)[label];
    const fieldName = fullName.startsWith('leasehold.') ? label : (field.protoName ?? label);
    const kind = messageOf(field);
    if (hexIds && ['ID', 'clusterId', 'memberId'].includes(label)) return [fieldName, (value as bigint).toString(16)];
    const convert = (each: unknown): JsonValue | undefined =>
      kind !== undefined && each !== null && each !== undefined
        ? messageJson(kind, each as Messages[MessageName], hexIds)
        : omitEmpty(each as JsonValue);
    if (field.rule !== 'repeated') return [fieldName, convert(value)];
    const list = (value as readonly JsonValue[]).map((each) => (kind !== undefined ? convert(each) : each) ?? null);
    return [fieldName, omitEmpty(list)];
  });
  const object = Object.fromEntries(entries) as JsonObject;
  // Go wraps a oneof in a field that is named after it.
  return name === 'ResponseOp' ? { Response: object } : object;
}

/** Go's `omitempty`: undefined for zero, false and empty values. */
export function omitEmpty(value: JsonValue | undefined): JsonValue | undefined {
  const isEmptyList = (value instanceof Uint8Array || Array.isArray(value)) && value.length === 0;
  return isEmptyList || !value ? undefined : value;
}

/** A message's bytes without empty fields, as Go writes them. */
export function messageBytes<N extends MessageName>(name: N, message: Sparse<Messages[N]>): Uint8Array {
  return encode(name, withoutEmptyFields(message) as Sparse<Messages[N]>);
}

function withoutEmptyFields(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutEmptyFields);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  const fields = Object.entries(value).filter(([, field]) => omitEmpty(field) !== undefined);
  return Object.fromEntries(fields.map(([label, field]) => [label, withoutEmptyFields(field)]));
}
