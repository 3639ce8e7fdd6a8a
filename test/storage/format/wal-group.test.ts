import { describe, expect, it } from 'vitest';
import { AssertionFailure } from '../../../src/base/assert.ts';
import {
  decodeEntries,
  decodeGroupHeader,
  decodeVoteCopy,
  encodeGroup,
  type GroupFields,
  groupSizeBytes,
} from '../../../src/storage/format/wal-group.ts';
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  parseSegmentName,
  segmentName,
} from '../../../src/storage/format/wal-segment.ts';
import { entries, entry, hardState } from './wal-model.ts';

const fields: GroupFields = {
  key: 0xdeadbeef,
  segment: 7,
  offset: 1024,
  firstSegment: 3,
  number: 2 ** 40 + 1,
  chainBefore: 0x12345678,
  base: { index: 2 ** 45, term: 2 ** 33 },
  hardState: hardState(2 ** 33 + 1, 0xffff_ffff_ffff_ffffn, 2 ** 45 - 1),
  seal: false,
  voteCopy: true,
  filled: false,
};

describe('an encoded write group', () => {
  it('round-trips its header, entries and vote', () => {
    const written = [
      entry(2 ** 45 + 1, 2 ** 33, 0, 'empty'),
      entry(2 ** 45 + 2, 2 ** 33, 700, 'configuration'),
      entry(2 ** 45 + 3, 9, 3),
    ];
    const { bytes, chainAfter } = encodeGroup(fields, written);
    expect(bytes.length).toBe(groupSizeBytes(written, true));
    expect(bytes.length % 512).toBe(0);
    const header = decodeGroupHeader(bytes, 0, fields.key);
    expect(header).toEqual({
      ...fields,
      writeOffset: fields.offset,
      chainAfter,
      entryCount: 3,
      recordBytes: 3 * 28 + 703,
      sizeBytes: bytes.length,
    });
    expect(decodeEntries(bytes, 0, header!)).toEqual(written);
    expect(decodeVoteCopy(bytes, bytes.length - 512, fields.key)).toEqual({
      number: fields.number,
      chainBefore: fields.chainBefore,
      term: fields.hardState.term,
      vote: fields.hardState.vote,
    });
  });

  it('is rejected with the key of another segment', () => {
    const { bytes } = encodeGroup(fields, entries(1, 2, 1));
    expect(decodeGroupHeader(bytes, 0, fields.key + 1)).toBeUndefined();
    expect(decodeVoteCopy(bytes, bytes.length - 512, fields.key + 1)).toBeUndefined();
  });

  it('is rejected if it extends beyond the file', () => {
    const { bytes } = encodeGroup({ ...fields, voteCopy: false }, entries(1, 4, 1, 300));
    expect(decodeGroupHeader(bytes.subarray(0, bytes.length - 512), 0, fields.key)).toBeUndefined();
    expect(decodeGroupHeader(bytes, bytes.length - 100, fields.key)).toBeUndefined();
  });

  it('has a CRC chain that depends on its contents and on all earlier groups', () => {
    const { chainAfter } = encodeGroup(fields, entries(1, 2, 1));
    const others = [
      encodeGroup({ ...fields, chainBefore: 1 }, entries(1, 2, 1)),
      encodeGroup({ ...fields, hardState: hardState(1, 0n, 0) }, entries(1, 2, 1)),
      encodeGroup(fields, entries(1, 2, 2)),
      encodeGroup(fields, []),
    ];
    for (const other of others) expect(other.chainAfter).not.toBe(chainAfter);
  });

  it('detects every flipped bit in the header and the records', () => {
    const { bytes } = encodeGroup({ ...fields, voteCopy: false }, entries(1, 3, 1, 90));
    const used = 88 + 3 * (28 + 90);
    for (let bit = 0; bit < used * 8; bit++) {
      const offset = bit >> 3;
      bytes[offset] = bytes[offset]! ^ (1 << (bit & 7));
      const header = decodeGroupHeader(bytes, 0, fields.key);
      expect(header === undefined ? undefined : decodeEntries(bytes, 0, header), `bit ${bit}`).toBeUndefined();
      bytes[offset] = bytes[offset]! ^ (1 << (bit & 7));
    }
  });

  it('asserts that numbers are safe integers', () => {
    expect(() => encodeGroup({ ...fields, number: -1 }, [])).toThrow(AssertionFailure);
    expect(() => encodeGroup(fields, [{ ...entry(1, 1), term: 0.5 }])).toThrow(AssertionFailure);
  });
});

describe('a segment header and its name', () => {
  const header = { clusterId: 2n ** 64n - 1n, memberId: 1n, generation: 4, salt: 77n, number: 12, sizeBytes: 8192 };

  it('round-trip', () => {
    expect(decodeSegmentHeader(encodeSegmentHeader(header))).toEqual(header);
    expect(parseSegmentName(segmentName(12))).toBe(12);
    expect(segmentName(12) < segmentName(100)).toBe(true);
  });

  it('other file names are rejected', () => {
    for (const name of [
      '',
      '1.wal',
      '000000000000.wal',
      '000000000001.wal.new',
      'a00000000001.wal',
      '0000000000001.wal',
      'LOCK',
    ]) {
      expect(parseSegmentName(name)).toBeUndefined();
    }
  });

  it('an invalid header is described', () => {
    expect(decodeSegmentHeader(Buffer.alloc(0))).toMatch(/cut short/);
    expect(decodeSegmentHeader(Buffer.alloc(512))).toMatch(/not a WAL segment/);
    const bytes = encodeSegmentHeader(header);
    bytes[200] = 1;
    expect(decodeSegmentHeader(bytes)).toMatch(/damaged/);
  });
});
