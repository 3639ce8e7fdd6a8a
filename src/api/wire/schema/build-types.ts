/**
 * Builds protobufjs types from their JSON in steps (base/steps.ts). `Root.fromJSON` would block for about 20 ms, because V8 has not
 * optimized its code yet.
 */
import protobuf from 'protobufjs';
import { PauseCounter, type Steps } from '../../../base/steps.ts';

const typesPerStep = 16;

type Declaration = protobuf.ReflectionObject | null;

/** Equivalent to `Root.fromJSON`. */
export function* buildTypes(json: protobuf.INamespace): Steps<protobuf.Root> {
  const root = new protobuf.Root();
  const pauses = new PauseCounter(typesPerStep);
  const declarations: Declaration[] = [];
  for (const declaration of addDeclarations(root, json)) {
    declarations.push(declaration);
    if (pauses.due()) yield;
  }
  // References can be resolved only once all types exist. Messages and services, which are namespaces to protobufjs, are most of the work.
  for (const declaration of declarations) {
    if (declaration instanceof protobuf.Namespace) declaration.resolveAll();
    if (pauses.due()) yield;
  }
  // This skips what is already resolved, which leaves the packages and their enums.
  root.resolveAll();
  return root;
}

/** Adds each message, enum and service of a package and its subpackages to `namespace`, and yields it. */
function* addDeclarations(namespace: protobuf.Namespace, json: protobuf.INamespace): Generator<Declaration> {
  if (json.options !== undefined) namespace.setOptions(json.options);
  for (const [name, inner] of Object.entries(json.nested ?? {})) {
    if (isPackage(inner)) yield* addDeclarations(namespace.define(name), inner);
    else yield namespace.addJSON({ [name]: inner }).get(name);
  }
}

function isPackage(json: protobuf.AnyNestedObject): json is protobuf.INamespace {
  return Object.keys(json).every((key) => key === 'nested' || key === 'options');
}
