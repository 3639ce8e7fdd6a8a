import { describe, expect, it } from 'vitest';
import { crc32, crc32Range } from '../../../src/base/binary/crc.ts';

describe('crc32', () => {
  it('gives the check value of the standard polynomial', () => {
    expect(crc32(Buffer.from('123456789'))).toBe(0xcbf43926);
    expect(crc32(new Uint8Array(0))).toBe(0);
  });

  it('continues from a previous CRC', () => {
    expect(crc32(Buffer.from('56789'), crc32(Buffer.from('1234')))).toBe(0xcbf43926);
  });

  it('reads only the bytes of a subarray', () => {
    const all = new Uint8Array(Buffer.from('xx123456789yy'));
    expect(crc32(all.subarray(2, 11))).toBe(0xcbf43926);
  });

  it('matches crc32Range for short and long ranges', () => {
    const bytes = Buffer.from(Array.from({ length: 700 }, (_, i) => (i * 31 + (i >> 3)) & 0xff));
    for (const [start, end] of [
      [0, 0],
      [3, 4],
      [1, 90],
      [8, 88],
      [5, 261],
      [5, 262],
      [0, 700],
    ] as const) {
      expect(crc32Range(bytes, start, end, 0xdeadbeef)).toBe(crc32(bytes.subarray(start, end), 0xdeadbeef));
    }
  });
});
