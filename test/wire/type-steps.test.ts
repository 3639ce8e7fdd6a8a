/** @module-tag slow */
import protobuf from 'protobufjs';
import { expect, test } from 'vitest';
import { finish } from '../../src/base/steps.ts';
import { declared } from '../../src/wire/protos.ts';
import { makingTypes } from '../../src/wire/type-steps.ts';

function codeOf(space: protobuf.ReflectionObject): string[] {
  if (!(space instanceof protobuf.Namespace)) return [];
  const makers = [protobuf.encoder, protobuf.decoder, protobuf.converter.toObject];
  const own = space instanceof protobuf.Type ? makers.map((make) => make(space).toString()) : [];
  return [...own, ...space.nestedArray.flatMap(codeOf)];
}

test('types that are made in steps have the declarations and the code of those made at once', () => {
  const [ours, its] = [finish(makingTypes(declared('types'))), protobuf.Root.fromJSON(declared('types'))];
  expect(ours.toJSON()).toEqual(its.toJSON());
  expect(codeOf(ours)).toEqual(codeOf(its));
  expect(codeOf(ours).length).toBeGreaterThan(300);
  expect([...makingTypes(declared('types'))].length).toBeGreaterThan(15);
});
