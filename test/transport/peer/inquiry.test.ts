/** The encoding of a newcomer's inquiries and their reports. */
import { describe, expect, test } from 'vitest';
import { readInquiry, readReport, writeInquiry, writeReport } from '../../../src/transport/peer/inquiry.ts';
import { ByteWriter } from '../../../src/transport/peer/wire/byte-writer.ts';

function encode(write, value): Buffer {
  const writer = new ByteWriter();
  writer.begin();
  write(writer, value);
  return Buffer.concat(writer.end());
}

const inquiry = { type: 'claim', name: 'c', id: 5n, url: 'https://h:1', replaces: 3n };
const cluster = {
  id: 9n,
  members: Uint8Array.of(7),
  isLeader: true,
  occupant: 3n,
  isOccupantConnected: false,
  refusal: 'alive',
};
const report = { state: 'running', name: 'a', id: 1n, foundingId: undefined, cluster };

describe.each([
  [
    'an inquiry',
    inquiry,
    writeInquiry,
    readInquiry,
    '02 0163 0500000000000000 0b68747470733a2f2f683a31 0300000000000000',
  ],
  [
    'a report',
    report,
    writeReport,
    readReport,
    '03 0161 0100000000000000 0000000000000000 01 0900000000000000 0107 01 0300000000000000 00 02',
  ],
])('%s', (_, value, write, read, hex) => {
  const bytes = Buffer.from(hex.replaceAll(' ', ''), 'hex');

  test('has fixed bytes, to which later releases may append', () => {
    expect(encode(write, value)).toEqual(bytes);
    expect([read(bytes), read(Buffer.concat([bytes, Buffer.of(1)]))]).toEqual([value, value]);
  });

  test('is rejected if it is truncated', () => {
    for (let length = 0; length < bytes.length; length++) expect(read(bytes.subarray(0, length))).toBeUndefined();
  });
});

test.each([{ name: '' }, { id: 0n }, { url: 'h:1' }])(
  'an inquiry that no member list could hold is rejected (%#)',
  (change) => {
    expect(readInquiry(encode(writeInquiry, { ...inquiry, ...change }))).toBeUndefined();
  },
);
