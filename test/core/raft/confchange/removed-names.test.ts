/** The encoding of removed names in a member list. */
import { expect, test } from 'vitest';
import {
  dataFormatOfMembership,
  decodeMembership,
  encodeMembership,
} from '../../../../src/core/raft/confchange/membership.ts';

test('D5: removed names have fixed bytes, and only they need data format 7', () => {
  const change = { number: 2, autoPromote: [], origin: { member: 1n, boot: 0, seq: 0 } };
  const plain = {
    configuration: { voters: [1n], learners: [] },
    members: [{ id: 1n, name: 'a', peerUrls: [] }],
    change,
  };
  const withNames = { ...plain, change: { ...change, removedNames: ['b'] } };
  const body = Buffer.from(encodeMembership(plain)).subarray(1);
  const bytes = Buffer.concat([Buffer.of(3), body, Buffer.of(1, 0, 1, 0, 0x62)]);
  expect([encodeMembership(withNames), decodeMembership(bytes)]).toEqual([bytes, withNames]);
  expect([plain, withNames].map(dataFormatOfMembership)).toEqual([2, 7]);
  expect(decodeMembership(Buffer.concat([Buffer.of(3), body, Buffer.of(0, 0)]))).toBeUndefined();
});
