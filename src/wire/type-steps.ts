/** Makes the types of protobufjs from their JSON in steps. Its own way takes some 20 ms, as its code runs for the first time. */
import protobuf from 'protobufjs';
import { Pauses, type Steps } from '../base/steps.ts';

const typesPerStep = 16;

/** The same as `Root.fromJSON`. */
export function* makingTypes(json: protobuf.INamespace): Steps<protobuf.Root> {
  const root = new protobuf.Root();
  const pauses = new Pauses(typesPerStep);
  const added: unknown[] = [];
  for (const each of adding(root, json)) {
    added.push(each);
    if (pauses.due()) yield false;
  }
  for (const each of added) {
    if (each instanceof protobuf.Namespace) each.resolveAll();
    if (pauses.due()) yield false;
  }
  root.resolveAll();
  return root;
}

/** Yields each message, enum and service of a package, and of the packages in it. */
function* adding(space: protobuf.Namespace, json: protobuf.INamespace): Generator<unknown> {
  if (json.options !== undefined) space.setOptions(json.options);
  for (const [name, inner] of Object.entries(json.nested ?? {})) {
    if (isPackage(inner)) yield* adding(space.define(name), inner);
    else yield space.addJSON({ [name]: inner }).get(name);
  }
}

function isPackage(json: protobuf.AnyNestedObject): json is protobuf.INamespace {
  return Object.keys(json).every((key) => key === 'nested' || key === 'options');
}
