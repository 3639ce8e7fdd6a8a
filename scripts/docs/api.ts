/** The API reference, from the declarations and comments in proto/. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { methods } from '../../src/proto/generated/methods.ts';
import { root } from '../steps.ts';
import { code, paragraphs, prose, type Sections, table } from './markdown.ts';

export function apiSections(): Sections {
  const rows = Object.entries(methods).map(([name, { kind, paths }]) => [
    code(name.slice(1)),
    kind.replace('_', ' '),
    paths.map(code).join(', '),
  ]);
  const extensions = readExtensions();
  const services = extensions.filter((item) => item instanceof protobuf.Service);
  return {
    methods: table(['Method', 'Type', 'JSON path'], rows),
    'extension methods': table(['Method', 'Request', 'Response', 'Description'], services.flatMap(methodRows)),
    'extension messages': paragraphs(...extensions.map(describeType)),
  };
}

/** Parses the files again, because the generated schema drops comments and converts field names. */
function readExtensions(): readonly protobuf.ReflectionObject[] {
  const folder = join(root, 'proto', 'leasehold', 'v1');
  const types = new protobuf.Root();
  for (const file of readdirSync(folder).sort()) {
    protobuf.parse(readFileSync(join(folder, file), 'utf8'), types, { keepCase: true, alternateCommentMode: true });
  }
  return types.define('leasehold.v1').nestedArray;
}

function methodRows(service: protobuf.Service): readonly (readonly string[])[] {
  const link = (type: string): string => (type.includes('.') ? code(type) : `[${type}](#${type.toLowerCase()})`);
  return service.methodsArray.map(({ name, requestType, responseType, comment }) => [
    code(`${service.name}/${name}`),
    link(requestType),
    link(responseType),
    prose(comment ?? ''),
  ]);
}

function describeType(item: protobuf.ReflectionObject): string {
  const heading = paragraphs(`### ${item.fullName.replace('.leasehold.v1.', '')}`, prose(item.comment ?? ''));
  if (item instanceof protobuf.Enum) {
    const values = Object.keys(item.values).map((name) => [code(name), prose(item.comments[name] ?? '')]);
    return paragraphs(heading, table(['Value', 'Description'], values));
  }
  if (!(item instanceof protobuf.Type)) return '';
  const fields = item.fieldsArray.map(({ name, type, repeated, comment }) => [
    code(name),
    repeated ? `repeated ${type}` : type,
    prose(comment ?? ''),
  ]);
  return paragraphs(heading, table(['Field', 'Type', 'Description'], fields), ...item.nestedArray.map(describeType));
}
