import { expect, test } from 'vitest';
import { decodeTuple, type TupleReader } from '../../../../src/core/store/commands/tuple-reader.ts';

test('a tuple that declares more fields than it contains is malformed', () => {
  const readOne = (fields: TupleReader): number => fields.int();
  expect(decodeTuple(Buffer.of(0x91, 7), readOne)).toBe(7);
  expect(decodeTuple(Buffer.of(0x92, 7), readOne)).toBeUndefined();
});
