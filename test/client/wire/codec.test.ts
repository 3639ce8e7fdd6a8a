/** The client's protobuf codec. */
import { expect, test } from 'vitest';
import { decode, encode } from '../../../src/client/wire/codec.ts';

test('64-bit values round-trip, and absent fields stay absent', () => {
  const sent = { ID: 2n ** 63n - 1n, TTL: -(2n ** 63n) };
  expect(decode('LeaseKeepAliveResponse', encode('LeaseKeepAliveResponse', sent))).toEqual({ header: null, ...sent });
  expect(decode('RequestOp', new Uint8Array())).toEqual({});
});

test('omits empty bytes except in a oneof, because etcd treats an empty range end as unbounded', () => {
  const empty = new Uint8Array();
  const key = Uint8Array.of(1);
  expect(encode('DeleteRangeRequest', { key, rangeEnd: empty })).toEqual(encode('DeleteRangeRequest', { key }));
  const compare = (rangeEnd?: Uint8Array) =>
    encode('TxnRequest', { compare: [{ key, rangeEnd, target: 3, value: empty }], success: [{ requestPut: { key } }] });
  expect(compare(empty)).toEqual(compare());
  expect(decode('TxnRequest', compare()).compare[0]?.value).toHaveLength(0);
});
