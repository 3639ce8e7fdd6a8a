/** Overlooking a byte after the end of the log would hide damage. R13. */
import { expect, test } from 'vitest';
import { findDataEnd, SECTOR_BYTES } from '../../../src/storage/format/wal-segment.ts';

test('the last byte is found on either side of each sector, unless it is before the start', () => {
  const bytes = Buffer.alloc(300 * SECTOR_BYTES);
  for (let edge = SECTOR_BYTES; edge < bytes.length; edge += SECTOR_BYTES) {
    for (const offset of [edge - 1, edge]) {
      bytes[offset] = 1;
      expect([0, offset, offset + 7].map((from) => findDataEnd(bytes, from))).toEqual([
        offset + 1,
        offset + 1,
        offset + 7,
      ]);
      bytes[offset] = 0;
      expect(findDataEnd(bytes, offset)).toBe(offset);
    }
  }
});
