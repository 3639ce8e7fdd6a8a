import { expect, test } from 'vitest';
import { BufferView, copyWords } from '../../../src/base/binary/buffer-view.ts';
import { crc32, crc32View } from '../../../src/base/binary/crc.ts';
import { hashBytes } from '../../../src/base/binary/hash.ts';
import { byteString } from '../../../src/base/bytes.ts';

/** Starts at an unaligned offset. */
const bytes = Buffer.from(Array.from({ length: 700 }, (_, i) => (i * 31 + (i >> 3)) & 0xff)).subarray(3);
const source = new BufferView(bytes);
const ranges = [0, 5].flatMap((start) => Array.from({ length: 600 }, (_, length) => [start, start + length] as const));

test('subarray returns a Buffer over the same memory', () => {
  const part = source.subarray(5, 300);
  expect(Buffer.isBuffer(part)).toBe(true);
  expect([part.buffer === bytes.buffer, part.byteOffset, part.length]).toEqual([true, bytes.byteOffset + 5, 295]);
  expect(byteString(part)).toBe(bytes.toString('latin1', 5, 300));
});

test('checksum and hash are the same with a view, at every length', () => {
  const [plain, withView] = [new Uint32Array(4), new Uint32Array(4)];
  for (const [start, end] of ranges) {
    expect(crc32View(source, start, end)).toBe(crc32(bytes.subarray(start, end)));
    hashBytes(bytes, start, end, plain);
    hashBytes(bytes, start, end, withView, source.view);
    expect(withView).toEqual(plain);
  }
});

/** Contains signalling NaNs, whose bits may change when they are copied as doubles. */
const withNaNs = Buffer.from(bytes);
for (let at = 40; at + 8 <= withNaNs.length; at += 64) withNaNs.writeUInt16LE(0xfff1, at + 6);

test.each([
  ['numbers', source],
  ['NaNs', new BufferView(withNaNs)],
])('copyWords copies exactly the given range at every length: %s', (_, from) => {
  for (const [start, end] of ranges) {
    const [to, expected] = [new BufferView(Buffer.alloc(620, 1)), Buffer.alloc(620, 1)];
    expect(copyWords(from.view, start, end - start, to.view, 7)).toBe(7 + from.bytes.copy(expected, 7, start, end));
    expect(to.bytes.equals(expected)).toBe(true);
  }
});
