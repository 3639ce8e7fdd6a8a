/** Overlooking a byte after the end of the log would hide damage. R13. */
import { expect, test } from 'vitest';
import { findDataEnd, SECTOR_BYTES } from '../../../src/storage/format/wal-segment.ts';

test('the last byte is found on either side of each sector, unless it is before the start', () => {
  const bytes = Buffer.alloc(300 * SECTOR_BYTES);
  for (let edge = SECTOR_BYTES; edge < bytes.length; edge += SECTOR_BYTES)
    for (const at of [edge - 1, edge]) {
      bytes[at] = 1;
      expect([0, at, at + 7].map((from) => findDataEnd(bytes, from))).toEqual([at + 1, at + 1, at + 7]);
      bytes[at] = 0;
      expect(findDataEnd(bytes, at)).toBe(at);
    }
});
