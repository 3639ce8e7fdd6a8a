import { expect, test } from 'vitest';
import { FrameWriter } from '../../../src/transport/http2/frame-writer.ts';

test('a detached buffer is not overwritten by later frames', () => {
  const writer = new FrameWriter(64);
  writer.writeFrameHeader(4, 3, 0, 1);
  writer.writeUint32(8);
  const detached = writer.written;
  writer.detach();
  writer.writeFrameHeader(4, 8, 0, 3);
  writer.writeUint32(0x0102_0304);
  expect(detached.toString('hex')).toBe('00000403000000000100000008');
  expect(writer.take().toString('hex')).toBe('00000408000000000301020304');
});
