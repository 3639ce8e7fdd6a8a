import { expect, test } from 'vitest';
import { FrameWriter } from '../../src/h2/frame-writer.ts';

test('frames that are left to a socket stay as they are, and the next ones go to new memory', () => {
  const writer = new FrameWriter(64);
  writer.resetStream(1, 8);
  const lent = writer.written;
  writer.part();
  writer.windowUpdate(3, 0x0102_0304);
  expect(lent.toString('hex')).toBe('00000403000000000100000008');
  expect(writer.take().toString('hex')).toBe('00000408000000000301020304');
});
