/**
 * Builds protobufjs types from their JSON in steps (base/steps.ts). `Root.fromJSON` would block for about 20 ms, because V8 has not
 * optimized its code yet.
 */
import protobuf from 'protobufjs';
import { PauseCounter, type Steps } from '../../../base/steps.ts';

const typesPerStep = 16;

/** Equivalent to `Root.fromJSON`. */
export function* buildTypes(json: protobuf.INamespace): Steps<protobuf.Root> {
  const root = new protobuf.Root();
  const pauses = new PauseCounter(typesPerStep);
  const added: unknown[] = [];
  for (const each of addTypes(root, json)) {
    added.push(each);
    if (pauses.due()) yield;
  }
  for (const each of added) {
    if (each instanceof protobuf.Namespace) each.resolveAll();
    if (pauses.due()) yield;
  }
  root.resolveAll();
  return root;
}

/** Yields each message, enum and service of a package, and of the packages in it. */
function* addTypes(namespace: protobuf.Namespace, json: protobuf.INamespace): Generator<unknown> {
  if (json.options !== undefined) namespace.setOptions(json.options);
  for (const [name, inner] of Object.entries(json.nested ?? {})) {
    if (isPackage(inner)) yield* addTypes(namespace.define(name), inner);
    else yield namespace.addJSON({ [name]: inner }).get(name);
  }
}

function isPackage(json: protobuf.AnyNestedObject): json is protobuf.INamespace {
  return Object.keys(json).every((key) => key === 'nested' || key === 'options');
}
