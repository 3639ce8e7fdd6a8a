/** @module-tag slow */
import protobuf from 'protobufjs';
import { expect, test } from 'vitest';
import { buildTypes } from '../../../src/api/wire/schema/build-types.ts';
import { loadProtos } from '../../../src/api/wire/schema/protos.ts';
import { runToCompletion } from '../../../src/base/steps.ts';

function generatedCode(space: protobuf.ReflectionObject): string[] {
  if (!(space instanceof protobuf.Namespace)) return [];
  const makers = [protobuf.encoder, protobuf.decoder, protobuf.converter.toObject];
  const own = space instanceof protobuf.Type ? makers.map((make) => make(space).toString()) : [];
  return [...own, ...space.nestedArray.flatMap(generatedCode)];
}

test('types built in steps have the same declarations and generated code as Root.fromJSON', () => {
  const [ours, expected] = [
    runToCompletion(buildTypes(loadProtos('types'))),
    protobuf.Root.fromJSON(loadProtos('types')),
  ];
  expect(ours.toJSON()).toEqual(expected.toJSON());
  expect(generatedCode(ours)).toEqual(generatedCode(expected));
  expect(generatedCode(ours).length).toBeGreaterThan(300);
  expect([...buildTypes(loadProtos('types'))].length).toBeGreaterThan(15);
});
