import { expect, test } from 'vitest';
import { findMissingSegment, type RepairStep, repairJournalName } from '../../../src/storage/format/wal-repair.ts';
import { segmentName } from '../../../src/storage/format/wal-segment.ts';

test('a missing segment that the repair journal refers to is reported as damage', () => {
  const repairs: RepairStep[] = [3, 4].map((segment) => ({
    type: 'write',
    segment,
    offset: 0,
    bytes: Buffer.alloc(1),
  }));
  repairs.push({ type: 'remove', segment: 999_999_999_999 });
  expect(findMissingSegment(repairs, [3, 4].map(segmentName))).toBeUndefined();
  expect(findMissingSegment(repairs, [segmentName(3), repairJournalName])).toMatchObject({
    type: 'damage',
    file: segmentName(4),
    description: 'the segment is missing',
  });
});
