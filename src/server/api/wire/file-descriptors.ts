/**
 * Builds a `google.protobuf.FileDescriptorProto` for each file in `proto/` from protobufjs's reflection. The result
 * matches protoc's, except that it omits comments and the `google.api.http` options and import, which only the JSON
 * gateway needs.
 */
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import { assert } from '../../../base/assert.ts';
import { protoFiles } from '../../../proto/generated/descriptors.ts';

export interface FileDescriptors {
  /** By path within `proto/`. */
  readonly files: ReadonlyMap<string, FileDescriptor>;
  /** Path of the file that declares a symbol, by the symbol's full name without a leading dot. */
  readonly symbols: ReadonlyMap<string, string>;
  /** Full names of the message types. */
  readonly messages: ReadonlySet<string>;
}

/** One file: its encoded descriptor, and the files whose types it names. */
export interface FileDescriptor {
  readonly path: string;
  readonly encoded: Uint8Array;
  readonly imports: readonly string[];
}

/** A message of descriptor.proto as protobufjs takes it. */
type DescriptorObject = Readonly<Record<string, unknown>>;

export function describeFiles(root: protobuf.Root): FileDescriptors {
  const files = new Map<string, FileDescriptor>();
  const symbols = new Map<string, string>();
  const messages = new Set<string>();
  const referencedFiles = new Set<string>();
  for (const { path, packageName, nested } of protoFiles) {
    referencedFiles.clear();
    const items = Object.keys(nested).map((name) => root.lookup(`.${packageName}.${name}`));
    const contents = {
      messageType: items.filter((item) => item instanceof protobuf.Type).map(message),
      enumType: items.filter((item) => item instanceof protobuf.Enum).map(enumeration),
      service: items.filter((item) => item instanceof protobuf.Service).map(service),
    };
    const imports = [...referencedFiles].filter((imported) => imported !== path).sort();
    const file = { name: path, package: packageName, ...contents, dependency: imports, syntax: 'proto3' };
    const encoded = descriptor.FileDescriptorProto.encode(descriptor.FileDescriptorProto.fromObject(file)).finish();
    files.set(path, { path, encoded, imports });
  }
  return { files, symbols, messages };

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
            typeName: referenceType(resolvedType),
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
        inputType: referenceType(resolvedRequestType),
        outputType: referenceType(resolvedResponseType),
        ...(each.requestStream ? { clientStreaming: true } : {}),
        ...(each.responseStream ? { serverStreaming: true } : {}),
      };
    });
    return { name: declared.name, method };
  }

  /** Name of a type in a descriptor. Also records that the current file needs the type's file. */
  function referenceType(type: protobuf.ReflectionObject): string {
    referencedFiles.add(filePath(type));
    return type.fullName;
  }
}

function filePath({ name, parent }: protobuf.ReflectionObject): string {
  if (parent instanceof protobuf.Type) return filePath(parent);
  const file = protoFiles.find(({ packageName, nested }) => name in nested && parent?.fullName === `.${packageName}`);
  assert(file !== undefined, 'every type must be declared in a file');
  return file.path;
}

/** protobufjs keeps a oneof's name in camel case only. */
function declaredName(camelCase: string): string {
  return camelCase.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
