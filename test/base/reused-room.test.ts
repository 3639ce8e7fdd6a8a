import { expect, test } from 'vitest';
import { ReusedRoom } from '../../src/base/reused-room.ts';

test('it hands out as many bytes as asked for, in the same memory while that is large enough', () => {
  const room = new ReusedRoom(1_000);
  const taken = [100, 100, 30, 200, 201, 1_000, 1_001, 1_001, 5].map((count) => room.take(count));
  expect(taken.map(({ length }) => length)).toEqual([100, 100, 30, 200, 201, 1_000, 1_001, 1_001, 5]);
  const memories = [...new Set(taken.map(({ buffer }) => buffer))];
  expect(taken.map(({ buffer }) => memories.indexOf(buffer))).toEqual([0, 0, 0, 0, 1, 2, 3, 4, 2]);
});
