/**
 * Describes the JSON of each message type, by reflection on the proto files. All names come from `proto/`, so a field
 * added there is read and printed without new code.
 */
import protobuf from 'protobufjs';
import { lookupType } from '../../wire/codec.ts';

const scalarKinds = ['int32', 'uint32', 'int64', 'uint64', 'bool', 'string', 'bytes'] as const;
type FieldKind = (typeof scalarKinds)[number] | 'enum' | 'message';

export interface JsonField {
  /** Property of the decoded message. */
  readonly property: string;
  /** Declared name (`create_revision`), which etcd prints and reads. */
  readonly name: string;
  /** proto3's own JSON name (`createRevision`), which is read too. */
  readonly camelName: string;
  readonly kind: FieldKind;
  readonly repeated: boolean;
  /** Properties of its oneof, of which at most one is set; undefined outside a oneof. */
  readonly oneof: readonly string[] | undefined;
  readonly enumNumbers: ReadonlyMap<string, number>;
  readonly enumNames: ReadonlyMap<number, string>;
  readonly message: () => JsonMessage;
}

export interface JsonMessage {
  readonly type: protobuf.Type;
  /** In declared order, which is also the order of printing. */
  readonly fields: readonly JsonField[];
  /** By both names of each field. */
  readonly byName: ReadonlyMap<string, JsonField>;
  /**
   * The messages of HTTP locks, which people write and read by hand. Unlike in etcd's gateway, an unknown field is an
   * error, and a default value is printed.
   */
  readonly isPlain: boolean;
}

const plainMessage = /^\.leasehold\.v1\.(Acquire|Renew|Release)Re/;

/** Cache of all types, filled when a type is first used. */
export class JsonTypes {
  readonly #messages = new Map<protobuf.Type, JsonMessage>();

  /** By full name, e.g. `etcdserverpb.PutRequest`. */
  lookup(typeName: string): JsonMessage {
    return this.#describeMessage(lookupType(typeName));
  }

  #describeMessage(type: protobuf.Type): JsonMessage {
    const cached = this.#messages.get(type);
    if (cached !== undefined) return cached;
    const fields = type.fieldsArray.map((field) => this.#describeField(field.resolve()));
    const description: JsonMessage = {
      type,
      fields,
      byName: new Map(fields.flatMap((field) => [[field.name, field] as const, [field.camelName, field] as const])),
      isPlain: plainMessage.test(type.fullName),
    };
    this.#messages.set(type, description);
    return description;
  }

  #describeField(field: protobuf.Field): JsonField {
    const { resolvedType } = field;
    const values = resolvedType instanceof protobuf.Enum ? Object.entries(resolvedType.values) : [];
    return {
      property: field.name,
      name: field.protoName ?? field.name,
      camelName: field.jsonName ?? field.name,
      kind: fieldKind(field),
      repeated: field.repeated,
      oneof: field.partOf?.fieldsArray.map((member) => member.name),
      enumNumbers: new Map(values),
      enumNames: new Map(values.map(([name, number]) => [number, name])),
      message: () => {
        if (!(resolvedType instanceof protobuf.Type)) throw new Error(`${field.fullName} holds no message`);
        return this.#describeMessage(resolvedType);
      },
    };
  }
}

function fieldKind({ resolvedType, type, fullName }: protobuf.Field): FieldKind {
  if (resolvedType instanceof protobuf.Enum) return 'enum';
  if (resolvedType instanceof protobuf.Type) return 'message';
  const kind = scalarKinds.find((each) => each === type);
  if (kind === undefined) throw new Error(`${fullName}: the gateway has no JSON for ${type}`);
  return kind;
}
