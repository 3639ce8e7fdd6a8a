import { expect, test } from 'vitest';
import {
  formatSnapshotHeader,
  parseSnapshotHeader,
  type SnapshotFileHeader,
  snapshotBodyBytes,
} from '../../src/base/snapshot-header.ts';

const header: SnapshotFileHeader = {
  cluster: '00000000000000aa',
  member: 'fedcba9876543210',
  index: 2 ** 53 - 1,
  term: 4,
  revision: 1_000,
  digest: '0123456789abcdef0123456789abcdef',
  versions: 999,
  records: 1_010,
  bytes: 2 ** 53 - 1,
};

test('the header matches the golden text, fits in a block and is parsed with its padding', () => {
  expect(formatSnapshotHeader({ ...header, index: 5, bytes: 77 })).toBe(
    'leasehold snapshot format 1\ncluster 00000000000000aa\nmember fedcba9876543210\nindex 5\nterm 4\nrevision 1000\n' +
      'digest 0123456789abcdef0123456789abcdef\nversions 999\nrecords 1010\nbytes 77\n',
  );
  const text = formatSnapshotHeader(header);
  expect(text.length).toBeLessThan(512);
  expect(parseSnapshotHeader(text.padEnd(512, '\0'))).toEqual(header);
});

test('reports a foreign file, an unsupported format and a corrupt header', () => {
  const text = formatSnapshotHeader(header);
  expect(parseSnapshotHeader('\xed\xda\x0c\xed')).toBe('not a leasehold snapshot');
  expect(parseSnapshotHeader(text.replace('format 1', 'format 2'))).toBe('format 2, but this release supports only 1');
  for (const wrong of [
    text.replace('term 4', 'term x'),
    text.replace('fed', 'FED'),
    text.replace('index', 'imdex'),
    text.slice(0, -1),
    `${text}more 1\n`,
    text.replace('versions 999', 'versions 0999'),
  ]) {
    expect(parseSnapshotHeader(wrong)).toBe('its header is corrupt');
  }
});

test('the header and records are padded to 512 bytes', () => {
  expect([0, 1, 512, 513].map(snapshotBodyBytes)).toEqual([512, 1024, 1024, 1536]);
});
