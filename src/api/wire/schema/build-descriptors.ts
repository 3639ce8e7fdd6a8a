/**
 * Builds a `google.protobuf.FileDescriptorProto` for each file in `proto/` from protobufjs's reflection. The result matches protoc's,
 * except that it omits comments and the `google.api.http` options and import, which only the JSON gateway needs. Maps and extensions are
 * unsupported and fail an assertion.
 */
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import { assert } from '../../../base/assert.ts';

/** The descriptors of all files, in a form that can be stored as JSON. */
export interface SerializedDescriptors {
  readonly files: readonly SerializedFile[];
  /** Path of the file that declares a symbol, by the symbol's full name without a leading dot. */
  readonly symbols: Readonly<Record<string, string>>;
  /** Full names of the message types. */
  readonly messages: readonly string[];
}

/** One file: its encoded descriptor in base64, and the files whose types it names. */
export interface SerializedFile {
  readonly path: string;
  readonly encoded: string;
  readonly imports: readonly string[];
}

/** A message of descriptor.proto as protobufjs takes it. */
type DescriptorObject = Readonly<Record<string, unknown>>;

interface FileBuilder {
  readonly package: string;
  readonly imports: Set<string>;
  readonly messageType: DescriptorObject[];
  readonly enumType: DescriptorObject[];
  readonly service: DescriptorObject[];
}

/** `protoPath` turns a file name from protobufjs into its import path. */
export function describeFiles(root: protobuf.Root, protoPath: (fileName: string) => string): SerializedDescriptors {
  const builders = new Map<string, FileBuilder>();
  const symbols = new Map<string, string>();
  const messages = new Set<string>();
  visit(root);
  const files = [...builders].map(([path, { imports, ...declarations }]) => {
    const dependency = [...imports].filter((imported) => imported !== path).sort();
    const file = { name: path, ...declarations, dependency, syntax: 'proto3' };
    const encoded = descriptor.FileDescriptorProto.encode(descriptor.FileDescriptorProto.fromObject(file)).finish();
    return { path, encoded: Buffer.from(encoded).toString('base64'), imports: dependency };
  });
  return { files, symbols: Object.fromEntries(symbols), messages: [...messages] };

  function visit(namespace: protobuf.NamespaceBase): void {
    for (const item of namespace.nestedArray) {
      if (item instanceof protobuf.Type) getBuilder(item).messageType.push(message(item));
      else if (item instanceof protobuf.Enum) getBuilder(item).enumType.push(enumeration(item));
      else if (item instanceof protobuf.Service) getBuilder(item).service.push(service(item));
      else if (item instanceof protobuf.Namespace) visit(item);
      else assert(false, `${item.fullName} must be a message, enum, service or package`);
    }
  }

  function getBuilder(item: protobuf.ReflectionObject): FileBuilder {
    const path = filePath(item);
    const existing = builders.get(path);
    if (existing !== undefined) return existing;
    const packageName = item.parent?.fullName.slice(1) ?? '';
    const builder = { package: packageName, imports: new Set<string>(), messageType: [], enumType: [], service: [] };
    builders.set(path, builder);
    return builder;
  }

  function declare(item: protobuf.ReflectionObject): void {
    symbols.set(item.fullName.slice(1), filePath(item));
  }

  function message(type: protobuf.Type): DescriptorObject {
    declare(type);
    messages.add(type.fullName.slice(1));
    return {
      name: type.name,
      field: type.fieldsArray.map((each) => field(each.resolve(), type)),
      oneofDecl: type.oneofsArray.map(({ name }) => ({ name: declaredName(name) })),
      nestedType: type.nestedArray.filter((item) => item instanceof protobuf.Type).map(message),
      enumType: type.nestedArray.filter((item) => item instanceof protobuf.Enum).map(enumeration),
      reservedRange: (type.reserved ?? [])
        .filter((one) => typeof one !== 'string')
        .map(([start, end]) => ({ start, end: (end ?? 0) + 1 })),
      reservedName: (type.reserved ?? []).filter((one) => typeof one === 'string'),
    };
  }

  function field(declared: protobuf.Field, parent: protobuf.Type): DescriptorObject {
    assert(!declared.map, `${declared.fullName} must not be a map`);
    const name = declared.protoName ?? declared.name;
    symbols.set(`${parent.fullName.slice(1)}.${name}`, filePath(parent));
    const { resolvedType, partOf } = declared;
    return {
      name,
      number: declared.id,
      label: declared.repeated ? 'LABEL_REPEATED' : 'LABEL_OPTIONAL',
      jsonName: declared.jsonName ?? declared.name,
      ...(resolvedType === null
        ? { type: `TYPE_${declared.type.toUpperCase()}` }
        : {
            type: resolvedType instanceof protobuf.Enum ? 'TYPE_ENUM' : 'TYPE_MESSAGE',
            typeName: referenceType(resolvedType, filePath(parent)),
          }),
      ...(partOf === null ? {} : { oneofIndex: parent.oneofsArray.indexOf(partOf) }),
    };
  }

  function enumeration(declared: protobuf.Enum): DescriptorObject {
    declare(declared);
    // As in C++, enum values are siblings of their enum.
    const scope = declared.parent?.fullName.slice(1) ?? '';
    const values = Object.entries(declared.values);
    for (const [name] of values) symbols.set(`${scope}.${name}`, filePath(declared));
    return { name: declared.name, value: values.map(([name, number]) => ({ name, number })) };
  }

  function service(declared: protobuf.Service): DescriptorObject {
    declare(declared);
    const method = declared.methodsArray.map((each) => {
      const { resolvedRequestType, resolvedResponseType } = each;
      assert(resolvedRequestType !== null && resolvedResponseType !== null, `${each.fullName} must have types`);
      symbols.set(each.fullName.slice(1), filePath(declared));
      return {
        name: each.name,
        inputType: referenceType(resolvedRequestType, filePath(declared)),
        outputType: referenceType(resolvedResponseType, filePath(declared)),
        ...(each.requestStream ? { clientStreaming: true } : {}),
        ...(each.responseStream ? { serverStreaming: true } : {}),
      };
    });
    return { name: declared.name, method };
  }

  /** Name of a type in a descriptor. Also records that the file `from` imports the type's file. */
  function referenceType(type: protobuf.ReflectionObject, from: string): string {
    builders.get(from)?.imports.add(filePath(type));
    return type.fullName;
  }

  /** Only top-level items know their file. */
  function filePath(item: protobuf.ReflectionObject): string {
    for (let current: protobuf.ReflectionObject | null = item; current !== null; current = current.parent) {
      if (current.filename !== null) return protoPath(current.filename);
    }
    throw new Error(`${item.fullName} is in no file`);
  }
}

/** protobufjs keeps a oneof's name in camel case only. */
function declaredName(camelCase: string): string {
  return camelCase.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
