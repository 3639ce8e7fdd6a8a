import { expect, test } from 'vitest';
import { byteString } from '../../src/base/bytes.ts';
import { crc32, crc32Viewed } from '../../src/base/crc.ts';
import { hashBytes } from '../../src/base/hash.ts';
import { copyWords, Viewed } from '../../src/base/viewed.ts';

/** It begins at an odd place of its memory. */
const bytes = Buffer.from(Array.from({ length: 700 }, (_, i) => (i * 31 + (i >> 3)) & 0xff)).subarray(3);
const viewed = new Viewed(bytes);
const ranges = [0, 5].flatMap((start) => Array.from({ length: 600 }, (_, length) => [start, start + length] as const));

test('a part is what `subarray` gives: a buffer over the same memory', () => {
  const part = viewed.part(5, 300);
  expect(Buffer.isBuffer(part)).toBe(true);
  expect([part.buffer === bytes.buffer, part.byteOffset, part.length]).toEqual([true, bytes.byteOffset + 5, 295]);
  expect(byteString(part)).toBe(bytes.toString('latin1', 5, 300));
});

test('checksum and hash are the same with a view, at every length', () => {
  const [plain, withView] = [new Uint32Array(4), new Uint32Array(4)];
  for (const [start, end] of ranges) {
    expect(crc32Viewed(viewed, start, end)).toBe(crc32(bytes.subarray(start, end)));
    hashBytes(bytes, start, end, plain);
    hashBytes(bytes, start, end, withView, viewed.view);
    expect(withView).toEqual(plain);
  }
});

/** Some doubles are signalling NaNs, the kind whose bits may change on the way. */
const withNaNs = Buffer.from(bytes);
for (let at = 40; at + 8 <= withNaNs.length; at += 64) withNaNs.writeUInt16LE(0xfff1, at + 6);

test.each([
  ['numbers', viewed],
  ['NaNs', new Viewed(withNaNs)],
])('a copy by words has the same bytes and no others, at every length: %s', (_, from) => {
  for (const [start, end] of ranges) {
    const [to, wanted] = [new Viewed(Buffer.alloc(620, 1)), Buffer.alloc(620, 1)];
    expect(copyWords(from.view, start, end - start, to.view, 7)).toBe(7 + from.bytes.copy(wanted, 7, start, end));
    expect(to.bytes.equals(wanted)).toBe(true);
  }
});
