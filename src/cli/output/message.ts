/**
 * Encodes any response as JSON or protobuf, using the client library's schema. Names, order and omitted empty fields match etcdctl, which
 * prints Go structs.
 */
import { encode, type Messages, parseSchemaFields, type Sparse } from '../../client/wire/codec.ts';
import { type MessageName, schema } from '../../client/wire/schema.ts';
import type { JsonObject, JsonValue } from './go-format.ts';

/** Fields that are snake_case in `proto/`. */
const snakeCaseFields = new Set(
  (
    'clusterId memberId createRevision modRevision prevKv prevKvs compactRevision hashRevision rangeEnd ' +
    'responseRange responsePut responseDeleteRange responseTxn'
  ).split(' '),
);

/** A field's name in `proto/`. */
function protoName(message: MessageName, label: string): string {
  const isSnakeCase = snakeCaseFields.has(label) || (message === 'ResponseHeader' && label === 'raftTerm');
  return isSnakeCase ? label.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`) : label;
}

/** A message as JSON. `hexIds` prints cluster and member ids as hexadecimal text, even if 0. */
export function messageJson<N extends MessageName>(name: N, message: Messages[N], hexIds = false): JsonObject {
  const entries = parseSchemaFields(name).map(({ label, rule, kind }) => {
    const value = (message as Readonly<Record<string, unknown>>)[label];
    const fieldName = protoName(name, label);
    if (hexIds && ['ID', 'clusterId', 'memberId'].includes(label)) return [fieldName, (value as bigint).toString(16)];
    const convert = (each: unknown): JsonValue | undefined =>
      kind in schema && each !== null && each !== undefined
        ? messageJson(kind as MessageName, each as Messages[MessageName], hexIds)
        : omitEmpty(each as JsonValue);
    // The schema marks repeated fields with `*`.
    if (rule !== '*') return [fieldName, convert(value)];
    const list = (value as readonly JsonValue[]).map((each) => (kind in schema ? convert(each) : each) ?? null);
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
