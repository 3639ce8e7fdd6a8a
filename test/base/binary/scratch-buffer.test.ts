import { expect, test } from 'vitest';
import { ScratchBuffer } from '../../../src/base/binary/scratch-buffer.ts';

test('returns the requested size, and reuses its memory while it is large enough', () => {
  const scratch = new ScratchBuffer(1_000);
  const views = [100, 100, 30, 200, 201, 1_000, 1_001, 1_001, 5].map((count) => scratch.take(count));
  expect(views.map(({ length }) => length)).toEqual([100, 100, 30, 200, 201, 1_000, 1_001, 1_001, 5]);
  const allocations = [...new Set(views.map(({ buffer }) => buffer))];
  expect(views.map(({ buffer }) => allocations.indexOf(buffer))).toEqual([0, 0, 0, 0, 1, 2, 3, 4, 2]);
});
